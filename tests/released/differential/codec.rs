//! Decodes damaged streams in pieces, and edits and encodes arbitrary frames.

use super::common::{describe, limits};
use super::proto::bytes::BytesMut;
use super::proto::codec::{self, ContentLength, Decoder, DecoderConfig, Item};
use super::proto::{Command, Frame, Limits, MalformedHeader, Version};
use crate::input;
use crate::script::Script;

const COMMANDS: &[&str] =
    &["SEND", "SEND", "MESSAGE", "ERROR", "CONNECT", "STOMP", "CONNECTED", "ACK", "RECEIPT"];

pub(crate) fn decode(script: &mut Script) {
    let config = DecoderConfig {
        limits: limits(script, Limits::SERVER),
        malformed_header: script.pick(&[MalformedHeader::Reject, MalformedHeader::Keep]),
    };
    script.log("config", &config);
    let mut decoder = Decoder::new(config);
    let mut stream = Vec::new();
    for _ in 0..=script.below(6) {
        let command = script.pick(COMMANDS);
        let headers = vec![("destination", script.pick(input::DESTINATIONS).to_owned())];
        stream.extend(input::frame(script, command, headers, 3));
        stream.extend(script.pick(&["", "", "\n", "\r\n\n"]).as_bytes());
    }
    if script.one_in(5) {
        stream.truncate(script.below(stream.len()));
    }

    for piece in stream.chunks(script.pick(&[1, 7, 50, 1000])) {
        if decoder.version().is_none() && !script.one_in(4) {
            decoder.set_version(script.pick(&Version::ALL));
            script.log("version", decoder.version());
        }
        script.log_bytes("push", piece);
        decoder.push(piece);
        while let Some(item) = decoder.next_item().transpose() {
            match item {
                Ok(Item::Eol) => script.log("item", "EOL"),
                Ok(Item::Frame(frame)) => {
                    script.log("item", format_args!("{}", describe(&frame)));
                    edit(script, &frame);
                }
                Err(error) => return script.log("error", error),
            }
        }
    }
    script.log("finish", decoder.finish());
}

pub(crate) fn encode(script: &mut Script) {
    let command: Command = script.pick(COMMANDS).parse().unwrap();
    let mut builder = Frame::builder(command);
    for _ in 0..script.below(4) {
        let (name, value) = input::header(script);
        builder = builder.header(name, value);
    }
    if script.one_in(2) {
        builder = builder.body(input::body(script));
    }
    let frame = builder.build();
    log_encodings(script, &frame);
    edit(script, &frame);

    let other: Command = script.pick(COMMANDS).parse().unwrap();
    script.log("order", (other, command.cmp(&other)));
}

fn edit(script: &mut Script, frame: &Frame) {
    let mut builder = frame.to_builder();
    for _ in 0..script.below(5) {
        let (name, value) = input::header(script);
        let call = script.pick(&["header", "set_header", "remove_header", "body"]);
        script.log("edit", (call, name, value));
        builder = match call {
            "header" => builder.header(name, value),
            "set_header" => builder.set_header(name, value),
            "remove_header" => builder.remove_header(name),
            _ => builder.body(input::body(script)),
        };
    }
    log_encodings(script, &builder.build());
}

fn log_encodings(script: &mut Script, frame: &Frame) {
    script.log("frame", format_args!("{}", describe(frame)));
    for version in Version::ALL {
        for content_length in [ContentLength::Automatic, ContentLength::Omit] {
            let mut bytes = BytesMut::new();
            let result = codec::encode(frame.as_frame_ref(), version, content_length, &mut bytes);
            script.log("encode", (version, content_length, result, bytes));
        }
    }
}
