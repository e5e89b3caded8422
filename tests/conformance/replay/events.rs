//! Compares the events of replays with the snapshots in `events/`, which has one file per client.
//!
//! A section starts with the name of a capture and the replayed role. Each further line is an event with
//! its time in milliseconds. Both roles are covered for each client, broker and version.
//!
//! To add a section, add its first line and run the test. If a snapshot differs, the test writes the new
//! version to a temporary file and prints the `diff` command.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::{broker, recording, user};

const EVENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance/replay/events");

/// The prefix of a section's first line.
const SECTION: &str = "# ";

#[test]
fn events_match_the_snapshots() {
    let differing: Vec<_> = files().iter().filter_map(|file| difference(file)).collect();
    assert!(differing.is_empty(), "{}", differing.join("\n"));
}

#[test]
fn snapshots_cover_every_client_broker_version_and_role() {
    let (captures, sections) = (
        recording::all().map(|recording| recording.capture.clone()).collect::<HashSet<_>>(),
        sections(),
    );
    for end in ["client", "server"] {
        let for_role = sections.iter().filter(|section| section.1 == end);
        let covered = for_role.map(|section| section.0.clone()).collect();
        assert_eq!(kinds(&covered), kinds(&captures), "{end}");
        assert_eq!(brokers(&covered), brokers(&captures), "{end}");
    }
    assert_eq!(
        sections.iter().collect::<HashSet<_>>().len(),
        sections.len(),
        "a section is repeated"
    );
}

/// Returns a `diff` command if the snapshot is out of date.
fn difference(file: &Path) -> Option<String> {
    let expected = fs::read_to_string(file).expect("text");
    let actual = regenerate(&expected);
    if actual == expected {
        return None;
    }
    let name = format!("replay-{}", file.file_name()?.to_string_lossy());
    let written = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::write(&written, actual).expect("written");
    Some(format!("diff {} {}", file.display(), written.display()))
}

/// Returns the file with the same sections and today's events.
fn regenerate(file: &str) -> String {
    let titles = file.lines().filter(|line| line.starts_with(SECTION));
    let lines = titles.flat_map(|title| [vec![title.to_owned()], events(title)].concat());
    lines.flat_map(|line| [line, "\n".to_owned()]).collect()
}

/// The events of a section.
fn events(title: &str) -> Vec<String> {
    let (capture, end) = capture_and_end(title);
    let recordings = recording::starting_with(&format!("{capture} "));
    let [recording] = &recordings[..] else { panic!("{capture}: not one connection") };
    match end {
        "client" => user::replay(recording).record.events,
        "server" => broker::replay(recording).record.events,
        end => panic!("{end}: neither client nor server"),
    }
}

fn capture_and_end(title: &str) -> (&str, &str) {
    let title = title.strip_prefix(SECTION).expect("a title");
    title.split_once(' ').expect("a capture and an end")
}

/// The client, version and broker in each capture's name. All `raw-` probes count as one client.
fn kinds(captures: &HashSet<String>) -> HashSet<(&str, &str, &str)> {
    let kinds = captures.iter().filter_map(|capture| {
        let (rest, broker) = capture.rsplit_once('-')?;
        let (client, version) = rest.rsplit_once('-')?;
        let client = if client.starts_with("raw-") { "raw" } else { without_setting(client) };
        version.starts_with("1.").then_some((client, version, broker))
    });
    kinds.collect::<HashSet<_>>()
}

fn brokers(captures: &HashSet<String>) -> HashSet<&str> {
    captures.iter().filter_map(|capture| Some(capture.rsplit_once('-')?.1)).collect()
}

fn without_setting(client: &str) -> &str {
    let settings = ["_heartbeat", "_binary", "_deflate", "_split"];
    settings.iter().find_map(|setting| client.strip_suffix(setting)).unwrap_or(client)
}

/// The capture and the end of each section.
fn sections() -> Vec<(String, String)> {
    let files = files().into_iter().map(|file| fs::read_to_string(file).expect("text"));
    let files: Vec<_> = files.collect();
    let lines = files.iter().flat_map(|file| file.lines());
    let titles = lines.filter(|line| line.starts_with(SECTION)).map(capture_and_end);
    titles.map(|(capture, end)| (capture.to_owned(), end.to_owned())).collect()
}

fn files() -> Vec<PathBuf> {
    stomp_test::folder::entries(EVENTS).collect()
}
