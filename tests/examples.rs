//! The examples `tour` and `client`: what they print and how they end.

mod broker;
#[path = "../examples/client/main.rs"]
#[expect(dead_code, reason = "its `main` would need a process of its own")]
mod client;
#[path = "../examples/tour/main.rs"]
#[expect(dead_code, reason = "its `main` would need a process of its own")]
#[expect(clippy::duplicate_mod, reason = "both programs print through `visible.rs`")]
mod tour;

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
#[cfg(target_os = "linux")]
use std::sync::mpsc;
use std::thread;

use broker::threads::{Thread, in_time, join};
use broker::{FORBIDDEN, Outcome, PASSCODE};
use bytes::Bytes;
use stomp_proto::frame::Header;
use stomp_proto::server::Delivery;
use stomp_proto::{CloseReason, Frame};
use stomp_test::broker_app::BrokerApp;
use stomp_test::peer::{self, Leave, Point};

const QUEUE: &str = "/queue/a";

#[test]
fn the_tour_shows_both_wires() -> Outcome<()> {
    let mut shown = Vec::new();
    tour::run(&mut shown).map_err(|trouble| trouble.to_string())?;
    assert_eq!(String::from_utf8(shown)?, include_str!("data/tour.txt"));
    Ok(())
}

#[test]
fn send_ends_when_the_message_is_confirmed() -> Outcome<()> {
    in_time(|| {
        for versions in ["1.0", "1.0,1.1", "1.2", "1.2,1.1,1.0"] {
            let (address, broker) = serve(broker::empty())?;
            let args = ["--versions", versions, &address, "send", QUEUE, "héllo"];
            assert_eq!(client(&args, b"not this"), silent(0));
            assert_eq!(sent(broker)?, [(QUEUE.into(), "héllo".into())]);
        }
        Ok(())
    })
}

#[test]
fn send_takes_its_body_from_standard_input() -> Outcome<()> {
    in_time(|| {
        let (address, broker) = serve(broker::empty())?;
        assert_eq!(client(&[&address, "send", QUEUE], b"a\0\xff\n"), silent(0));
        assert_eq!(sent(broker)?, [(QUEUE.into(), Bytes::from_static(b"a\0\xff\n"))]);
        Ok(())
    })
}

#[test]
fn connect_says_what_the_command_line_does() -> Outcome<()> {
    in_time(|| {
        let plain = "accept-version:1.0,1.1,1.2 host:127.0.0.1";
        assert_eq!(connect(&[], None)?, plain);
        assert_eq!(connect(&[], Some("of no use"))?, plain);
        let options = ["--login", "alice", "--versions", "1.2,1.1", "--host", "/"];
        let login = "accept-version:1.1,1.2 host:/ login:alice passcode:hush";
        assert_eq!(connect(&options, Some(PASSCODE))?, login);
        let options = ["--heart-beat", "1,2", "--login", "", "--passcode", PASSCODE];
        let login = "accept-version:1.0,1.1,1.2 host:127.0.0.1 login: passcode:hush heart-beat:1,2";
        assert_eq!(connect(&options, Some("second to the option"))?, login);
        Ok(())
    })
}

/// The headers of the CONNECT that these options make.
fn connect(options: &[&str], passcode: Option<&str>) -> Outcome<String> {
    let (address, broker) = serve(broker::empty())?;
    let args = [options, &[&address, "send", QUEUE, ""]].concat();
    assert_eq!(client_in(passcode, &args, b""), silent(0), "{options:?}");
    let connect = join(broker)?.client.ok_or("no CONNECT")?.into_frame();
    let headers = connect.headers().iter();
    let headers: Vec<_> =
        headers.map(|header| format!("{}:{}", header.name(), header.value())).collect();
    Ok(headers.join(" "))
}

/// requirements A-001 to A-003
#[test]
fn subscribe_acknowledges_in_the_form_of_version_and_mode() -> Outcome<()> {
    in_time(|| {
        for (versions, named_by) in
            [("1.0", "message-id"), ("1.1", "subscription message-id"), ("1.2", "id")]
        {
            for mode in ["auto", "client", "client-individual"] {
                let (address, broker) = serve(stocked(3))?;
                let args = ["--versions", versions, &address, "subscribe", QUEUE];
                let args = [&args[..], &["--ack", mode, "--count", "2", "--json"]].concat();
                let (status, shown, complaint) = client(&args, b"");
                assert_eq!((status, shown.lines().count(), &*complaint), (0, 2, ""), "{args:?}");
                let seen = join(broker)?;
                assert_eq!(seen.closed, Some(CloseReason::Disconnected));
                let acks =
                    seen.log.settled.iter().map(|(ack, settled)| (names(ack), settled.len()));
                let acks: Vec<_> = acks.collect();
                let (acknowledged, open) = if mode == "auto" { (0, 0) } else { (2, 1) };
                assert_eq!(acks, vec![(named_by.to_owned(), 1); acknowledged], "{args:?}");
                assert_eq!(seen.log.returned.len(), open, "{args:?}");
            }
        }
        Ok(())
    })
}

