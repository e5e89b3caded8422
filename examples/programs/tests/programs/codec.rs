//! The program that decodes one frame without a connection.

use stomp_test::process::Program;

#[test]
fn the_codec_prints_the_frame() {
    let end = Program::start(env!("CARGO_BIN_EXE_codec"), "").end();
    assert_eq!((end.status, end.stderr.as_str()), (Some(0), ""));
    assert_eq!(end.stdout, [r#"MESSAGE from Some("/queue/a")"#]);
}
