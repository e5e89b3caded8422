//! Gives all drivers the same blocking interface.

use std::future::poll_fn;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use stomp_proto::driver::{self, Activity, Next, Received, Transport};
use stomp_proto::{Outbox, Role, Session, blocking};
use stomp_tokio::rustls::{self, ClientConnection, ServerConnection, StreamOwned};
use stomp_tokio::transport::{ByteStream, WebSocket};
use tokio::runtime::{Builder, Runtime};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{Message, protocol};

use crate::faults::{Fault, Faulty, TokioSocket, to_poll};

/// One end of a connection.
pub(crate) struct End {
    pub(crate) socket: TcpStream,
    pub(crate) role: Role,
    pub(crate) fault: Fault,
}

/// A kind of driver, together with its transport.
pub(crate) trait Kind {
    type Instant: stomp_proto::Instant + From<Instant>;

    fn open<S: Session<Instant = Self::Instant>>(session: S, end: End) -> impl AnyDriver<S>;
}

pub(crate) trait AnyDriver<S: Session> {
    /// Waits for an event, or for capacity if the caller `has_work`.
    fn next(&mut self, has_work: bool) -> Option<Next<S::Event, ()>>;
    /// Like `next`, with events paused.
    fn next_paused(&mut self, has_work: bool) -> Option<Activity<S::Event, ()>>;
    fn flush(&mut self) -> io::Result<()>;
    fn session(&mut self) -> &mut S;
    fn error(&self) -> Option<&io::Error>;
    fn into_session(self) -> S;

    fn event(&mut self) -> Option<S::Event> {
        let Next::Event(event) = self.next(false)? else { panic!("there is no work") };
        Some(event)
    }
}

fn work(has_work: bool) -> impl FnMut(&mut Context<'_>) -> Poll<()> {
    move |_| if has_work { Poll::Ready(()) } else { Poll::Pending }
}

/// The runtime-independent driver, polled at short intervals.
pub(crate) struct Polling;

impl Kind for Polling {
    type Instant = Instant;

    fn open<S: Session<Instant = Instant>>(session: S, end: End) -> impl AnyDriver<S> {
        end.socket.set_nonblocking(true).unwrap();
        driver::Driver::new(session, Faulty::new(end.socket, end.fault))
    }
}

impl Transport for Faulty<TcpStream> {
    fn poll_read(
        &mut self,
        _: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>> {
        let mut buffer = [0; 16 << 10];
        to_poll(self.read(&mut buffer)).map_ok(|len| {
            inbox.extend_from_slice(&buffer[..len]);
            if len == 0 { Received::Eof } else { Received::Data }
        })
    }

    fn poll_write(&mut self, _: &mut Context<'_>, outbox: &mut Outbox) -> Poll<io::Result<()>> {
        outbox.poll_write_with(|slices| to_poll(self.write_vectored(slices)))
    }

    fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        to_poll(self.flush())
    }

    fn poll_close(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        to_poll(self.inner.shutdown(Shutdown::Write))
    }
}

impl<S: Session<Instant = Instant>, T: Transport> AnyDriver<S> for driver::Driver<S, T> {
    fn next(&mut self, has_work: bool) -> Option<Next<S::Event, ()>> {
        poll_until_ready(|cx| self.poll_event_or(cx, Instant::now(), work(has_work)))
    }

    fn next_paused(&mut self, has_work: bool) -> Option<Activity<S::Event, ()>> {
        poll_until_ready(|cx| self.poll_activity(cx, Instant::now(), true, work(has_work)))
    }

    fn flush(&mut self) -> io::Result<()> {
        poll_until_ready(|cx| self.poll_flush(cx, Instant::now()))
    }

    fn session(&mut self) -> &mut S {
        self.session()
    }

    fn error(&self) -> Option<&io::Error> {
        self.error()
    }

    fn into_session(self) -> S {
        self.into_session()
    }
}

fn poll_until_ready<R>(mut poll: impl FnMut(&mut Context<'_>) -> Poll<R>) -> R {
    loop {
        match poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => return result,
            Poll::Pending => std::thread::sleep(Duration::from_micros(200)),
        }
    }
}

pub(crate) struct Blocking;

impl Kind for Blocking {
    type Instant = Instant;

    fn open<S: Session<Instant = Instant>>(session: S, end: End) -> impl AnyDriver<S> {
        if end.fault == Fault::None {
            return blocking::Driver::new(session, end.socket).unwrap();
        }
        let open = |socket| Ok(Faulty::new(socket, end.fault));
        blocking::Driver::with_stream(session, end.socket, open, |_| {}).unwrap()
    }
}

/// The client completes the handshake in `open`, and the server leaves it to the driver.
pub(crate) struct BlockingTls;

#[expect(deprecated, reason = "ring lacks post-quantum algorithms, but compiles quickly")]
pub(crate) static TLS: LazyLock<(Arc<rustls::ClientConfig>, Arc<rustls::ServerConfig>)> =
    LazyLock::new(|| {
        rustls::crypto::ring::default_provider().install_default().unwrap();
        let identity = rcgen::generate_simple_self_signed(["localhost".into()]).unwrap();
        let mut roots = rustls::RootCertStore::empty();
        roots.add(identity.cert.der().clone()).unwrap();
        let client = rustls::ClientConfig::builder().with_root_certificates(roots);
        let key = identity.signing_key.serialize_der().try_into().unwrap();
        let server = rustls::ServerConfig::builder().with_no_client_auth();
        let server = server.with_single_cert(vec![identity.cert.der().clone()], key).unwrap();
        (client.with_no_client_auth().into(), server.into())
    });

