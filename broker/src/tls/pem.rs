//! Reads certificates and keys from PEM files, and finds out what is wrong with other files.

use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::error::{Cause, Found, Part};

/// The hyphens on both sides of a BEGIN or END label.
const DASHES: &str = "-----";

/// The DER identifiers of P-256 and P-384, each with the length of its secret in bytes.
const CURVES: [(&[u8], u8); 2] = [
    (&[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07], 32),
    (&[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22], 48),
];

pub(super) fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, Cause> {
    sections(file, Part::Certificate)
}

pub(super) fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, Cause> {
    let text = String::from_utf8_lossy(file);
    if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(Cause::EncryptedKey);
    }
    let mut keys = sections(file, Part::Key)?;
    keys.dedup();
    match <[_; 1]>::try_from(keys) {
        Ok([key]) => Ok(key),
        Err(_) => Err(Cause::SeveralKeys),
    }
}

/// Returns the cause to report if rustls refuses `key`.
pub(super) fn cause_of_refusal(key: &PrivateKeyDer<'_>) -> Cause {
    let der = key.secret_der();
    for (curve, secret_len) in CURVES {
        // An `ECPrivateKey` of RFC 5915 has the version 1, the secret, optionally the curve in a
        // field with a two-byte prefix, and optionally the public key.
        let prefix = [0x02, 0x01, 0x01, 0x04, secret_len];
        let Some(start) = der.windows(prefix.len()).position(|bytes| bytes == prefix) else {
            continue;
        };
        let Some(rest) = der.get(start + prefix.len() + usize::from(secret_len)..) else {
            continue;
        };
        let has_curve = der.windows(curve.len()).any(|bytes| bytes == curve);
        if has_curve && (rest.is_empty() || rest.get(2..) == Some(curve)) {
            return Cause::MissingPublicKey;
        }
    }
    Cause::UnsupportedKey
}

/// Returns the sections of one kind. There is at least one.
fn sections<T: PemObject>(file: &[u8], part: Part) -> Result<Vec<T>, Cause> {
    let text = normalize(file);
    // rustls can skip a section without an END line, which would shorten a chain silently.
    if text.matches("-----BEGIN ").count() != text.matches("-----END ").count() {
        return Err(Cause::Damaged(part));
    }
    // The parser's errors quote the input, which may be a key.
    let sections: Result<Vec<T>, _> = T::pem_slice_iter(text.as_bytes()).collect();
    let sections = sections.map_err(|_| Cause::Damaged(part))?;
    if sections.is_empty() {
        return Err(Cause::Missing(part, identify(file, &text)));
    }
    Ok(sections)
}

/// Puts each label on its own line, and removes the whitespace between labels.
///
/// PEM text arrives indented from YAML, on one line from a web form, with `\n` from JSON, and with
/// two labels on one line after `cat`.
fn normalize(file: &[u8]) -> String {
    let text = String::from_utf8_lossy(file).replace("\\r", "").replace("\\n", "");
    let mut lines = String::with_capacity(text.len());
    for piece in text.split(DASHES) {
        // A line of hyphens before a label need not have a multiple of five.
        let label = piece.trim_start_matches('-');
        if label.starts_with("BEGIN ") || label.starts_with("END ") {
            lines.extend([DASHES, label, DASHES]);
        } else {
            lines.extend(piece.split_whitespace());
        }
        lines.push('\n');
    }
    lines
}

fn identify(file: &[u8], text: &str) -> Found {
    const OTHERS: [(&str, &str); 8] = [
        ("CERTIFICATE REQUEST-", "a certificate signing request"),
        ("BEGIN PKCS7-", "a PKCS #7 bundle (convert it with `openssl pkcs7 -print_certs`)"),
        ("BEGIN TRUSTED CERT", "OpenSSL's trusted form (convert it with `openssl x509`)"),
        ("BEGIN OPENSSH PRIVATE KEY-", "an SSH key"),
        ("BEGIN DSA PRIVATE KEY-", "a DSA key"),
        ("PRIVATE KEY-", "a private key"),
        ("PUBLIC KEY-", "a public key"),
        ("BEGIN CERTIFICATE-", "a certificate"),
    ];
    if let Some((_, other)) = OTHERS.iter().find(|(label, _)| text.contains(label)) {
        return Found::Other(other);
    }
    if text.trim().is_empty() {
        return Found::Nothing;
    }
    let is_text = core::str::from_utf8(file).is_ok() && !file.contains(&0);
    if is_text { Found::Text } else { Found::Binary }
}
