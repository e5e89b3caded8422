//! The TLS handshake, using rustls.

use std::env;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use tokio::sync::OnceCell;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, CertificateError, ClientConfig, RootCertStore};

use crate::config::{AsyncSocket, Config};
use crate::error::explain;

const NO_ROOTS: &str = "TLS handshake failed, because the system has no root certificates \
                        (install them, or call `Config::tls`)";
/// rustls finds no certificate in DER or after a byte order mark, and reports no error for either.
const NO_ROOTS_IN_FILE: &str = "TLS handshake failed, because the system has no root certificates \
                                (`SSL_CERT_FILE` is set, and its file must be PEM without a byte \
                                order mark; correct it, or call `Config::tls`)";

/// A result of reading the platform's root certificates that is not cached, so that the next
/// attempt reads them again.
enum Uncached {
    /// There are none, so this configuration trusts no server.
    NoRoots(Arc<ClientConfig>),
    Failed(io::Error),
}

pub(super) async fn encrypt(
    socket: Box<dyn AsyncSocket>,
    name: &str,
    config: &Config,
) -> io::Result<Box<dyn AsyncSocket>> {
    static PLATFORM: OnceCell<Arc<ClientConfig>> = OnceCell::const_new();
    let (tls, lacks_roots) = match &config.tls {
        Some(tls) => (Arc::clone(tls), false),
        None => match PLATFORM.get_or_try_init(read_platform).await {
            Ok(tls) => (Arc::clone(tls), false),
            // The handshake still runs. It may fail for another reason first, such as a proxy whose
            // broker is down, and `wait_for_broker` has to retry that.
            Err(Uncached::NoRoots(tls)) => (tls, true),
            Err(Uncached::Failed(error)) => return Err(error),
        },
    };
    let name = ServerName::try_from(name.to_owned()).map_err(invalid)?;
    let error = match TlsConnector::from(tls).connect(name, socket).await {
        Ok(socket) => return Ok(Box::new(socket)),
        Err(error) => error,
    };
    let context = match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::InvalidMessage(_)) => "no TLS at this port",
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) if lacks_roots => {
            if env::var_os("SSL_CERT_FILE").is_some() {
                NO_ROOTS_IN_FILE
            } else {
                NO_ROOTS
            }
        }
        Some(_) => "TLS handshake failed",
        None => "connection closed during the TLS handshake; perhaps there is no TLS at this port",
    };
    Err(explain(context, error))
}

async fn read_platform() -> Result<Arc<ClientConfig>, Uncached> {
    match tokio::task::spawn_blocking(platform).await {
        Ok(Ok((tls, 0))) => Err(Uncached::NoRoots(tls)),
        Ok(Ok((tls, _))) => Ok(tls),
        Ok(Err(error)) => Err(Uncached::Failed(error)),
        Err(error) => Err(Uncached::Failed(error.into())),
    }
}

/// Returns a configuration with the platform's root certificates, and their number. It blocks while
/// it reads them.
fn platform() -> io::Result<(Arc<ClientConfig>, usize)> {
    let provider = CryptoProvider::get_default().cloned();
    #[cfg(feature = "tls")]
    let provider = provider.or_else(|| Some(rustls::crypto::aws_lc_rs::default_provider().into()));
    let provider = provider.ok_or_else(|| {
        invalid("no TLS provider: call `CryptoProvider::install_default`, or use the feature `tls`")
    })?;
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    let (added, _) = roots.add_parsable_certificates(found.certs);
    if let (0, Some(error)) = (added, found.errors.into_iter().next()) {
        return Err(explain("cannot read the platform's root certificates", invalid(error)));
    }
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().map_err(invalid)?;
    Ok((builder.with_root_certificates(roots).with_no_client_auth().into(), added))
}

fn invalid(error: impl Into<Box<dyn core::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, error)
}
