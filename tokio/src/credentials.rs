//! The login and passcode of CONNECT.

use core::fmt;

/// A user name and password for the `login` and `passcode` headers. `Debug` shows neither.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    pub(crate) login: String,
    pub(crate) passcode: String,
}

impl Credentials {
    /// Creates credentials from a user name and a password.
    pub fn new(login: impl Into<String>, passcode: impl Into<String>) -> Self {
        Self { login: login.into(), passcode: passcode.into() }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(…)")
    }
}
