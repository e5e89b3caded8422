//! Where a broker is: `stomp://user:pass@host:61613/vhost`.

use core::fmt;
use core::str::FromStr;

use percent_encoding::percent_decode_str;
use url::Url;

use crate::config::Credentials;

/// The address of a broker, from a URL: `stomp://user:passcode@host:61613/vhost`, or with the feature `tls`
/// `stomps://` in the same form.
///
/// The port is 61613 if the URL has none, and 61614 with TLS. The path is the virtual host without its slash; without a path it
/// is the name of the machine, which is what ActiveMQ and Artemis expect. `RabbitMQ`'s default virtual host
/// is `/`: write it as `%2F`, as in `stomp://localhost/%2F`.
#[derive(Clone, PartialEq, Eq)]
pub struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) security: Security,
    pub(crate) virtual_host: String,
    pub(crate) credentials: Option<Credentials>,
}

/// Whether a connection is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Security {
    None,
    #[cfg(feature = "tls")]
    Tls,
}

/// Why a URL is no address of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AddressError {
    /// It is no URL.
    Url(url::ParseError),
    /// The scheme is unknown, or its feature is off.
    Scheme(String),
    /// There is no name of a machine.
    MissingHost,
    /// User, passcode or virtual host is not UTF-8 once its escapes are decoded.
    NotUtf8,
}

impl Address {
    #[cfg(feature = "testing")]
    pub(crate) fn in_memory() -> Self {
        let (host, virtual_host) = ("memory".to_owned(), "/".to_owned());
        Self { host, port: 0, security: Security::None, virtual_host, credentials: None }
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let url = Url::parse(text).map_err(AddressError::Url)?;
        let (security, port) = match url.scheme() {
            "stomp" => (Security::None, 61613),
            #[cfg(feature = "tls")]
            "stomps" => (Security::Tls, 61614),
            scheme => return Err(AddressError::Scheme(scheme.to_owned())),
        };
        let host = url.host_str().filter(|host| !host.is_empty());
        let host = decode(host.ok_or(AddressError::MissingHost)?)?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let virtual_host = match url.path().strip_prefix('/').unwrap_or_default() {
            "" => host.clone(),
            path => decode(path)?,
        };
        let credentials = match (url.username(), url.password()) {
            ("", None) => None,
            (login, passcode) => {
                Some(Credentials::new(decode(login)?, decode(passcode.unwrap_or_default())?))
            }
        };
        let port = url.port().unwrap_or(port);
        Ok(Self { host, port, security, virtual_host, credentials })
    }
}

fn decode(text: &str) -> Result<String, AddressError> {
    let decoded = percent_decode_str(text).decode_utf8().map_err(|_| AddressError::NotUtf8)?;
    Ok(decoded.into_owned())
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without the credentials.
        write!(f, "Address({self})")
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl fmt::Display for AddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Url(error) => write!(f, "no URL: {error}"),
            Self::Scheme(scheme) => write!(f, "scheme {scheme:?} is not stomp"),
            Self::MissingHost => f.write_str("no host"),
            Self::NotUtf8 => f.write_str("user, passcode or virtual host is not UTF-8"),
        }
    }
}

impl core::error::Error for AddressError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_machine_port_virtual_host_and_credentials() {
        let address: Address = "stomp://al%3Ace:hu%2Fsh@broker:61614/%2F".parse().unwrap();
        assert_eq!((&*address.host, address.port, &*address.virtual_host), ("broker", 61614, "/"));
        assert_eq!(address.credentials, Some(Credentials::new("al:ce", "hu/sh")));
        assert_eq!(format!("{address:?} {address}"), "Address(broker:61614) broker:61614");
        let address: Address = "stomp://[::1]".parse().unwrap();
        assert_eq!((&*address.host, address.port, &*address.virtual_host), ("::1", 61613, "::1"));
        assert_eq!(address.credentials, None);
    }

    #[test]
    fn what_is_no_address_is_named() {
        let error = |text: &str| text.parse::<Address>().unwrap_err();
        assert_eq!(error("http://broker"), AddressError::Scheme("http".to_owned()));
        assert_eq!(error("stomp:"), AddressError::MissingHost);
        assert_eq!(error("stomp://broker/%FF"), AddressError::NotUtf8);
        assert!(matches!(error("broker:61613/"), AddressError::Scheme(_)));
        assert!(matches!(error("//broker"), AddressError::Url(_)));
    }
}
