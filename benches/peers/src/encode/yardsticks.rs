//! What writing costs when nothing is checked: the whole copied at once.

use bytes::{BufMut, BytesMut};
use core::hint::black_box;
use stomp_proto::codec::{ContentLength, encode};
use stomp_proto::{Command, Frame, Version};

use super::Encode;
use crate::corpora::Outgoing;

struct Memcpy(Vec<u8>);

pub(super) fn memcpy(outgoing: &Outgoing) -> Result<Box<dyn Encode>, &'static str> {
    let pairs = outgoing.headers.iter();
    let builder = pairs
        .fold(Frame::builder(Command::Send), |builder, (name, value)| builder.header(name, value));
    let frame = builder.body(outgoing.body.clone()).build();
    let mut out = BytesMut::new();
    encode(frame.as_frame_ref(), Version::V1_2, ContentLength::Automatic, &mut out)
        .map_err(|_| "no sound frame")?;
    Ok(Box::new(Memcpy(out.to_vec())))
}

impl Encode for Memcpy {
    fn encode(&mut self, out: &mut BytesMut) -> Result<(), String> {
        out.put_slice(black_box(&self.0));
        Ok(())
    }
}
