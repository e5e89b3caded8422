//! Decodes the captures, and compares the result with `frames.tsv`, which an independent decoder wrote.

use stomp_proto::Role;

use super::inspect::json::write_entry;
use super::inspect::stream::{Entry, Happening};
use super::inspect::timeline::Timeline;
use super::inspect::transcript::Read;
use super::recording::{self, Recording};

/// One row per stream: file, connection, direction, frame count, line endings, commands, digest and error.
fn table() -> impl Iterator<Item = &'static str> {
    include_str!("../../captures/frames.tsv").lines().filter(|line| !line.starts_with('#'))
}

#[test]
fn streams_decode_as_recorded_byte_by_byte_and_whole() {
    let mut expected: Vec<_> = table().collect();
    expected.sort_unstable();
    let chunkings: [fn(&Recording) -> Vec<_>; 3] = [
        |recording| recording.reads.iter().map(|read| (read.from, read.bytes.clone())).collect(),
        |recording| {
            recording
                .reads
                .iter()
                .flat_map(|read| read.bytes.iter().map(|b| (read.from, vec![*b])))
                .collect()
        },
        |recording| [Role::Client, Role::Server].map(|from| (from, recording.bytes(from))).into(),
    ];
    for reads in chunkings {
        let mut rows: Vec<_> =
            recording::all().flat_map(|recording| rows(recording, reads(recording))).collect();
        rows.sort();
        assert_eq!(rows.iter().zip(&expected).find(|(row, expected)| row != *expected), None);
        assert_eq!(rows.len(), expected.len());
    }
}

/// Two brokers relay a probe, and one client leaves a blank line out.
#[test]
fn only_four_non_probe_streams_fail_to_decode() {
    let rows = table().map(|row| row.split('\t').collect::<Vec<_>>());
    let broken =
        rows.filter(|row| row[7] != "-" && (row[2] == "s2c" || !row[0].starts_with("raw-")));
    let expected = [
        "raw-error-activemq.txt body_on_SUBSCRIBE/10 s2c NulInHead",
        "raw-error-rabbitmq.txt body_on_SUBSCRIBE/10 s2c NulInHead",
        "stomper-1.1-activemq.txt 1 c2s NulInHead",
        "stomper-1.1-rabbitmq.txt 1 c2s NulInHead",
    ];
    assert_eq!(
        broken.map(|row| [row[0], row[1], row[2], row[7]].join(" ")).collect::<Vec<_>>(),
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
    let rows = directions.filter(|direction| !recording.bytes(direction.0).is_empty()).map(
        |(from, name)| {
            let cells =
                describe(entries.iter().filter(|entry| entry.from == from).cloned().collect());
            format!("{}.txt\t{}\t{name}\t{cells}", recording.capture, recording.connection)
        },
    );
    rows.collect()
}

fn describe(mut entries: Vec<Entry>) -> String {
    // Merge runs of line endings that the other direction has interrupted.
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
                // The table uses one name for an invalid and a conflicting `content-length`.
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
