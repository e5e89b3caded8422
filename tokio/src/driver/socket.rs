//! Opens the connection to a broker.

use std::io;

use tokio::net::TcpStream;

use crate::address::{Address, Security};
use crate::config::{Config, Socket};

pub(super) async fn open(address: &Address, config: &Config) -> io::Result<Box<dyn Socket>> {
    let socket = if let Some(open) = &config.connector {
        open(address.clone()).await?
    } else {
        let socket = TcpStream::connect((&*address.host, address.port)).await?;
        // A request is often one small frame.
        socket.set_nodelay(true)?;
        Box::new(socket)
    };
    match address.security {
        Security::None => Ok(socket),
        #[cfg(feature = "tls")]
        Security::Tls => Ok(Box::new(encrypt(address, config, socket).await?)),
    }
}

#[cfg(feature = "tls")]
async fn encrypt(
    address: &Address,
    config: &Config,
    socket: Box<dyn Socket>,
) -> io::Result<tokio_rustls::client::TlsStream<Box<dyn Socket>>> {
    use tokio_rustls::rustls::pki_types::ServerName;

    let name = ServerName::try_from(address.host.clone()).map_err(io::Error::other)?;
    let tls = match &config.tls {
        Some(tls) => std::sync::Arc::clone(tls),
        None => platform()?,
    };
    tokio_rustls::TlsConnector::from(tls).connect(name, socket).await
}

/// Trusts the certificates that the platform trusts.
#[cfg(feature = "tls")]
fn platform() -> io::Result<std::sync::Arc<tokio_rustls::rustls::ClientConfig>> {
    use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};

    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    let (added, _) = roots.add_parsable_certificates(found.certs);
    if let (0, Some(error)) = (added, found.errors.into_iter().next()) {
        return Err(io::Error::other(error));
    }
    let builder = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth().into())
}
