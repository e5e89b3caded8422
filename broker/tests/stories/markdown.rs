//! Reads the tables of the manual, for the tests that check their contents.

use pulldown_cmark::{Event, Options, Parser, Tag};

/// Returns the rows, header first, of the table whose first cell is `heading`. Each cell is
/// Markdown source.
pub(crate) fn table<'a>(page: &'a str, heading: &str) -> Vec<Vec<&'a str>> {
    let mut tables: Vec<Vec<Vec<&str>>> = Vec::new();
    for (event, range) in Parser::new_ext(page, Options::ENABLE_TABLES).into_offset_iter() {
        match event {
            Event::Start(Tag::TableHead) => tables.push(vec![Vec::new()]),
            Event::Start(Tag::TableRow) => tables.last_mut().unwrap().push(Vec::new()),
            Event::Start(Tag::TableCell) => {
                let row = tables.last_mut().unwrap().last_mut().unwrap();
                row.push(page.get(range).unwrap().trim());
            }
            _ => {}
        }
    }
    let table = tables.into_iter().find(|table| table[0][0] == heading);
    table.unwrap_or_else(|| panic!("no table begins with {heading}"))
}
