//! Editing a decoded frame and encoding it again, as a proxy does.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::prelude::*;
use crate::properties::cases;
use crate::streams::versions;

fn decoded(bytes: &str) -> Frame {
    Setup::of(V1_2).frame(bytes)
}

#[track_caller]
fn assert_written(builder: stomp_proto::frame::FrameBuilder, expected: &str) {
    // With `Omit`, every `content-length` in the output comes from the builder.
    assert_eq!(written_as(&builder.build(), V1_2, ContentLength::Omit).unwrap(), expected);
}

#[test]
fn unedited_frame_keeps_its_order_repeats_and_escapes() {
    let bytes = "SEND\nb:1\na\\cb:x\\ny\\\\n\nb:2\nempty:\ncontent-length:3\n\na\0b\0";
    let frame = decoded(bytes);
    let copy = frame.to_builder().build();
    assert_eq!(copy, frame);
    assert_eq!(copy.body().as_ptr(), frame.body().as_ptr(), "the body is shared");
    assert_written(frame.to_builder(), bytes);
}

#[test]
fn headers_are_copied_as_their_version_reads_them() {
    let bytes = "SEND\r\nkey: a\\cb\r\n\r\n\0";
    assert_written(Setup::of(V1_0).frame(bytes).to_builder(), "SEND\nkey:a\\\\cb\n\n\0");
    assert_written(Setup::of(V1_2).frame(bytes).to_builder(), "SEND\nkey: a\\cb\n\n\0");
}

#[test]
fn malformed_lines_are_dropped() {
    let mut setup = Setup::of(V1_2);
    setup.config.malformed_header = MalformedHeader::Keep;
    let frame = setup.frame(b"SEND\na:1\nbroken\nb:\xff\nc:3\n\n\0");
    assert_eq!(frame.malformed_headers().count(), 2);
    assert_eq!(frame.to_builder().build().malformed_headers().count(), 0);
    assert_written(frame.to_builder(), "SEND\na:1\nc:3\n\n\0");
}

#[test]
fn set_header_replaces_every_occurrence_at_the_first_position() {
    let frame = decoded("SEND\na:1\nkey:2\nKey:3\nkey:4\nkeys:5\n\nhi\0");
    let edited = frame.to_builder().header("key", "6").set_header("key", "x:y");
    assert_written(edited, "SEND\na:1\nkey:x\\cy\nKey:3\nkeys:5\n\nhi\0");
}

#[test]
fn remove_header_removes_every_occurrence_and_nothing_else() {
    let frame = decoded("SEND\nk\\cy:1\na:2\nk\\cy:3\nK\\cy:4\nk\\cy:5\n\nhi\0");
    assert_written(frame.to_builder().remove_header("k:y"), "SEND\na:2\nK\\cy:4\n\nhi\0");
    assert_eq!(frame.to_builder().remove_header("k").build(), frame);
}

/// Without escapes, the encoder copies all header lines at once.
#[test]
fn removed_line_between_plain_ones_is_not_written() {
    let builder = decoded("SEND\na:1\nsecret:2\nb:3\n\n\0").to_builder().remove_header("secret");
    assert_written(builder.clone(), "SEND\na:1\nb:3\n\n\0");
    assert_written(builder.header("secret", "4"), "SEND\na:1\nb:3\nsecret:4\n\n\0");
}

#[test]
fn body_updates_an_inherited_length() {
    let frame = decoded("SEND\ncontent-length:2\na:1\ncontent-length:2\n\nhi\0");
    assert_written(frame.to_builder().body("a\0b"), "SEND\ncontent-length:3\na:1\n\na\0b\0");
    let twice = frame.to_builder().body("first").remove_header("a").body("");
    assert_written(twice, "SEND\ncontent-length:0\n\n\0");
}

