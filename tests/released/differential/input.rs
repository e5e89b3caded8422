//! Generates the bytes of a peer, without the help of either library.

use crate::script::Script;

pub(crate) const DESTINATIONS: &[&str] = &["/queue/a", "/queue/b", "/topic/é:1"];
pub(crate) const IDS: &[&str] = &["0", "1", "2", "a"];
pub(crate) const HEART_BEATS: &[(u32, u32)] = &[(0, 0), (0, 0), (1000, 1000), (0, 500), (3000, 0)];

/// Returns a header. A few are reserved, or cannot be written in every version.
pub(crate) fn header(script: &mut Script) -> (&'static str, &'static str) {
    let reserved = ["content-length", "receipt", "destination", "transaction", "id", "ack"];
    let names: &[_] = match script.below(12) {
        0 => &reserved,
        1 => &["", "a:b", " a", "a\n", "message-id", "subscription"],
        _ => &["x", "y", "content-type", "a-rather-long-header-name"],
    };
    let values: &[_] = match script.below(6) {
        0 => &["a:b", "a\\b", "a\\cb", "a\nb", "a\rb", "\0", " a ", "-1"],
        _ => &["", "1", "5", "é€", "text/plain;charset=UTF-8"],
    };
    (script.pick(names), script.pick(values))
}

pub(crate) fn body(script: &mut Script) -> Vec<u8> {
    match script.below(8) {
        0 => Vec::new(),
        1 => b"a\0\xff\n".to_vec(),
        2 => vec![b'x'; script.below(300)],
        // Most of these end inside a character.
        3 => "aя€😀".bytes().cycle().take(script.below(300)).collect(),
        _ => b"hello".to_vec(),
    }
}

/// Writes a frame. About one in `fault_interval` lacks a header or has a wrong byte.
pub(crate) fn frame(
    script: &mut Script,
    command: &str,
    mut headers: Vec<(&str, String)>,
    fault_interval: usize,
) -> Vec<u8> {
    let has_body = matches!(command, "SEND" | "MESSAGE" | "ERROR")
        || (command == "CONNECTED" && script.one_in(50));
    let body = if has_body { body(script) } else { Vec::new() };
    if body.contains(&0) || script.one_in(3) {
        headers.push(("content-length", body.len().to_string()));
    }
    if script.one_in(3) {
        let value = script.pick(&["1", "", " a ", "é€", "a:b", r"a\cb\\\n"]);
        headers.push((script.pick(&["x", "y"]), value.to_owned()));
    }
    let fault = script.one_in(fault_interval).then(|| script.below(5));
    match (fault, script.index(&headers)) {
        (Some(0), Some(index)) => drop(headers.remove(index)),
        (Some(1), _) => {
            let (name, value) = header(script);
            headers.insert(0, (name, value.to_owned()));
        }
        _ => {}
    }

    let eol = if script.one_in(fault_interval) { "\r\n" } else { "\n" };
    let lines: String =
        headers.iter().map(|(name, value)| format!("{name}:{value}{eol}")).collect();
    let end = script.pick(&["\0", "\0", "\0\n"]);
    let mut bytes =
        [format!("{command}{eol}{lines}{eol}").as_bytes(), &body, end.as_bytes()].concat();
    let position = script.below(bytes.len());
    let byte = script.pick(b"\0\n\r:\\ a9\xff");
    match fault {
        Some(2) => bytes[position] = byte,
        Some(3) => bytes.insert(position, byte),
        Some(4) => drop(bytes.remove(position)),
        _ => {}
    }
    bytes
}

/// Returns the values of a header in the frames that a session has written, still escaped.
pub(crate) fn values(output: &[u8], name: &str) -> Vec<String> {
    let text = String::from_utf8_lossy(output);
    let lines = text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
    lines.filter_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.to_owned())).collect()
}

/// Picks one of the last few values of such a header, or else an id that may be unknown.
pub(crate) fn recent(script: &mut Script, output: &[u8], name: &str) -> String {
    let values = values(output, name);
    let last = &values[values.len().saturating_sub(3)..];
    if last.is_empty() || script.one_in(30) {
        return script.pick(IDS).to_owned();
    }
    script.pick(last)
}
