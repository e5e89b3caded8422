//! Opens a connection: TCP or a stream of the caller, then perhaps TLS, then perhaps WebSocket.

mod stream;
mod tcp;
#[cfg(feature = "tls-no-provider")]
mod tls;
#[cfg(feature = "websocket")]
mod websocket;

use std::io;

pub(super) use self::stream::Transport;
pub(super) use self::tcp::Candidates;
use crate::address::Address;
use crate::config::Config;

pub(super) async fn open(
    address: &Address,
    candidates: &mut Candidates,
    config: &Config,
) -> io::Result<Box<dyn Transport>> {
    let socket = match &config.connector {
        Some(open) => open(address.clone()).await?,
        None => Box::new(candidates.connect(&address.host, address.port).await?),
    };
    // Without the features, `Address` refuses the schemes that need them.
    #[cfg(feature = "tls-no-provider")]
    let socket = match &address.tls_name {
        Some(name) => tls::encrypt(socket, name, config).await?,
        None => socket,
    };
    #[cfg(feature = "websocket")]
    if let Some(url) = &address.websocket {
        return Ok(Box::new(websocket::upgrade(socket, url, config).await?));
    }
    Ok(Box::new(socket))
}
