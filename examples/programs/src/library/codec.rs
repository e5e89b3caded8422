//! The variant without a session: only the codec, behind the library's own frame type.

use std::error::Error;

use stomp_proto::bytes::BytesMut;
use stomp_proto::codec::{
    ContentLength, DecoderConfig, FrameWriter, Item, MalformedHeader, Scanner,
};
use stomp_proto::{Command, Limits, Version};

/// A frame with unescaped headers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The command, such as `SEND`.
    pub command: String,
    /// Header names and values, in order.
    pub headers: Vec<(String, String)>,
    /// The body, which may be empty.
    pub body: Vec<u8>,
}

/// Decodes and encodes the frames of one connection to a broker.
pub struct Codec(Scanner);

impl Default for Codec {
    fn default() -> Self {
        // The default configuration suits a server.
        let malformed_header = MalformedHeader::Keep;
        Self(Scanner::new(DecoderConfig { limits: Limits::CLIENT, malformed_header }))
    }
}

#[expect(clippy::missing_errors_doc, reason = "the errors are those of the scanner and the writer")]
impl Codec {
    /// Removes the next frame from `input`, or returns `None` if more bytes are needed.
    pub fn decode(&mut self, input: &mut BytesMut) -> Result<Option<Frame>, Box<dyn Error>> {
        while let Some(item) = self.0.decode(input)? {
            let Item::Frame(frame) = item else { continue };
            if frame.command() == Command::Connected {
                self.0.set_version(frame.header("version").as_deref().unwrap_or("1.0").parse()?);
            }
            let headers = frame.headers().iter();
            return Ok(Some(Frame {
                command: frame.command().to_string(),
                headers: headers.map(|line| (line.name().into(), line.value().into())).collect(),
                body: frame.body().to_vec(),
            }));
        }
        Ok(None)
    }

    /// Appends `frame` to `output`, which is unchanged after an error.
    pub fn encode(&self, frame: &Frame, output: &mut BytesMut) -> Result<(), Box<dyn Error>> {
        // Only CONNECT comes before the version is known, and it is never escaped.
        let version = self.0.version().unwrap_or(Version::V1_2);
        let mut writer = FrameWriter::new(output, frame.command.parse()?, version, &frame.body)?;
        for (name, value) in &frame.headers {
            writer.header(name, value)?;
        }
        // An added `content-length` would make a text message binary on ActiveMQ.
        let has_nul = frame.body.contains(&0);
        Ok(writer.finish(if has_nul { ContentLength::Automatic } else { ContentLength::Omit })?)
    }
}
