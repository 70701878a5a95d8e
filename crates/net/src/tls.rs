//! Reads certificates and keys from PEM files, for use with rustls and its `ring` cryptography
//! provider. Requires the `tls` feature.

#[cfg(feature = "client")]
mod client;

#[cfg(feature = "client")]
pub use client::{TlsClient, describe_error};

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::path::Path;
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_support::input::{read_file, text::utf8};

use crate::limits::MAX_PEM_BYTES;

/// Returns the cryptography provider that all connections use.
// rustls 0.23.48 deprecates this provider for its lack of post-quantum algorithms. The one that has
// them, aws-lc-rs, is a far larger build. `expect` would warn with earlier versions.
#[allow(deprecated)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Reads a PEM file. `file_kind` is "certificate" or "key", for error messages.
///
/// If files without a final newline were joined with `cat`, an `END` marker and the next `BEGIN`
/// marker share a line. This function inserts the missing newline.
fn read_pem(file_kind: &str, path: &Path) -> Result<Vec<u8>, Error> {
    let bytes = read_file(path, MAX_PEM_BYTES)
        .map_err(|error| read_error(file_kind, path, &pem::Error::Io(error)))?;
    // Each of the joined files may have had a byte order mark.
    let text = String::from_utf8_lossy(&utf8(&bytes)).replace('\u{feff}', "");
    Ok(text.replace("----------BEGIN", "-----\n-----BEGIN").into_bytes())
}

/// Reads all certificates from a PEM file. Fails if there are none, or if any cannot be parsed.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let text = read_pem("certificate", path)?;
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();
    let parsed = parsed.map_err(|error| read_error("certificate", path, &error))?;

    // The parser can silently skip a malformed certificate, so compare with the number of markers.
    let marker_count = String::from_utf8_lossy(&text).matches(BEGIN_MARKER).count();
    if marker_count > parsed.len() {
        let reason = format!(
            "{} has {marker_count} certificates, of which {} can be read: each must begin with \
             the line {BEGIN_MARKER} and end with the line -----END CERTIFICATE-----",
            path.display(),
            parsed.len()
        );
        return Err(Error::InvalidSetting { setting: "tls", reason });
    }
    if parsed.is_empty() {
        return Err(read_error("certificate", path, &pem::Error::NoItemsFound));
    }
    Ok(parsed)
}

const BEGIN_MARKER: &str = "-----BEGIN CERTIFICATE-----";

/// Reads the first private key from a PEM file.
pub fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    let text = read_pem("key", path)?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|error| read_error("key", path, &error))
}

/// Returns the error for a certificate and key that rustls rejects.
pub fn key_pair_error(certificate: &Path, key: &Path, error: &rustls::Error) -> Error {
    let (certificate, key) = (certificate.display(), key.display());
    let reason = match error {
        rustls::Error::InconsistentKeys(_) => format!(
            "the key {key} does not match the certificate {certificate}; use the key that the certificate was \
             issued for, and put that certificate before any others in its file"
        ),
        _ => format!(
            "the certificate {certificate} and the key {key} cannot be used: {error}; use an X.509 v3 \
             certificate with an unencrypted RSA, ECDSA or Ed25519 key"
        ),
    };
    Error::InvalidSetting { setting: "tls", reason }
}

fn read_error(file_kind: &str, path: &Path, error: &pem::Error) -> Error {
    let path = path.display();
    match error {
        pem::Error::Io(error) => Error::Io {
            attempt: format!("read the TLS {file_kind} {path}"),
            kind: error.kind(),
            reason: format!("{error}; give the path of a readable PEM file"),
        },
        pem::Error::NoItemsFound => Error::InvalidSetting {
            setting: "tls",
            reason: format!(
                "{path} has no {file_kind}: it must be a PEM file, with a line -----BEGIN {}-----",
                if file_kind == "key" { "PRIVATE KEY" } else { "CERTIFICATE" }
            ),
        },
        // Omit the parser's message, because it may quote a private key.
        _ => Error::InvalidSetting {
            setting: "tls",
            reason: format!(
                "{path} is not a valid PEM file; the {file_kind} must be in PEM format"
            ),
        },
    }
}
