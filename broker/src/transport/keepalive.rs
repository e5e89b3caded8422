//! TCP keepalive, which detects a vanished client that has no heart-beats.

use core::time::Duration;
use std::io::{self, ErrorKind};

use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use tokio::net::TcpStream;

use super::tcp::ignore_reset;

/// Keepalive settings that the system has accepted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Keepalive {
    idle: Duration,
}

impl Keepalive {
    pub(crate) const DEFAULT: Self = Self { idle: Duration::from_secs(60) };

    /// Tries `idle` on an unconnected socket, because each system has its own limit.
    pub(crate) fn new(idle: Duration) -> io::Result<Self> {
        let refuse = |reason: &str| {
            let text = format!("cannot start TCP keepalive after {idle:?}: {reason}");
            io::Error::new(ErrorKind::InvalidInput, text)
        };
        // Some systems read zero seconds as their default, and socket2 shortens a time that does
        // not fit Windows' 32 bits of milliseconds.
        if idle.as_secs() == 0 {
            return Err(refuse("the minimum is 1 second"));
        }
        if u32::try_from(idle.as_millis()).is_err() {
            return Err(refuse("the time is too long; Linux allows 32767 seconds"));
        }
        let keepalive = Self { idle };
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        match socket.set_tcp_keepalive(&keepalive.settings()) {
            Ok(()) => Ok(keepalive),
            Err(error) => Err(refuse(&format!("{error}; Linux allows 32767 seconds"))),
        }
    }

    pub(crate) fn enable(self, stream: &TcpStream) -> io::Result<()> {
        ignore_reset(SockRef::from(stream).set_tcp_keepalive(&self.settings()))
    }

    fn settings(self) -> TcpKeepalive {
        let settings = TcpKeepalive::new().with_time(self.idle);
        // With the usual 75 s between probes, detection would take eleven more minutes. Not every
        // platform lets a socket choose the interval.
        #[cfg(any(
            target_os = "android",
            target_os = "freebsd",
            target_os = "ios",
            target_os = "linux",
            target_os = "macos",
            target_os = "netbsd",
            target_os = "windows",
        ))]
        let settings = settings.with_interval(Duration::from_secs(10));
        settings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_that_would_be_replaced_is_refused() {
        for idle in [Duration::ZERO, Duration::from_millis(999), Duration::MAX] {
            assert_eq!(Keepalive::new(idle).unwrap_err().kind(), ErrorKind::InvalidInput);
        }
        Keepalive::new(Duration::from_secs(1)).unwrap();
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn probes_start_after_the_idle_time_and_repeat_every_ten_seconds() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        Keepalive::new(Duration::from_secs(45)).unwrap().enable(&stream).unwrap();
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap().as_secs(), 45);
        assert_eq!(socket.tcp_keepalive_interval().unwrap().as_secs(), 10);
    }
}
