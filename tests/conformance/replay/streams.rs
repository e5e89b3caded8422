//! The captures through the decoder: it finds what a second decoder wrote into `frames.tsv`.

use stomp_proto::Role;

use super::inspect::json::write_entry;
use super::inspect::stream::{Entry, Happening};
use super::inspect::timeline::Timeline;
use super::inspect::transcript::Read;
use super::recording::{self, Recording};

/// File, connection, direction, frames, line ends, commands, digest and error of each stream.
fn table() -> impl Iterator<Item = &'static str> {
    include_str!("../../captures/frames.tsv").lines().filter(|line| !line.starts_with('#'))
}

#[test]
fn streams_decode_as_recorded_byte_by_byte_and_whole() {
    let mut expected: Vec<_> = table().collect();
    expected.sort_unstable();
    let chunkings: [fn(&Recording) -> Vec<_>; 3] = [
        |it| it.reads.iter().map(|read| (read.from, read.bytes.clone())).collect(),
        |it| it.reads.iter().flat_map(|it| it.bytes.iter().map(|b| (it.from, vec![*b]))).collect(),
        |it| [Role::Client, Role::Server].map(|from| (from, it.bytes(from))).into(),
    ];
    for reads in chunkings {
        let mut rows: Vec<_> = recording::all().flat_map(|it| rows(it, reads(it))).collect();
        rows.sort();
        assert_eq!(rows.iter().zip(&expected).find(|(row, expected)| row != *expected), None);
        assert_eq!(rows.len(), expected.len());
    }
}

/// Two brokers relay a probe, and one client leaves a blank line out.
#[test]
fn only_four_non_probe_streams_fail_to_decode() {
    let rows = table().map(|row| row.split('\t').collect::<Vec<_>>());
    let broken = rows.filter(|it| it[7] != "-" && (it[2] == "s2c" || !it[0].starts_with("raw-")));
    let expected = [
        "raw-error-activemq.txt body_on_SUBSCRIBE/10 s2c NulInHead",
        "raw-error-rabbitmq.txt body_on_SUBSCRIBE/10 s2c NulInHead",
        "stomper-1.1-activemq.txt 1 c2s NulInHead",
        "stomper-1.1-rabbitmq.txt 1 c2s NulInHead",
    ];
    assert_eq!(
        broken.map(|it| [it[0], it[1], it[2], it[7]].join(" ")).collect::<Vec<_>>(),
        expected
    );
}

/// A row for each direction that has bytes.
fn rows(recording: &Recording, reads: Vec<(Role, Vec<u8>)>) -> Vec<String> {
    let (mut timeline, mut entries) = (Timeline::new(), Vec::new());
    let mut sink = |entry| {
        entries.push(entry);
        Ok(())
    };
    for (from, bytes) in reads {
        timeline.receive(Read { line: 0, at_ms: 0, from, bytes }, &mut sink).expect("decoded");
    }
    timeline.finish(&mut sink).expect("decoded");
    let directions = [(Role::Client, "c2s"), (Role::Server, "s2c")].into_iter();
    let rows = directions.filter(|it| !recording.bytes(it.0).is_empty()).map(|(from, name)| {
        let cells = describe(entries.iter().filter(|entry| entry.from == from).cloned().collect());
        format!("{}.txt\t{}\t{name}\t{cells}", recording.capture, recording.connection)
    });
    rows.collect()
}

fn describe(mut entries: Vec<Entry>) -> String {
    // A run of line ends goes on over what the other end did in the meantime.
    entries.dedup_by(|next, last| match (&mut last.happening, &next.happening) {
        (Happening::Eols { count, .. }, Happening::Eols { count: more, .. }) => {
            *count += more;
            true
        }
        _ => false,
    });
    let (mut commands, mut eols, mut json, mut kind) = (Vec::new(), 0, Vec::new(), "-".to_owned());
    for entry in entries {
        match &entry.happening {
            Happening::Frame(frame) => commands.push(frame.command().as_str()),
            Happening::Eols { count, .. } => eols += count,
            Happening::Error { error, .. } => {
                // The table has one name for a length that is none and for two that differ.
                kind = format!("{:?}", error.kind).replace("Conflicting", "Invalid");
                break;
            }
        }
        write_entry(&Entry { at_ms: None, ..entry }, &mut json).expect("written");
    }
    let fnv_1a = json.iter().fold(0xcbf2_9ce4_8422_2325, |state: u64, byte| {
        (state ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    format!("{}\t{eols}\t{}\t{fnv_1a:016x}\t{kind}", commands.len(), commands.join(" "))
}