#[test]
fn machines_get_an_object_a_line() -> Outcome<()> {
    in_time(|| {
        let (address, broker) = serve(holding(&odd(), 1))?;
        let args = [&*address, "subscribe", QUEUE, "--json", "--ack", "client", "--count", "1"];
        let line = concat!(
            r#"{"headers":[["subscription","1"],["message-id","m-1"],["ack","t-1"],"#,
            r#"["destination","/queue/a"],["k","a:b\n\"c\""],["k","again"],["content-length","7"]],"#,
            r#""body":"\\xc3\\xa9\\x00\\n\\xff\\\"b"}"#,
            "\n"
        );
        assert_eq!(client(&args, b""), (0, line.into(), String::new()));
        assert_eq!(join(broker)?.log.returned.len(), 0);
        Ok(())
    })
}

#[test]
fn people_get_headers_and_text() -> Outcome<()> {
    in_time(|| {
        let (address, broker) = serve(holding(&odd(), 1))?;
        let args = ["--versions", "1.1", &*address, "subscribe", QUEUE, "--count", "1"];
        let shown = r#"
MESSAGE
    subscription: 1
    message-id: m-1
    destination: /queue/a
    k: a:b\n"c"
    k: again
    content-length: 7

    é\0
    �"b

"#;
        assert_eq!(client(&args, b""), (0, shown.trim_start().into(), String::new()));
        join(broker)?;
        Ok(())
    })
}

#[test]
fn what_was_not_printed_is_not_acknowledged() -> Outcome<()> {
    in_time(|| {
        let complaint = "client: standard output: other error\n";
        for (kind, status, complaint) in
            [(ErrorKind::BrokenPipe, 0, ""), (ErrorKind::Other, 1, complaint)]
        {
            let (address, broker) = serve(stocked(2))?;
            let args = [&*address, "subscribe", QUEUE, "--ack", "client"];
            let end = client_to(&mut Broken(kind), None, &args, b"");
            assert_eq!(end, (status, complaint.into()));
            let seen = join(broker)?;
            assert_eq!((seen.log.settled.len(), seen.log.returned.len()), (0, 2));
        }
        Ok(())
    })
}

