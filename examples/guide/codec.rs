//! The codec alone.

use stomp_proto::Version;
use stomp_proto::codec::{DecodeError, Decoder, DecoderConfig, Item};

fn main() -> Result<(), DecodeError> {
    let mut decoder = Decoder::with_version(DecoderConfig::default(), Version::V1_2);
    decoder.push(b"\nMESSAGE\ndestination:/queue/a\ntime:12\\c30\n\nhel");
    assert_eq!(decoder.next_item()?, Some(Item::Eol));
    assert_eq!(decoder.next_item()?, None);

    decoder.push(b"lo\0");
    while let Some(item) = decoder.next_item()? {
        if let Item::Frame(frame) = item {
            assert_eq!(frame.header("time").as_deref(), Some("12:30"));
            println!("{} from {:?}", frame.command(), frame.header("destination"));
        }
    }
    // This fails if the stream has ended inside a frame.
    decoder.finish()
}
