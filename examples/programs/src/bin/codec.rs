//! The codec alone.

use stomp_proto::Version;
use stomp_proto::codec::{DecodeError, Decoder, Item};

fn main() -> Result<(), DecodeError> {
    let mut decoder = Decoder::default();
    decoder.set_version(Version::V1_2);
    decoder.push(b"MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/queue/a\n\nhello\0");
    while let Some(item) = decoder.next_item()? {
        if let Item::Frame(frame) = item {
            println!("{} from {:?}", frame.command(), frame.header("destination"));
        }
    }
    Ok(())
}