#[test]
fn an_error_is_one_line_whatever_is_in_it() -> Outcome<()> {
    in_time(|| {
        let (address, broker) = serve(broker::empty())?;
        let complaint = r#"broker reported "access refused": not for you:\nleave"#;
        assert_eq!(client(&[&address, "send", FORBIDDEN, "x"], b""), failed(1, complaint));
        assert_eq!(
            join(broker)?.closed,
            Some(CloseReason::Failed { message: "access refused".into() })
        );

        let (address, broker) = serve(broker::empty())?;
        let args = ["--login", "alice", "--passcode", "wrong", &*address, "subscribe", QUEUE];
        assert_eq!(client(&args, b""), failed(1, r#"broker reported "access refused""#));
        assert_eq!(
            join(broker)?.closed,
            Some(CloseReason::Failed { message: "access refused".into() })
        );
        Ok(())
    })
}

#[test]
fn a_session_that_fails_is_one_line() -> Outcome<()> {
    const CONNECTED: &str = "CONNECTED\nversion:1.2\nheart-beat:1,0\n\n\0";
    const CASES: [(&str, &str); 8] = [
        ("", "peer closed the connection"),
        (CONNECTED, "peer closed the connection"),
        (
            "HTTP/1.1 503 Service Unavailable\r\n\r\n",
            r#"protocol error: peer speaks HTTP, not STOMP: "HTTP/1.1 503 Service Unavailable""#,
        ),
        ("SSH-2.0-x\r\n", "protocol error: peer speaks SSH, not STOMP"),
        (
            "hi\r\n",
            r#"protocol error: unknown command at byte 1 of its line (stream offset 0): the peer sent "hi\r\n""#,
        ),
        (
            "CONNECTED\nversion:9\n\n\0",
            r#"protocol error: broker chose version "9", which was not offered"#,
        ),
        ("RECEIPT\nreceipt-id:1\n\n\0", "protocol error: unexpected RECEIPT"),
        ("ERROR\nmessage:no\\nway\n\n\x1b[2J\0", r#"broker reported "no\nway": \u{1b}[2J"#),
    ];
    in_time(|| {
        for (bytes, complaint) in CASES {
            let (address, broker) = recite(bytes, Then::End)?;
            assert_eq!(client(&[&address, "send", QUEUE, "x"], b""), failed(1, complaint));
            join(broker)?;
        }
        let (address, broker) = recite(CONNECTED, Then::Silence)?;
        let args = ["--heart-beat", "0,1", &*address, "subscribe", QUEUE];
        assert_eq!(client(&args, b""), failed(1, "peer fell silent"));
        join(broker)?;
        Ok(())
    })
}

#[test]
fn messages_are_printed_until_the_broker_ends() -> Outcome<()> {
    const SESSION: &str = "CONNECTED\nversion:1.1\n\n\0\
        MESSAGE\nsubscription:1\nmessage-id:7\ndestination:/queue/a\n\nhi\0\n";
    in_time(|| {
        let line = r#"{"headers":[["subscription","1"],["message-id","7"],["destination","/queue/a"]],"body":"hi"}"#;
        let shown = format!("{line}\n");
        // The ordinary end of one that takes all there is, but not of one that waits for more.
        let closed = "client: peer closed the connection\n";
        let refused = "client: broker reported an error: no\n";
        for (more, options, status, complaint) in [
            ("", &[][..], 0, ""),
            ("", &["--count", "1"], 0, ""),
            ("", &["--count", "1", "--ack", "client"], 0, ""),
            ("", &["--count", "2"], 1, closed),
            // What was to be printed is, but the acknowledgement has failed.
            ("ERROR\n\nno\0", &["--count", "1"], 0, ""),
            ("ERROR\n\nno\0", &["--count", "1", "--ack", "client"], 1, refused),
        ] {
            let bytes = format!("{SESSION}{more}");
            let (address, broker) = recite(bytes, Then::End)?;
            let args = [&[&*address, "subscribe", QUEUE, "--json"], options].concat();
            let end = (status, shown.clone(), complaint.into());
            assert_eq!(client(&args, b""), end, "{more:?} {options:?}");
            join(broker)?;
        }
        Ok(())
    })
}

#[test]
fn an_end_before_connected_or_by_error_fails_subscribe() -> Outcome<()> {
    const CASES: [(&str, &str); 3] = [
        ("", "peer closed the connection"),
        (
            "CONNECTED\nversion:1.2\n\n\0ERROR\nmessage:gone\n\nfor good\0",
            r#"broker reported "gone": for good"#,
        ),
        (
            "CONNECTED\nversion:1.2\n\n\0MESSAGE\n",
            "protocol error: stream ended inside a frame, before byte 1 of its header line 1 (stream offset 32)",
        ),
    ];
    in_time(|| {
        for (bytes, complaint) in CASES {
            let (address, broker) = recite(bytes, Then::End)?;
            assert_eq!(client(&[&address, "subscribe", QUEUE], b""), failed(1, complaint));
            join(broker)?;
        }
        Ok(())
    })
}

#[test]
fn misleading_characters_are_printed_as_escapes() -> Outcome<()> {
    const SESSION: &str = "CONNECTED\nversion:1.2\n\n\0\
        MESSAGE\nsubscription:1\nmessage-id:7\ndestination:/queue/a\n\
        \u{202e}k:\u{2028}\u{2066}\u{feff}\nmalformed\u{202e}\n\n\
        a\u{202e}b\u{2029}c\u{85}d\u{200b}e\u{61c}f\u{e0041}\0";
    in_time(|| {
        let (address, broker) = recite(SESSION, Then::End)?;
        let shown = r"
MESSAGE
    subscription: 1
    message-id: 7
    destination: /queue/a
    \u{202e}k: \u{2028}\u{2066}\u{feff}
    malformed header: malformed\xe2\x80\xae

    a\u{202e}b\u{2029}c\u{85}d\u{200b}e\u{61c}f\u{e0041}

";
        let end = client(&[&address, "subscribe", QUEUE], b"");
        assert_eq!(end, (0, shown.trim_start().into(), String::new()));
        join(broker)?;

        let (address, broker) = recite(SESSION, Then::End)?;
        let line = concat!(
            r#"{"headers":[["subscription","1"],["message-id","7"],["destination","/queue/a"],"#,
            r#"["\u202ek","\u2028\u2066\ufeff"]],"#,
            r#""body":"a\\xe2\\x80\\xaeb\\xe2\\x80\\xa9c\\xc2\\x85d\\xe2\\x80\\x8be\\xd8\\x9cf\\xf3\\xa0\\x81\\x81","#,
            r#""malformed":["malformed\\xe2\\x80\\xae"]}"#,
            "\n"
        );
        let end = client(&[&address, "subscribe", QUEUE, "--json"], b"");
        assert_eq!(end, (0, line.into(), String::new()));
        join(broker)?;

        let error = "ERROR\nmessage:\u{202e}no\n\nway\u{2028}\u{2066}out\0";
        let (address, broker) = recite(error, Then::End)?;
        let complaint = r#"broker reported "\u{202e}no": way\u{2028}\u{2066}out"#;
        assert_eq!(client(&[&address, "subscribe", QUEUE], b""), failed(1, complaint));
        join(broker)?;
        Ok(())
    })
}

#[test]
fn what_is_wrong_with_the_arguments_is_said_without_a_broker() -> Outcome<()> {
    in_time(|| {
        let listener = listen()?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?.to_string();
        for (args, complaint) in [
            (&[&*address, "subscribe", ""][..], "DESTINATION is empty"),
            (&[&*address, "send", "", "x"], "DESTINATION is empty"),
            (
                &["--host", "a\nb", &*address, "send", QUEUE, "x"],
                r#"header "host" of CONNECT cannot be written on STOMP 1.2"#,
            ),
        ] {
            assert_eq!(client(args, b""), failed(2, complaint));
        }
        let nobody = listener.accept().map(|_| ()).map_err(|error| error.kind());
        assert_eq!(nobody, Err(ErrorKind::WouldBlock));
        Ok(())
    })
}

#[test]
fn a_body_may_start_with_a_dash() -> Outcome<()> {
    in_time(|| {
        let (address, broker) = serve(broker::empty())?;
        assert_eq!(client(&[&address, "send", QUEUE, "--", "-5"], b""), silent(0));
        assert_eq!(sent(broker)?, [(QUEUE.into(), "-5".into())]);
        Ok(())
    })
}

/// Other systems may throw away what was not read before the connection was reset.
#[cfg(target_os = "linux")]
#[test]
fn connection_lost_behind_a_message_is_said() -> Outcome<()> {
    const MESSAGE: &[u8] =
        b"MESSAGE\nsubscription:1\nmessage-id:7\nack:7\ndestination:/queue/a\n\nhi\0";
    in_time(|| {
        let listener = listen()?;
        let address = listener.local_addr()?.to_string();
        let (print, is_printing) = mpsc::channel();
        let (leave, has_left) = mpsc::channel();
        let broker = thread::spawn(move || {
            let (mut socket, _) = listener.accept()?;
            // What waits for an acknowledgement would go down with the connection.
            socket.set_nodelay(true)?;
            peer::play(&mut socket, Point::Connected)?;
            peer::read_frame(&mut socket)?;
            socket.write_all(MESSAGE)?;
            is_printing.recv()?;
            socket.write_all(MESSAGE)?;
            peer::leave(socket, Leave::Reset)?;
            Ok(leave.send(())?)
        });
        let mut out = Paused { print: Some(print), has_left };
        let args = [&*address, "subscribe", QUEUE, "--ack", "client"];
        let (status, complaint) = client_to(&mut out, None, &args, b"");
        join(broker)?;
        let is_lost = complaint.starts_with("client: connection was lost");
        assert!(status == 1 && is_lost, "{status}: {complaint}");
        Ok(())
    })
}

/// An output that takes its first message when the broker has left.
#[cfg(target_os = "linux")]
struct Paused {
    print: Option<mpsc::Sender<()>>,
    has_left: mpsc::Receiver<()>,
}

#[cfg(target_os = "linux")]
impl Write for Paused {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if let Some(print) = self.print.take() {
            print.send(()).map_err(io::Error::other)?;
            self.has_left.recv().map_err(io::Error::other)?;
        }
        Ok(())
    }
}

#[test]
fn client_ends_wherever_its_broker_leaves() -> Outcome<()> {
    in_time(|| {
        let mut runs = Vec::new();
        for point in peer::POINTS {
            for how in peer::LEAVES {
                runs.push(thread::spawn(move || leave(point, how)));
            }
        }
        runs.into_iter().try_for_each(join)
    })
}

/// The client, whose broker leaves at `point`.
fn leave(point: Point, how: Leave) -> Outcome<()> {
    let listener = listen()?;
    let address = listener.local_addr()?.to_string();
    let run = thread::spawn({
        let address = address.clone();
        move || Ok(client(&["--heart-beat", "1000,1000", &address, "send", QUEUE, "x"], b""))
    });
    let (mut socket, _) = listener.accept()?;
    peer::play(&mut socket, point)?;
    let held = peer::leave(socket, how)?;
    let (status, shown, complaint) = join(run)?;
    let case = format!("{point:?}, {how:?}: {complaint:?}");
    assert_eq!((status, &*shown, complaint.lines().count()), (1, "", 1), "{case}");
    let says = |reason| complaint == format!("client: {reason}\n");
    let is_eof = says("peer closed the connection");
    let is_cut_off = complaint.starts_with("client: protocol error: stream ended inside a frame");
    // A reset may come so early that there is no session yet to be lost.
    let is_unreachable = point == Point::Accepted && complaint.contains(&address);
    let is_lost = complaint.starts_with("client: connection was lost") || is_unreachable;
    assert!(
        match how {
            Leave::Close | Leave::HalfClose if point == Point::MidFrame => is_cut_off,
            // A socket that is closed with input unread resets the connection.
            Leave::Close => is_eof || is_lost,
            Leave::Reset => is_lost,
            Leave::HalfClose => is_eof,
            Leave::Silence if point < Point::Connected => says("peer did not answer in time"),
            Leave::Silence => says("peer fell silent"),
        },
        "{case}"
    );
    if let Some(mut socket) = held {
        peer::assert_ended(&mut socket);
    }
    Ok(())
}

#[test]
fn a_broker_that_cannot_be_reached_is_one_line() -> Outcome<()> {
    in_time(|| {
        // A port that is taken, and that nobody listens on.
        let listener = listen()?;
        let taken = TcpStream::connect(listener.local_addr()?)?.local_addr()?.to_string();
        let (status, shown, complaint) = client(&[&taken, "send", QUEUE, "x"], b"");
        assert_eq!((status, &*shown, complaint.lines().count()), (1, "", 1));
        assert!(complaint.starts_with(&format!("client: {taken}: ")), "{complaint}");
        Ok(())
    })
}

#[test]
fn a_command_line_that_makes_no_sense_is_one_line() {
    let cases = [
        ("", "no ADDR given, see --help"),
        ("h:1", "no send or subscribe given, see --help"),
        ("h:1 send", "no DESTINATION given, see --help"),
        ("h send /q", r#""h" is not HOST:PORT"#),
        (":1 send /q", r#"":1" is not HOST:PORT"#),
        ("h:65536 send /q", r#""h:65536" is not HOST:PORT"#),
        ("h:1 receive /q", r#""receive" is neither send nor subscribe"#),
        ("h:1 send /q x y", r#"unexpected argument "y""#),
        ("h:1 subscribe /q x", r#"unexpected argument "x""#),
        ("h:1 send /q --loud", "invalid option '--loud'"),
        ("h:1 send /q --lo\nud", r"invalid option '--lo\nud'"),
        ("h:1 send /q --host", "missing argument for option '--host'"),
        ("h:1 send /q --json", "--ack, --count and --json are for subscribe"),
        ("h:1 send /q --json=1", r#"unexpected argument for option '--json': "1""#),
        ("h:1 send /q --login a", "--login without --passcode or STOMP_PASSCODE"),
        ("h:1 send /q --passcode p", "--passcode without --login"),
        ("--count 0", r#"cannot parse argument "0": not a number of messages from 1 up"#),
        ("--count -1", r#"cannot parse argument "-1": not a number of messages from 1 up"#),
        ("--count many", r#"cannot parse argument "many": not a number of messages from 1 up"#),
        ("--ack none", r#"cannot parse argument "none": not auto, client or client-individual"#),
        ("--versions 1.3", r#"cannot parse argument "1.3": not a list of 1.0, 1.1 and 1.2"#),
        ("--versions 1.2,", r#"cannot parse argument "1.2,": not a list of 1.0, 1.1 and 1.2"#),
        ("--heart-beat 5", r#"cannot parse argument "5": not OUT,IN in milliseconds"#),
    ];
    for (args, complaint) in cases {
        let args: Vec<_> = args.split(' ').filter(|arg| !arg.is_empty()).collect();
        assert_eq!(client(&args, b""), failed(2, complaint), "{args:?}");
    }
}

#[test]
fn what_the_session_refuses_is_the_command_line() -> Outcome<()> {
    in_time(|| {
        let (address, broker) = serve(broker::empty())?;
        let args = ["--versions", "1.0", &*address, "send", "/queue/a\n", "x"];
        let complaint = r#"header "destination" of SEND cannot be written on STOMP 1.0"#;
        assert_eq!(client(&args, b""), failed(2, complaint));
        join(broker)?;
        Ok(())
    })
}

#[test]
fn help_is_no_failure() {
    let (status, shown, complaint) = client(&["h:1", "--help"], b"");
    assert_eq!((status, &*complaint), (0, ""));
    assert!(shown.contains("Usage: client [OPTIONS] ADDR send DESTINATION [BODY]"), "{shown}");
}

/// Runs the example: its exit status, standard output and standard error.
fn client(args: &[&str], stdin: &[u8]) -> (u8, String, String) {
    client_in(None, args, stdin)
}

fn client_in(passcode: Option<&str>, args: &[&str], stdin: &[u8]) -> (u8, String, String) {
    let mut out = Vec::new();
    let (status, complaint) = client_to(&mut out, passcode, args, stdin);
    (status, String::from_utf8_lossy(&out).into(), complaint)
}

fn client_to(
    out: &mut dyn Write,
    passcode: Option<&str>,
    args: &[&str],
    mut stdin: &[u8],
) -> (u8, String) {
    match client::run(args, passcode.map(Into::into), &mut stdin, out) {
        Ok(()) => (0, String::new()),
        Err(failure) => (failure.status, format!("client: {failure}\n")),
    }
}

/// How it ends when there is nothing to say.
fn silent(status: u8) -> (u8, String, String) {
    (status, String::new(), String::new())
}

fn failed(status: u8, complaint: &str) -> (u8, String, String) {
    (status, String::new(), format!("client: {complaint}\n"))
}

/// The address of a broker that serves one client.
fn serve(broker: BrokerApp) -> Outcome<(String, Thread<BrokerApp>)> {
    let listener = listen()?;
    let address = listener.local_addr()?.to_string();
    let serve = move || broker::serve(broker, listener.accept()?.0);
    Ok((address, thread::spawn(serve)))
}

/// What a peer that recites does when it is done.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Then {
    End,
    Silence,
}

/// The address of a peer that answers CONNECT with these bytes, whatever it says.
fn recite(bytes: impl Into<String>, then: Then) -> Outcome<(String, Thread<()>)> {
    let listener = listen()?;
    let (address, bytes) = (listener.local_addr()?.to_string(), bytes.into());
    let recite = move || {
        let (mut socket, _) = listener.accept()?;
        BufReader::new(&socket).read_until(0, &mut Vec::new())?;
        socket.write_all(bytes.as_bytes())?;
        if then == Then::End {
            socket.shutdown(Shutdown::Write)?;
        }
        // A client that drops what it did not read resets the connection.
        let _: io::Result<u64> = io::copy(&mut socket, &mut io::sink());
        Ok(())
    };
    Ok((address, thread::spawn(recite)))
}

fn listen() -> io::Result<TcpListener> {
    TcpListener::bind("127.0.0.1:0")
}

fn sent(broker: Thread<BrokerApp>) -> Outcome<Vec<(String, Bytes)>> {
    Ok(broker::sent(&join(broker)?))
}

/// A broker with that many messages in `QUEUE`.
fn stocked(count: usize) -> BrokerApp {
    holding(&Delivery::builder(QUEUE).body("x").build(), count)
}

fn holding(message: &Delivery, count: usize) -> BrokerApp {
    let mut broker = broker::empty();
    (0..count).for_each(|_| broker.publish(QUEUE, message.clone()));
    broker
}

/// A message that takes some care to print.
fn odd() -> Delivery {
    Delivery::builder(QUEUE)
        .message_id("m-1")
        .ack_id("t-1")
        .header("k", "a:b\n\"c\"")
        .header("k", "again")
        .body(&b"\xc3\xa9\0\n\xff\"b"[..])
        .build()
}

/// The names of the headers of a frame.
fn names(frame: &Frame) -> String {
    let names: Vec<_> = frame.headers().iter().map(Header::name).collect();
    names.join(" ")
}

/// An output that fails in one way.
struct Broken(ErrorKind);

impl Write for Broken {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(self.0.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Err(self.0.into())
    }
}
