//! Reads certificates and keys from PEM files.

use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::error::{Cause, Part};

pub(super) fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, Cause> {
    let (text, ..) = encoding_rs::UTF_8.decode(file);
    sections(&text, Part::Certificate)
}

pub(super) fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, Cause> {
    let (text, ..) = encoding_rs::UTF_8.decode(file);
    if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(Cause::EncryptedKey);
    }
    let mut keys = sections(&text, Part::Key)?;
    keys.dedup();
    match <[_; 1]>::try_from(keys) {
        Ok([key]) => Ok(key),
        Err(_) => Err(Cause::SeveralKeys),
    }
}

/// Returns the sections of one kind. There is at least one.
fn sections<T: PemObject>(text: &str, part: Part) -> Result<Vec<T>, Cause> {
    // A section that was appended in UTF-16 would be skipped as a comment.
    if text.contains('\0') {
        return Err(Cause::NotText(part));
    }
    // The parser's errors quote the input, which may be a key.
    let sections: Result<Vec<T>, _> = T::pem_slice_iter(text.as_bytes()).collect();
    let sections = sections.map_err(|_| Cause::Damaged(part))?;
    // rustls skips a section with a damaged or indented label, which would shorten a chain silently.
    let end_of_label = match part {
        Part::Certificate => " CERTIFICATE-",
        Part::Key => " PRIVATE KEY-",
    };
    if text.matches(end_of_label).count() != 2 * sections.len() {
        return Err(Cause::Damaged(part));
    }
    if sections.is_empty() {
        return Err(Cause::Missing(part));
    }
    Ok(sections)
}
