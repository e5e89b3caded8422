//! `Codec` inside `Framed`: version negotiation, limits and the end of the stream.

#![cfg(test)]
#![cfg(feature = "codec")]

use std::io;

use futures_util::{SinkExt, StreamExt};
use stomp_tokio::codec::{Codec, CodecError, Framed, Item};
use stomp_tokio::proto::codec::DecodeErrorKind;
use stomp_tokio::proto::{Command, Frame};
use stomp_tokio::{ContentLength, Version};
use tokio::io::{AsyncWriteExt, Join, duplex, join};

type Connection<'a> = Framed<Join<&'a [u8], Vec<u8>>, Codec>;

/// Returns a connection whose peer has sent `input` and closed its side.
fn connection(codec: Codec, input: &str) -> Connection<'_> {
    Framed::new(join(input.as_bytes(), Vec::new()), codec)
}

fn written(framed: &Connection<'_>) -> String {
    String::from_utf8(framed.get_ref().writer().clone()).unwrap()
}

fn frame(command: Command, name: &str, value: &str) -> Item {
    Frame::builder(command).header(name, value).build().into()
}

#[tokio::test]
async fn client_follows_connected_in_reads_of_any_size() {
    for (line, version, value) in [
        ("", Version::V1_0, "a\\cb"),
        ("version: 1.0\n", Version::V1_0, "a\\cb"),
        ("version:1.1\n", Version::V1_1, "a:b"),
        ("version:1.2\r\n", Version::V1_2, "a:b"),
    ] {
        for read_len in [1, 7, 1024] {
            let input = format!("CONNECTED\n{line}\n\0\nMESSAGE\nk:a\\cb\n\n\0");
            let (socket, mut peer) = duplex(read_len);
            tokio::spawn(async move { peer.write_all(input.as_bytes()).await });
            let mut framed = Framed::new(socket, Codec::client());
            let items: Vec<_> = framed.by_ref().map(Result::unwrap).skip(1).collect().await;
            assert_eq!(items, [Item::Eol, frame(Command::Message, "k", value)]);
            assert_eq!(framed.codec().version(), Some(version));
        }
    }
}

#[tokio::test]
async fn server_applies_its_connected_to_buffered_and_outgoing_frames() {
    for (version, wire) in [("1.0", "a:b"), ("1.1", "a\\cb"), ("1.2", "a\\cb")] {
        let input = format!("CONNECT\n\n\0SEND\nk:{wire}\n\n\0");
        let mut framed = connection(Codec::server(), &input);
        framed.next().await.unwrap().unwrap();
        framed.send(frame(Command::Connected, "version", version)).await.unwrap();
        assert_eq!(framed.next().await.unwrap().unwrap(), frame(Command::Send, "k", "a:b"));
        framed.send(frame(Command::Message, "k", "a:b")).await.unwrap();
        framed.send(Item::Eol).await.unwrap();
        let expected = format!("CONNECTED\nversion:{version}\n\n\0MESSAGE\nk:{wire}\n\n\0\n");
        assert_eq!(written(&framed), expected);
    }
}

#[tokio::test]
async fn handshake_frames_are_not_escaped() {
    for (codec, command, value) in
        [(Codec::client(), Command::Connect, " a:\\"), (Codec::server(), Command::Error, "a:\\")]
    {
        let mut framed = connection(codec, "");
        framed.send(frame(command, "k", value)).await.unwrap();
        assert_eq!(written(&framed), format!("{command}\nk:{value}\n\n\0"));
    }
    let refusal = connection(Codec::client(), "ERROR\nk:a:\\\n\n\0").next().await;
    assert_eq!(refusal.unwrap().unwrap(), frame(Command::Error, "k", "a:\\"));
}

#[tokio::test]
async fn server_accepts_only_a_small_connect_before_the_handshake() {
    for command in Command::ALL {
        let input = format!("{command}\r\nk:{}", "x".repeat(20_000));
        let error = connection(Codec::server(), &input).next().await.unwrap().unwrap_err();
        match (command, error) {
            (Command::Connect | Command::Stomp, CodecError::Decode(error)) => {
                assert_eq!(error.kind, DecodeErrorKind::HeadTooLong { limit: 16 << 10 });
            }
            (Command::Connect | Command::Stomp, error) => panic!("{error}"),
            (_, error) => assert!(matches!(error, CodecError::NotNegotiated(it) if it == command)),
        }
    }
}

#[tokio::test]
async fn client_cannot_change_the_servers_version() {
    let mut framed = connection(Codec::server().with_version(Version::V1_2), "CONNECTED\n\n\0");
    framed.next().await.unwrap().unwrap();
    assert_eq!(framed.codec().version(), Some(Version::V1_2));
}

#[tokio::test]
async fn unknown_version_is_an_error() {
    let item = connection(Codec::client(), "CONNECTED\nversion:2.0\n\n\0").next().await;
    assert!(matches!(item, Some(Err(CodecError::UnsupportedVersion(it))) if it == "2.0"));
}

#[tokio::test]
async fn rejected_frame_changes_nothing() {
    let mut framed = connection(Codec::server(), "");
    for (item, cause) in [
        (frame(Command::Message, "k", "v"), "set_version"),
        (frame(Command::Connected, "version", "2.0"), "\"2.0\""),
        (frame(Command::Connected, "server", "a\nb"), "\"server\""),
    ] {
        let error = framed.send(item).await.unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
        assert_eq!(framed.codec().version(), None);
    }
    framed.send(frame(Command::Connected, "version", "1.1")).await.unwrap();
    assert_eq!(written(&framed), "CONNECTED\nversion:1.1\n\n\0");
}

#[tokio::test]
async fn eof_inside_a_frame_is_reported_after_the_complete_frames() {
    let message = "MESSAGE\ncontent-length:3\n\na\0b\0";
    for len in 1..message.len() {
        let input = [message, message.split_at(len).0].concat();
        let mut framed = connection(Codec::client().with_version(Version::V1_2), &input);
        framed.next().await.unwrap().unwrap();
        let error = framed.next().await.unwrap().unwrap_err();
        assert!(matches!(error, CodecError::Decode(it) if it.kind == DecodeErrorKind::Truncated));
        assert_eq!(io::Error::from(error).kind(), io::ErrorKind::UnexpectedEof);
    }
}

#[tokio::test]
async fn proxy_keeps_content_length_as_it_was_sent() {
    let input = "SEND\nk:a\\cb\n\ntext\0\nSEND\ncontent-length:1\n\n\0\0";
    let incoming = connection(Codec::server().with_version(Version::V1_2), input);
    let codec = Codec::client().with_version(Version::V1_2).content_length(ContentLength::Omit);
    let mut outgoing = connection(codec, "");
    incoming.forward(&mut outgoing).await.unwrap();
    assert_eq!(written(&outgoing), input);
}
