//! Who may log in when the queues are in memory: names and passcodes, kept as hashes.

use alloc::collections::BTreeSet;
use core::error::Error;
use core::fmt;

use constant_time_eq::constant_time_eq_32;
use sha2::{Digest, Sha256};
use tracing::warn;
use unicode_normalization::is_nfc;

/// Who a client says that it is, by one reading of its CONNECT.
#[derive(PartialEq, Eq)]
pub struct Login {
    /// `login` of its CONNECT.
    pub name: String,
    /// `passcode`; empty if there was none.
    pub passcode: String,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Neither is for a log.
        f.debug_struct("Login").finish_non_exhaustive()
    }
}

/// The users that are let in.
///
/// A login is compared with every user, by hashes of one length and in constant time. So the time that an
/// answer takes tells neither whether there is such a user, nor how much of a passcode is right, nor how
/// long it is.
#[derive(Clone, Default)]
pub struct Users {
    /// Each name, hashed with an empty passcode.
    names: BTreeSet<[u8; 32]>,
    hashes: Vec<[u8; 32]>,
}

impl Users {
    /// Adds a user, given as `NAME:PASSCODE`. The name ends at the first colon.
    ///
    /// # Errors
    ///
    /// There is no colon, nothing before it or nothing behind it, or the name has been added before.
    pub fn add(&mut self, user: &str) -> Result<(), UserError> {
        let (name, passcode) = user.split_once(':').ok_or(UserError::MissingColon)?;
        if name.is_empty() {
            return Err(UserError::EmptyName);
        }
        // A client that sends no passcode would get in.
        if passcode.is_empty() {
            return Err(UserError::EmptyPasscode);
        }
        if !self.names.insert(hash(name, "")) {
            return Err(UserError::Duplicate);
        }
        self.hashes.push(hash(name, passcode));
        Ok(())
    }

    /// Adds the users of a file: one `NAME:PASSCODE` on each line. A byte order mark, blank
    /// lines and comments (`#`, also indented) are left out. In other lines every character counts. A
    /// warning in the log names each line that a client will probably type in another way.
    ///
    /// # Errors
    ///
    /// The number of the first line that cannot be added, counted from 1, and why.
    pub fn add_lines(&mut self, text: &str) -> Result<(), (usize, UserError)> {
        let line_end = if text.contains('\n') { '\n' } else { '\r' };
        for (number, line) in (1..).zip(text.split(line_end)) {
            // Files that were joined have a byte order mark each.
            let line = line.trim_start_matches('\u{feff}').trim_end_matches('\r');
            if line.trim_start().is_empty() || line.trim_start().starts_with('#') {
                continue;
            }
            self.add(line).map_err(|error| (number, error))?;
            for (part, text) in ["name", "passcode"].into_iter().zip(line.splitn(2, ':')) {
                if text.trim() != text {
                    warn!(
                        "line {number} of the users: the {part} begins or ends with a blank, and a client must send it too"
                    );
                }
                if !is_nfc(text) {
                    warn!(
                        "line {number} of the users: the {part} has an accent as a character of its own (not NFC), \
                        and most keyboards type another {part}"
                    );
                }
            }
        }
        Ok(())
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hashes.is_empty()
    }

    /// Whether a client may log in by one of the readings of its CONNECT. One that does not say who it is
    /// may not.
    #[must_use]
    pub fn admit(&self, logins: &[Login]) -> bool {
        // All of them, also behind the one that matches.
        logins.iter().fold(false, |found, login| found | self.holds(login))
    }

    /// Why a client was not admitted, for the log. It takes the same time for every name.
    pub(crate) fn why_refused(&self, logins: &[Login]) -> &'static str {
        let is_known = logins.iter().fold(false, |found, login| {
            let hash = hash(&login.name, "");
            self.names.iter().fold(found, |found, name| found | constant_time_eq_32(name, &hash))
        });
        match (logins, is_known) {
            ([], _) => "CONNECT has no login",
            (_, true) => "the passcode is wrong",
            (_, false) => "there is no such user",
        }
    }

    fn holds(&self, Login { name, passcode }: &Login) -> bool {
        let hash = hash(name, passcode);
        self.hashes.iter().fold(false, |found, user| found | constant_time_eq_32(user, &hash))
    }
}

