//! Plays the transcripts of `tests/data/transcripts` against the client, the server and both, in every
//! chunking. `tests/README.md` documents the format.

mod client;
mod player;
mod server;
mod transcript;

use transcript::Transcript;

#[test]
fn sessions_match_every_transcript() {
    Transcript::all().iter().for_each(player::play);
}

#[test]
fn transcripts_have_only_known_fields() {
    Transcript::all().iter().for_each(Transcript::assert_known_fields);
}

/// Shows that the player can fail: it must notice a change to any expectation.
#[test]
fn a_changed_transcript_fails() {
    let changes: Vec<_> = Transcript::all().iter().flat_map(Transcript::changes).collect();
    assert!(changes.len() > 500, "{}", changes.len());
    for (what, changed) in changes {
        let played = std::panic::catch_unwind(|| player::play(&changed));
        assert!(played.is_err(), "{}: the player did not notice {what}", changed.0["id"]);
    }
}
