//! The client without a network, whose output the README prints.

use stomp_test::process::Program;

use crate::listed::code_blocks;

#[test]
fn hello_prints_the_output_in_the_readme() {
    let end = Program::start(env!("CARGO_BIN_EXE_hello"), "").end();
    assert_eq!((end.status, end.stderr.as_str()), (Some(0), ""));
    let [connected, connect, send] = &end.stdout[..] else { panic!("{:?}", end.stdout) };
    assert_eq!(connected, "connected with STOMP 1.2");
    assert!(connect.starts_with(r#"b"CONNECT\n"#), "{connect}");
    assert!(send.ends_with(r#"\n\nhello\0""#), "{send}");
    let readme = include_str!("../../../../README.md");
    assert!(code_blocks(readme).contains(&("text".into(), end.stdout.join("\n") + "\n")));
}
