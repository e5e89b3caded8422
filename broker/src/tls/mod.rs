//! The certificate and key of TLS listeners, and the roots for `amqps://`.

mod error;
mod pem;

use alloc::sync::Arc;
use core::fmt;

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
#[cfg(feature = "amqp")]
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tokio_rustls::rustls::{Error, InconsistentKeys, ServerConfig};

use self::error::Cause;
pub use self::error::TlsError;

/// The certificate chain and private key of a TLS listener. See
/// [`Broker::listen_tls`](crate::Broker::listen_tls).
///
/// A listener accepts TLS 1.2 and 1.3, and does not ask for client certificates.
#[derive(Clone)]
pub struct Tls(Arc<ServerConfig>);

impl Tls {
    /// Reads a certificate chain and its private key from the contents of PEM files.
    ///
    /// The key is RSA (2048, 3072 or 4096 bits), ECDSA (P-256 or P-384) or Ed25519, in PKCS #8,
    /// PKCS #1 or SEC 1 form. Other sections and text are skipped, so one file can be passed as both
    /// arguments. The certificate that matches the key is sent first, wherever it is in the chain.
    /// A file may begin with a byte order mark, which UTF-16 requires.
    ///
    /// # Errors
    ///
    /// Fails if either part is missing or malformed, if the key is encrypted or of another type, if an
    /// ECDSA key lacks its public key, or if the key matches none of the certificates.
    pub fn from_pem(certificates: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let mut chain = pem::certificates(certificates)?;
        let provider = provider();
        let key = pem::private_key(key)?;
        let key = provider.key_provider.load_private_key(key).map_err(|_| Cause::UnsupportedKey)?;

        let mut cause = Cause::KeyMismatch;
        let own = chain.iter().position(|certificate| {
            match CertifiedKey::new(vec![certificate.clone()], key.clone()).keys_match() {
                Ok(()) => return true,
                Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {}
                Err(error) => cause = Cause::InvalidCertificate(error),
            }
            false
        });
        let position = own.ok_or(cause)?;
        let own = chain.remove(position);
        chain.insert(0, own);

        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(Cause::Provider)?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key))));
        Ok(Self(Arc::new(config)))
    }

    pub(crate) fn config(&self) -> Arc<ServerConfig> {
        self.0.clone()
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}

/// Names the provider, because a program that also links aws-lc-rs has no default one.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but is simpler to build")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Returns a client configuration that trusts only the certificates in a PEM file.
#[cfg(feature = "amqp")]
pub(crate) fn trust_pem(certificates: &[u8]) -> Result<Arc<ClientConfig>, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in pem::certificates(certificates)? {
        roots.add(certificate).map_err(Cause::InvalidCertificate)?;
    }
    trust(roots)
}

/// Returns a client configuration that trusts the system's root certificates.
#[cfg(feature = "amqp")]
pub(crate) fn trust_system() -> Result<Arc<ClientConfig>, TlsError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        return Err(Cause::NoSystemRoots.into());
    }
    trust(roots)
}

#[cfg(feature = "amqp")]
fn trust(roots: RootCertStore) -> Result<Arc<ClientConfig>, TlsError> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(Cause::Provider)?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
}
