//! Prints the table and lists of guarantees, and checks that the manual shows the same ones.

use crate::guarantees;
use crate::runner::Support;
use crate::server::Server;

/// The titles of the servers on which a check is not run, each with the reason.
type Skipped = Vec<(&'static str, &'static str)>;

#[test]
fn manual_shows_the_table() {
    let mut lines = vec![
        format!("| guarantee | {} |", Server::ALL.map(Server::title).join(" | ")),
        format!("|---|{}", "---|".repeat(Server::ALL.len())),
    ];
    let mut notes = Vec::new();
    let mut groups: Vec<(Skipped, Vec<&str>)> = Vec::new();
    for guarantee in guarantees::ALL {
        let Some(skipped) = skipped_servers(guarantee.support) else {
            let cells = Server::ALL.map(|server| cell((guarantee.support)(server), &mut notes));
            lines.push(format!("| {} | {} |", guarantee.text, cells.join(" | ")));
            continue;
        };
        match groups.iter_mut().find(|(known, _)| *known == skipped) {
            Some((_, texts)) => texts.push(guarantee.text),
            None => groups.push((skipped, vec![guarantee.text])),
        }
    }

    lines.push(
        "\nThe other guarantees hold on every server to which their test applies:\n".to_owned(),
    );
    groups.sort_by_key(|(skipped, _)| skipped.len());
    for (skipped, texts) in groups {
        lines.push(format!("* **{}**", group_title(&skipped, &mut notes)));
        lines.extend(texts.iter().map(|text| format!("  * {text}")));
    }

    lines.push("\nNotes:\n".to_owned());
    lines.extend((1..).zip(notes).map(|(number, note)| format!("{number}. {note}")));
    let table = lines.join("\n");
    println!("{table}");

    let page = include_str!("../../../docs/compatibility.md").replace("\r\n", "\n");
    assert!(page.contains(&format!("{table}\n\n")), "copy this table to docs/compatibility.md");
}

/// Returns `None` if the guarantee has an exception or a condition on any server.
fn skipped_servers(support: fn(Server) -> Support) -> Option<Skipped> {
    let mut skipped = Vec::new();
    for server in Server::ALL {
        match support(server) {
            Support::Yes => {}
            Support::Skip(note) => skipped.push((server.title(), note)),
            _ => return None,
        }
    }
    Some(skipped)
}

fn group_title(skipped: &Skipped, notes: &mut Vec<&str>) -> String {
    if skipped.is_empty() {
        return "Tested on all servers".to_owned();
    }
    let mut servers = Vec::new();
    for (title, note) in skipped {
        servers.push(format!("{title} (note {})", note_number(note, notes)));
    }
    format!("Not tested on {}", servers.join(", "))
}

fn cell(support: Support, notes: &mut Vec<&str>) -> String {
    let (word, note) = match support {
        Support::Yes => return "yes".to_owned(),
        Support::YesIf(note)
        | Support::NotOverWebSocket(note)
        | Support::RacyOverWebSocket(note) => ("yes", note),
        Support::No(note) => ("**no**", note),
        Support::Racy(note) => ("**not always**", note),
        Support::Skip(note) => ("–", note),
    };
    format!("{word} ({})", note_number(note, notes))
}

/// Numbers the notes in the order of their first use.
fn note_number(note: &'static str, notes: &mut Vec<&str>) -> usize {
    let index = notes.iter().position(|known| *known == note).unwrap_or_else(|| {
        notes.push(note);
        notes.len() - 1
    });
    index + 1
}
