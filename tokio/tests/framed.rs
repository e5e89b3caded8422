//! `Codec` inside `Framed`: version negotiation, limits, the end of the stream, and properties of
//! seeded random sessions.

#![cfg(test)]
#![cfg(feature = "codec")]

use std::assert_matches;
use std::io;

use fastrand::Rng;
use futures_util::{SinkExt, StreamExt};
use stomp_tokio::codec::{Codec, CodecError, Framed, Item};
use stomp_tokio::proto::codec::DecodeErrorKind;
use stomp_tokio::proto::{Command, Frame, Role};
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
async fn client_adopts_the_version_of_connected_in_reads_of_any_size() {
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
async fn server_applies_its_version_to_buffered_and_outgoing_frames() {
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
            (_, error) => {
                assert_matches!(error, CodecError::NotNegotiated(found) if found == command);
            }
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
    assert_matches!(item, Some(Err(CodecError::UnsupportedVersion(version))) if version == "2.0");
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
        assert_matches!(
            error,
            CodecError::Decode(cause) if cause.kind == DecodeErrorKind::Truncated
        );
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

const SEEDS: core::ops::Range<u64> = 0..300;

fn codec(role: Role) -> Codec {
    match role {
        Role::Client => Codec::client(),
        Role::Server => Codec::server(),
    }
}

/// Returns a frame with headers that `version` can represent.
fn random_frame(rng: &mut Rng, command: Command, version: Version) -> Frame {
    let (name_alphabet, value_alphabet) = match version {
        Version::V1_0 => ("aé\\", "aé\\:"),
        Version::V1_1 => ("aé\\:\n ", "aé\\:\n "),
        Version::V1_2 => ("aé\\:\n\r ", "aé\\:\n\r "),
    };
    let mut frame = Frame::builder(command);
    for _ in 0..rng.usize(1..5) {
        let [name, value] = [(name_alphabet, 1), (value_alphabet, 0)].map(|(alphabet, min_len)| {
            let alphabet: Vec<_> = alphabet.chars().collect();
            let len = rng.usize(min_len..40);
            (0..len).map(|_| alphabet[rng.usize(..alphabet.len())]).collect::<String>()
        });
        frame = frame.header(&name, &value);
    }
    if command.may_have_body() && rng.bool() {
        let body: Vec<_> = (0..rng.usize(1..200)).map(|_| rng.u8(..20)).collect();
        frame = frame.header("content-length", &body.len().to_string()).body(body);
    }
    frame.build()
}

/// What one side of a session sends.
struct Traffic {
    items: Vec<Item>,
    bytes: Vec<u8>,
    sender: Role,
    version: Version,
}

impl Traffic {
    async fn random(rng: &mut Rng) -> Self {
        let version = Version::ALL[rng.usize(..3)];
        let (sender, commands) = if rng.bool() {
            (Role::Client, [Command::Send, Command::Subscribe, Command::Ack])
        } else {
            (Role::Server, [Command::Message, Command::Receipt, Command::Error])
        };
        // A server's codec and its client's both learn the version from CONNECTED.
        let (codec, first) = match sender {
            Role::Client => (Codec::client().with_version(version), Item::Eol),
            Role::Server => {
                (Codec::server(), frame(Command::Connected, "version", version.as_str()))
            }
        };
        let mut items = vec![first];
        for _ in 0..rng.usize(1..6) {
            let command = commands[rng.usize(..3)];
            items.push(random_frame(rng, command, version).into());
            items.extend(vec![Item::Eol; rng.usize(..3)]);
        }
        let mut framed = connection(codec, "");
        for item in &items {
            framed.send(item.clone()).await.unwrap();
        }
        Self { items, bytes: framed.get_ref().writer().clone(), sender, version }
    }

    /// Decodes the bytes in reads of `read_len`. Returns the items, and the error that follows them.
    async fn decode(&self, read_len: usize) -> (Vec<Item>, Option<CodecError>) {
        let codec = match self.sender {
            Role::Client => Codec::server().with_version(self.version),
            Role::Server => Codec::client(),
        };
        let (socket, mut peer) = duplex(read_len);
        let bytes = self.bytes.clone();
        tokio::spawn(async move { peer.write_all(&bytes).await });
        let mut framed = Framed::new(socket, codec);
        let mut items = Vec::new();
        loop {
            match framed.next().await.transpose() {
                Ok(Some(item)) => items.push(item),
                Ok(None) => return (items, None),
                Err(error) => return (items, Some(error)),
            }
        }
    }
}

#[tokio::test]
async fn random_items_arrive_unchanged_in_reads_of_any_size() {
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let traffic = Traffic::random(&mut rng).await;
        let (items, error) = traffic.decode(rng.usize(1..100)).await;
        assert!(error.is_none(), "seed {seed}: {error:?}");
        assert_eq!(items, traffic.items, "seed {seed}");
    }
}

#[tokio::test]
async fn damaged_traffic_has_the_same_result_in_reads_of_any_size() {
    let mut failures = 0;
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let mut traffic = Traffic::random(&mut rng).await;
        for _ in 0..rng.usize(1..4) {
            let at = rng.usize(..traffic.bytes.len());
            match rng.u8(..8) {
                0 => traffic.bytes.truncate(at + 1),
                _ => traffic.bytes[at] = rng.choice(*b"\0\n\r:\\ 9A\xff").unwrap(),
            }
        }
        let (expected, expected_error) = traffic.decode(traffic.bytes.len()).await;
        failures += u64::from(expected_error.is_some());
        for read_len in [1, rng.usize(2..100)] {
            let (items, error) = traffic.decode(read_len).await;
            assert_eq!(items, expected, "seed {seed}");
            assert_eq!(format!("{error:?}"), format!("{expected_error:?}"), "seed {seed}");
        }
    }
    assert!((30..SEEDS.end - 30).contains(&failures), "{failures} of the streams were invalid");
}

/// A `Client` tolerates a NUL in a header value of MESSAGE. A proxy must not, because its next hop
/// could end the frame there.
#[tokio::test]
async fn nul_anywhere_in_the_headers_is_refused() {
    for seed in 0..10 {
        let mut rng = Rng::with_seed(seed);
        for (role, command) in [(Role::Client, Command::Message), (Role::Server, Command::Send)] {
            let version = Version::ALL[rng.usize(..3)];
            let mut sender = connection(codec(role).with_version(version), "");
            sender.send(random_frame(&mut rng, command, version).into()).await.unwrap();
            let valid = written(&sender);
            let headers = command.as_str().len() + 1..=valid.find("\n\n").unwrap() + 1;
            for at in headers.filter(|at| valid.is_char_boundary(*at)) {
                let mut input = valid.clone();
                input.insert(at, '\0');
                let item = connection(codec(role).with_version(version), &input).next().await;
                let Some(Err(CodecError::Decode(error))) = item else { panic!("{input:?}") };
                assert_eq!((error.kind, error.offset), (DecodeErrorKind::NulInHead, at as u64));
            }
        }
    }
}
