//! Opens a TCP connection by racing the IP addresses of a host (RFC 8305).

use core::future::Future;
use core::net::SocketAddr;
use core::time::Duration;
use std::io;

use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::transport::{enable_keepalive, ignore_reset};

/// The delay before the next address is tried in parallel (RFC 8305, section 5).
const HEAD_START: Duration = Duration::from_millis(250);

/// The IP addresses of a host that are left to try in this connection attempt, or `None` until one
/// address has accepted a connection.
#[derive(Default)]
pub(crate) struct Candidates(pub(crate) Option<Vec<SocketAddr>>);

impl Candidates {
    pub(crate) fn untried(&self) -> Option<usize> {
        self.0.as_ref().map(Vec::len)
    }

    /// Connects to one of the addresses, and removes it from the list.
    pub(super) async fn connect(&mut self, host: &str, port: u16) -> io::Result<TcpStream> {
        let mut addresses = match &self.0 {
            Some(addresses) => addresses.clone(),
            None => lookup_host((host, port)).await?.collect(),
        };
        let connect = |address| async move { Ok((address, TcpStream::connect(address).await?)) };
        let (chosen, socket) = race(addresses.clone(), connect).await.map_err(eperm_as_outage)?;
        addresses.retain(|address| *address != chosen);
        self.0 = Some(addresses);
        // A request is often one small frame, which Nagle's algorithm would delay.
        ignore_reset(socket.set_nodelay(true))?;
        enable_keepalive(&socket);
        Ok(socket)
    }
}

/// Gives EPERM the kind `HostUnreachable` on Linux, where Cilium can return it for a Kubernetes Service
/// without a ready pod. Its own kind, `PermissionDenied`, would count as a refused login.
fn eperm_as_outage(error: io::Error) -> io::Error {
    const EPERM: i32 = 1;
    if cfg!(target_os = "linux") && error.raw_os_error() == Some(EPERM) {
        return io::Error::new(
            io::ErrorKind::HostUnreachable,
            format!("host unreachable: {error}"),
        );
    }
    error
}

async fn race<S, F>(
    mut addresses: Vec<SocketAddr>,
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<S>
where
    S: Send + 'static,
    F: Future<Output = io::Result<S>> + Send + 'static,
{
    let mut attempts = JoinSet::new();
    let mut error = io::Error::new(io::ErrorKind::NotFound, "the host name has no IP address");
    let mut was_ipv6 = None;
    loop {
        if !addresses.is_empty() {
            // Alternate between IPv6 and IPv4 (RFC 8305, section 4).
            let other = addresses.iter().position(|address| Some(address.is_ipv6()) != was_ipv6);
            let address = addresses.remove(other.unwrap_or(0));
            was_ipv6 = Some(address.is_ipv6());
            attempts.spawn(connect(address));
        }
        tokio::select! {
            biased;
            ended = attempts.join_next() => match ended.transpose()? {
                Some(Ok(socket)) => return Ok(socket),
                Some(Err(last)) => error = last,
                None => return Err(error),
            },
            () = sleep(HEAD_START), if !addresses.is_empty() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use socket2::SockRef;

    use super::*;

    /// Opens no socket. Port 1 is silent, port 2 refuses, and the others answer.
    async fn connect(address: SocketAddr) -> io::Result<u16> {
        match address.port() {
            1 => core::future::pending().await,
            2 => Err(io::ErrorKind::ConnectionRefused.into()),
            port => Ok(port),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn next_address_is_tried_after_a_delay_or_at_once_if_refused() {
        for (addresses, winner, ms) in [
            ("[::1]:3 127.0.0.1:4", Ok(3), 0),
            ("[::1]:1 [::1]:3 127.0.0.1:4", Ok(4), 250),
            ("[::1]:2 [::1]:3", Ok(3), 0),
            ("[::1]:2 127.0.0.1:2", Err(io::ErrorKind::ConnectionRefused), 0),
        ] {
            let start = tokio::time::Instant::now();
            let addresses = addresses.split(' ').map(|address| address.parse().unwrap()).collect();
            let result = race(addresses, connect).await.map_err(|error| error.kind());
            assert_eq!((result, start.elapsed().as_millis()), (winner, ms));
        }
    }

    #[tokio::test]
    async fn sockets_have_keepalive_and_nodelay() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let socket = Candidates::default().connect("127.0.0.1", port).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        crate::transport::configure_tcp(&accepted).unwrap();
        for socket in [socket, accepted] {
            assert!(SockRef::from(&socket).keepalive().unwrap() && socket.nodelay().unwrap());
            #[cfg(target_os = "linux")]
            assert_eq!(SockRef::from(&socket).tcp_keepalive_interval().unwrap().as_secs(), 10);
        }
    }
}