impl fmt::Debug for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Neither names nor hashes are for a log.
        f.debug_struct("Users").field("count", &self.hashes.len()).finish_non_exhaustive()
    }
}

/// One hash for both, with the length of the name, so that no other two have the same.
fn hash(name: &str, passcode: &str) -> [u8; 32] {
    let hasher = Sha256::new().chain_update((name.len() as u64).to_be_bytes());
    hasher.chain_update(name).chain_update(passcode).finalize().into()
}

/// Why a user cannot be added. It holds nothing of what was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UserError {
    /// There is no colon between name and passcode.
    MissingColon,
    /// There is nothing before the colon.
    EmptyName,
    /// There is nothing behind the colon.
    EmptyPasscode,
    /// The name has been added before.
    Duplicate,
}

impl fmt::Display for UserError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::MissingColon => "a user without a colon; it has to be NAME:PASSCODE",
            Self::EmptyName => "a user without a name",
            Self::EmptyPasscode => "a user without a passcode",
            Self::Duplicate => "a user that was named before",
        })
    }
}

impl Error for UserError {}

#[cfg(test)]
mod tests {
    use super::*;

    fn users(users: &[&str]) -> Users {
        let mut all = Users::default();
        for user in users {
            all.add(user).unwrap();
        }
        all
    }

    fn admits(users: &Users, name: &str, passcode: &str) -> bool {
        users.admit(&[login(name, passcode)])
    }

    fn login(name: &str, passcode: &str) -> Login {
        Login { name: name.into(), passcode: passcode.into() }
    }

    #[test]
    fn only_name_and_passcode_together_let_in() {
        let users = users(&["alice:a:b c", "bob:pa\u{20ac}", "carol:x"]);
        for (name, passcode, admitted) in [
            ("alice", "a:b c", true),
            ("bob", "pa\u{20ac}", true),
            ("carol", "x", true),
            ("alice", "a:b c ", false),
            ("alice", "a", false),
            ("alice", "pa\u{20ac}", false),
            ("alice", "", false),
            ("Alice", "a:b c", false),
            ("alice:a", "b c", false),
            ("alic", "ea:b c", false),
            ("dave", "x", false),
            ("", "", false),
        ] {
            assert_eq!(admits(&users, name, passcode), admitted, "{name} {passcode}");
        }
        assert!(!users.admit(&[]));
    }

    #[test]
    fn one_right_reading_of_several_lets_in() {
        let users = users(&["alice:a:b"]);
        let (right, wrong) = (|| login("alice", "a:b"), || login("alice", r"a\cb"));
        assert!(users.admit(&[wrong(), right()]) && users.admit(&[right(), wrong()]));
        assert!(!users.admit(&[wrong(), wrong()]));
    }

    #[test]
    fn nobody_is_let_in_without_users() {
        let none = Users::default();
        assert!(none.is_empty() && !none.admit(&[]) && !admits(&none, "", ""));
    }

    #[test]
    fn a_user_that_is_not_whole_is_refused() {
        for (user, error) in [
            ("alice", UserError::MissingColon),
            ("", UserError::MissingColon),
            (":secret", UserError::EmptyName),
            ("alice:", UserError::EmptyPasscode),
            ("bob:other", UserError::Duplicate),
        ] {
            let mut all = users(&["bob:secret"]);
            assert_eq!(all.add(user), Err(error), "{user}");
            assert!(admits(&all, "bob", "secret") && !admits(&all, "bob", "other"));
        }
    }

    #[test]
    fn a_file_has_one_user_a_line_and_comments() {
        let mut users = Users::default();
        users.add_lines("# ours\n\nalice:a#b\r\n#carol:x\nbob: c ").unwrap();
        assert!(admits(&users, "alice", "a#b") && admits(&users, "bob", " c "));
        assert!(!admits(&users, "#carol", "x") && !admits(&users, "carol", "x"));
        let again = users.add_lines("# more\ndave:d\nalice:other\n");
        assert_eq!(again, Err((3, UserError::Duplicate)));
        assert_eq!(users.add_lines("secret"), Err((1, UserError::MissingColon)));
    }

    #[test]
    fn no_text_about_users_holds_a_credential() {
        let users = users(&["alice:secret"]);
        let login = login("alice", "secret");
        for text in [format!("{users:?}"), format!("{login:?}")] {
            assert!(!text.contains("alice") && !text.contains("secret"), "{text}");
        }
    }
}