impl Kind for BlockingTls {
    type Instant = Instant;

    fn open<S: Session<Instant = Instant>>(session: S, end: End) -> impl AnyDriver<S> {
        Self::driver(session, end)
    }
}

impl BlockingTls {
    pub(crate) fn driver<S: Session<Instant = Instant>>(
        session: S,
        end: End,
    ) -> blocking::Driver<S> {
        let driver = if end.role == Role::Client {
            let name = "localhost".try_into().unwrap();
            let mut tls = ClientConnection::new(Arc::clone(&TLS.0), name).unwrap();
            let open = |mut socket| {
                tls.complete_io(&mut socket)?;
                Ok(Faulty::new(StreamOwned::new(tls, socket), end.fault))
            };
            blocking::Driver::with_stream(session, end.socket, open, |stream| {
                stream.inner.conn.send_close_notify();
            })
        } else {
            let tls = ServerConnection::new(Arc::clone(&TLS.1)).unwrap();
            let open = |socket| Ok(Faulty::new(StreamOwned::new(tls, socket), end.fault));
            blocking::Driver::with_stream(session, end.socket, open, |stream| {
                stream.inner.conn.send_close_notify();
            })
        };
        driver.unwrap()
    }
}

impl<S: Session<Instant = Instant>> AnyDriver<S> for blocking::Driver<S> {
    fn next(&mut self, has_work: bool) -> Option<Next<S::Event, ()>> {
        self.next_event_or(|| has_work.then_some(()))
    }

    fn next_paused(&mut self, has_work: bool) -> Option<Activity<S::Event, ()>> {
        self.next_activity(true, || has_work.then_some(()))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.flush()
    }

    fn session(&mut self) -> &mut S {
        self.session()
    }

    fn error(&self) -> Option<&io::Error> {
        self.error()
    }

    fn into_session(self) -> S {
        self.into_session()
    }
}

/// With `CANCELS`, the driver's future is dropped and created again whenever it is pending.
pub(crate) struct TokioStream<const CANCELS: bool>;

impl<const CANCELS: bool> Kind for TokioStream<CANCELS> {
    type Instant = tokio::time::Instant;

    fn open<S: Session<Instant = Self::Instant>>(session: S, end: End) -> impl AnyDriver<S> {
        OnTokio::new(session, end, CANCELS, async |stream| ByteStream::new(stream))
    }
}

/// With `IS_GENERIC`, it uses the library-independent `WebSocket::new`, splits frames into several
/// messages, and cancels pending futures.
pub(crate) struct TokioWebSocket<const IS_GENERIC: bool>;

impl<const IS_GENERIC: bool> Kind for TokioWebSocket<IS_GENERIC> {
    type Instant = tokio::time::Instant;

    fn open<S: Session<Instant = Self::Instant>>(session: S, end: End) -> impl AnyDriver<S> {
        let role =
            if end.role == Role::Client { protocol::Role::Client } else { protocol::Role::Server };
        OnTokio::new(session, end, IS_GENERIC, async move |stream| {
            let config = protocol::WebSocketConfig::default().read_buffer_size(4096);
            let socket = WebSocketStream::from_raw_socket(stream, role, Some(config)).await;
            if !IS_GENERIC {
                return WebSocket::tungstenite(socket);
            }
            let payload = |message: Message| {
                (message.is_text() || message.is_binary()).then(|| message.into_data())
            };
            let mut transport = WebSocket::new(socket, payload);
            transport.set_max_message_len(10_000);
            transport
        })
    }
}

struct OnTokio<S: Session, T> {
    driver: stomp_tokio::Driver<S, T>,
    runtime: Runtime,
    cancels: bool,
}

impl<S: Session<Instant = tokio::time::Instant>, T: Transport> OnTokio<S, T> {
    fn new(
        session: S,
        end: End,
        cancels: bool,
        wrap: impl AsyncFnOnce(Faulty<TokioSocket>) -> T,
    ) -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        end.socket.set_nonblocking(true).unwrap();
        let transport = runtime.block_on(async {
            wrap(Faulty::new(TokioSocket(end.socket.try_into().unwrap()), end.fault)).await
        });
        Self { driver: stomp_tokio::Driver::with_transport(session, transport), runtime, cancels }
    }

    fn run<R>(&mut self, call: impl Copy + AsyncFn(&mut stomp_tokio::Driver<S, T>) -> R) -> R {
        if self.cancels {
            self.runtime.block_on(poll_fn(|cx| pin!(call(&mut self.driver)).poll(cx)))
        } else {
            self.runtime.block_on(call(&mut self.driver))
        }
    }
}

impl<S: Session<Instant = tokio::time::Instant>, T: Transport> AnyDriver<S> for OnTokio<S, T> {
    fn next(&mut self, has_work: bool) -> Option<Next<S::Event, ()>> {
        self.run(async |driver| driver.next_event_or(poll_fn(work(has_work))).await)
    }

    fn next_paused(&mut self, has_work: bool) -> Option<Activity<S::Event, ()>> {
        self.run(async |driver| driver.next_activity(true, poll_fn(work(has_work))).await)
    }

    fn event(&mut self) -> Option<S::Event> {
        self.run(async |driver| driver.next_event().await)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.run(async |driver| driver.flush().await)
    }

    fn session(&mut self) -> &mut S {
        self.driver.session()
    }

    fn error(&self) -> Option<&io::Error> {
        self.driver.error()
    }

    fn into_session(self) -> S {
        self.driver.into_session()
    }
}
