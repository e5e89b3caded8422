//! A broker that does as little as it can, so that the client is what is measured.

use std::cell::RefCell;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::net::TcpListener;
use std::time::Duration;

use cpu_time::ThreadTime;
use memchr::memmem::Finder;
use rustls::{ServerConnection, StreamOwned};
use tokio::sync::oneshot;

use crate::loops::{Loop, QUEUE, Style};

/// Lets a reader and a writer on one thread share a stream.
struct Half<'a, S>(&'a RefCell<S>);

/// Serves one connection on a new thread.
///
/// Returns the address, and a channel that reports the thread's CPU time once `count` messages
/// have been received, acknowledged, or delivered in `auto` mode.
pub(crate) fn start(
    kind: Loop,
    style: Style,
    count: usize,
) -> (String, oneshot::Receiver<Duration>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (done, receiver) = oneshot::channel();
    std::thread::spawn(move || {
        let (mut socket, _) = listener.accept()?;
        socket.set_nodelay(true)?;
        let start = ThreadTime::now();
        if style == Style::Tls {
            let tls = ServerConnection::new(crate::tls::server()).unwrap();
            serve(StreamOwned::new(tls, &socket), kind, style, count)?;
        } else {
            serve(&socket, kind, style, count)?;
        }
        let _ = done.send(start.elapsed());
        // Closing first would make the client reconnect.
        io::copy(&mut socket, &mut io::sink())
    });
    (address, receiver)
}

fn serve(stream: impl Read + Write, kind: Loop, style: Style, count: usize) -> io::Result<()> {
    let stream = RefCell::new(stream);
    let mut input = BufReader::with_capacity(64 << 10, Half(&stream));
    let mut output = BufWriter::with_capacity(64 << 10, Half(&stream));
    let (receipt, id) = (Finder::new("\nreceipt:"), Finder::new("\nid:"));
    let (mut frame, mut message_starts) = (Vec::new(), Vec::new());
    let (mut completed, mut delivered, mut credit) = (0, 0, 0);
    // A worker returns only after the receipt of its UNSUBSCRIBE.
    let mut expects_unsubscribe = matches!(kind, Loop::Worker(..));
    while completed < count || expects_unsubscribe {
        if !input.buffer().contains(&0) {
            output.flush()?;
        }
        frame.clear();
        input.read_until(0, &mut frame)?;
        match frame.trim_ascii_start().split(|&byte| byte == b'\n').next().unwrap() {
            b"CONNECT" => output.write_all(b"CONNECTED\nversion:1.2\nheart-beat:0,0\n\n\0")?,
            b"SEND" => completed += 1,
            b"ACK" => (completed, credit) = (completed + 1, credit + 1),
            b"SUBSCRIBE" => {
                let id = header(&frame, &id).unwrap();
                message_starts.push(format!("MESSAGE\nsubscription:{id}\ndestination:{QUEUE}\n"));
                if message_starts.len() == style.subscriptions() {
                    let is_auto = matches!(kind, Loop::Next(_));
                    (completed, credit) = if is_auto { (count, count) } else { (0, kind.window()) };
                }
            }
            b"UNSUBSCRIBE" => expects_unsubscribe = false,
            other => panic!("unexpected frame or end of stream: \"{}\"", other.escape_ascii()),
        }
        if let Some(id) = header(&frame, &receipt) {
            write!(output, "RECEIPT\nreceipt-id:{id}\n\n\0")?;
        }
        while delivered < credit.min(count) {
            let body = kind.body(delivered);
            let message_start =
                &message_starts[if style == Style::Two { delivered % 2 } else { 0 }];
            write!(output, "{message_start}content-length:{}\n", body.len())?;
            write!(output, "message-id:{delivered}\nack:{delivered}\n\n")?;
            output.write_all(body)?;
            output.write_all(b"\0")?;
            delivered += 1;
        }
    }
    output.flush()
}

impl<S: Read> Read for Half<'_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.borrow_mut().read(buffer)
    }
}

impl<S: Write> Write for Half<'_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.borrow_mut().flush()
    }
}

fn header<'a>(frame: &'a [u8], name: &Finder<'_>) -> Option<&'a str> {
    let value = &frame[name.find(frame)? + name.needle().len()..];
    std::str::from_utf8(&value[..memchr::memchr(b'\n', value)?]).ok()
}
