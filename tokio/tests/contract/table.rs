//! Prints the table of guarantees, and checks that the manual shows the same one.

use crate::guarantees;
use crate::runner::Support;
use crate::server::Server;

#[test]
fn manual_shows_the_table() {
    let mut lines = vec![
        format!("| guarantee | {} |", Server::ALL.map(Server::title).join(" | ")),
        format!("|---|{}", "---|".repeat(Server::ALL.len())),
    ];
    let mut notes = Vec::new();
    for guarantee in guarantees::ALL {
        let cells = Server::ALL.map(|server| cell((guarantee.support)(server), &mut notes));
        lines.push(format!("| {} | {} |", guarantee.text, cells.join(" | ")));
    }
    lines.push(String::new());
    lines.extend((1..).zip(notes).map(|(number, note)| format!("{number}. {note}")));
    let table = lines.join("\n");
    println!("{table}");

    let page = include_str!("../../../docs/compatibility.md").replace("\r\n", "\n");
    assert!(page.contains(&format!("{table}\n\n")), "copy this table to docs/compatibility.md");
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
    let index = notes.iter().position(|known| *known == note).unwrap_or_else(|| {
        notes.push(note);
        notes.len() - 1
    });
    format!("{word} ({})", index + 1)
}