#[test]
fn body_adds_no_length() {
    assert_written(decoded("SEND\n\nhi\0").to_builder().body("text"), "SEND\n\ntext\0");
    let frame = decoded("SEND\ncontent-length:2\n\nhi\0");
    let removed = frame.to_builder().remove_header(name::CONTENT_LENGTH);
    assert_written(removed.body("text"), "SEND\n\ntext\0");
}

#[test]
fn body_leaves_a_length_that_the_caller_wrote() {
    for builder in [
        Frame::builder(Command::Send).header(name::CONTENT_LENGTH, "7"),
        decoded("SEND\n\nhi\0").to_builder().header(name::CONTENT_LENGTH, "7"),
        decoded("SEND\ncontent-length:2\n\nhi\0")
            .to_builder()
            .set_header(name::CONTENT_LENGTH, "7"),
    ] {
        let frame = builder.body("text").build();
        assert_eq!(written(&frame, V1_2), Err(EncodeError::ContentLengthMismatch { body_len: 4 }));
    }
}

/// Header lines that are plain, padded, escaped or malformed, depending on the version.
const LINES: &[&[u8]] = &[
    b"a:1\n",
    b"a:2\r\n",
    b"ab:\n",
    b"b: \tpadded\n",
    b"a:b:c\n",
    "ключ:значение\n".as_bytes(),
    b"a\\cb:x\\ny\n",
    b"b:undefined\\t\n",
    b"a:\xff\n",
    b"no colon\n",
    b":no name\n",
];
/// The builder also takes names and values that the encoder rejects.
const NAMES: &[&str] = &["a", "A", "ab", "b", "a:b", "a\\cb", "ключ", "", "a\nb"];
const VALUES: &[&str] = &["", "1", " padded", "x:y\r\n", "\\n", "длинное значение", "\0"];

#[derive(Clone, Copy, Debug)]
enum Edit {
    Append,
    Set,
    Remove,
    Rebuild,
}

const EDITS: &[Edit] = &[Edit::Append, Edit::Set, Edit::Remove, Edit::Rebuild];

fn header_list(frame: &Frame) -> Vec<(String, String)> {
    frame.headers().iter().map(|header| (header.name().into(), header.value().into())).collect()
}

proptest! {
    #![proptest_config(cases(10_000))]

    #[test]
    fn edits_agree_with_a_list_of_headers(
        version in versions(),
        lines in vec(select(LINES), 0..20),
        edits in vec((select(EDITS), select(NAMES), select(VALUES)), 0..6),
    ) {
        let mut setup = Setup::of(version);
        setup.config.malformed_header = MalformedHeader::Keep;
        let frame = setup.frame([b"SEND\n", &lines.concat()[..], b"\n\0"].concat());
        let mut model = header_list(&frame);
        let mut builder = frame.to_builder();
        for (edit, name, value) in edits {
            let header = (name.to_owned(), value.to_owned());
            match edit {
                Edit::Append => {
                    builder = builder.header(name, value);
                    model.push(header);
                }
                Edit::Set => {
                    builder = builder.set_header(name, value);
                    let first = model.iter().position(|(other, _)| other == name);
                    model.retain(|(other, _)| other != name);
                    model.insert(first.unwrap_or(model.len()), header);
                }
                Edit::Remove => {
                    builder = builder.remove_header(name);
                    model.retain(|(other, _)| other != name);
                }
                Edit::Rebuild => builder = builder.build().to_builder(),
            }
        }
        let edited = builder.build();
        prop_assert_eq!(&header_list(&edited), &model);

        // The encoder may copy the whole head, which would show bytes between the headers.
        let mut expected = Frame::builder(Command::Send);
        for (name, value) in &model {
            expected = expected.header(name, value);
        }
        prop_assert_eq!(written(&edited, version), written(&expected.build(), version));
    }
}

#[test]
fn commands_are_keys_of_an_ordered_map() {
    let counts: BTreeMap<_, _> = Command::ALL.into_iter().rev().map(|key| (key, 0)).collect();
    assert_eq!(counts.into_keys().collect::<Vec<_>>(), Command::ALL);
}
