//! This crate: from a frame that is kept, from one that is built each time, and from its parts.

use bytes::{Bytes, BytesMut};
use stomp_proto::codec::{ContentLength, FrameWriter, encode};
use stomp_proto::{Command, Frame, Version};

use super::Encode;
use crate::corpora::Outgoing;

struct Borrowed(Frame);

pub(super) fn borrowed(outgoing: &Outgoing) -> Result<Box<dyn Encode>, &'static str> {
    Ok(Box::new(Borrowed(build(&outgoing.headers, outgoing.body.clone().into()))))
}

impl Encode for Borrowed {
    fn encode(&mut self, out: &mut BytesMut) -> Result<(), String> {
        write(&self.0, out)
    }
}

/// The parts of a frame, its body shared.
struct Built {
    headers: Vec<(String, String)>,
    body: Bytes,
}

impl Built {
    fn new(headers: Vec<(String, String)>, outgoing: &Outgoing) -> Self {
        Self { headers, body: outgoing.body.clone().into() }
    }
}

pub(super) fn built(outgoing: &Outgoing) -> Result<Box<dyn Encode>, &'static str> {
    Ok(Box::new(Built::new(outgoing.headers.clone(), outgoing)))
}

impl Encode for Built {
    fn encode(&mut self, out: &mut BytesMut) -> Result<(), String> {
        write(&build(&self.headers, self.body.clone()), out)
    }
}

fn build(headers: &[(String, String)], body: Bytes) -> Frame {
    let builder = Frame::builder(Command::Send);
    let with = |builder: stomp_proto::frame::FrameBuilder, (name, value): &(String, String)| {
        builder.header(name, value)
    };
    headers.iter().fold(builder, with).body(body).build()
}

fn write(frame: &Frame, out: &mut BytesMut) -> Result<(), String> {
    encode(frame.as_frame_ref(), Version::V1_2, ContentLength::Automatic, out)
        .map_err(|error| error.to_string())
}

struct Parts(Built);

pub(super) fn parts(outgoing: &Outgoing) -> Result<Box<dyn Encode>, &'static str> {
    Ok(Box::new(Parts(Built::new(outgoing.headers.clone(), outgoing))))
}

impl Encode for Parts {
    fn encode(&mut self, out: &mut BytesMut) -> Result<(), String> {
        let mut write = || {
            let mut frame = FrameWriter::new(out, Command::Send, Version::V1_2, &self.0.body)?;
            for (name, value) in &self.0.headers {
                frame.header(name, value)?;
            }
            frame.finish(ContentLength::Automatic)
        };
        write().map_err(|error| error.to_string())
    }
}
