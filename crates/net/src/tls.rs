//! Certificates and keys from PEM files, and a TLS session over a socket that does not block. Feature `tls`.
//!
//! rustls with ring, whose build needs a C compiler and nothing else. The listener (`serve::tls`) and the pusher (`push::tls`)
//! use the sessions; the HTTP client (`client`) has those of `ureq`, with the certificates from here.

use rustls::Connection;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_input::{read_file, text::utf8};
use tachometer_limits::MAX_PEM_BYTES;

/// Bytes that a session holds for a peer that does not read.
const BUFFERED: usize = 64 << 10;

pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// A PEM file, with each beginning on a line of its own: `cat` joins files whose last line has no end.
fn read(what: &str, path: &Path) -> Result<Vec<u8>, Error> {
    let bytes = read_file(path, MAX_PEM_BYTES)
        .map_err(|error| unreadable(what, path, &pem::Error::Io(error)))?;
    // Each of the joined files may have had a byte order mark.
    let text = String::from_utf8_lossy(&utf8(&bytes)).replace('\u{feff}', "");
    Ok(text.replace("----------BEGIN", "-----\n-----BEGIN").into_bytes())
}

/// All certificates of a PEM file; at least one, and none passed over.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let text = read("certificate", path)?;
    let all: Result<Vec<CertificateDer<'static>>, _> =
        CertificateDer::pem_slice_iter(&text).collect();
    let all = all.map_err(|error| unreadable("certificate", path, &error))?;
    let begun = String::from_utf8_lossy(&text).matches(BEGIN).count();
    if begun > all.len() {
        let reason = format!(
            "{} has {begun} certificates, of which {} can be read: each needs a line {BEGIN} and one -----END CERTIFICATE-----",
            path.display(),
            all.len()
        );
        return Err(Error::InvalidSetting { setting: "tls", reason });
    }
    match all.is_empty() {
        true => Err(unreadable("certificate", path, &pem::Error::NoItemsFound)),
        false => Ok(all),
    }
}

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";

/// The certificate authorities that this system trusts; at least one.
pub fn certificates_of_system() -> Result<Vec<CertificateDer<'static>>, Error> {
    let found = rustls_native_certs::load_native_certs();
    if found.certs.is_empty() {
        let why = found.errors.first().map_or(String::new(), |error| format!(" ({error})"));
        let reason = format!(
            "this system has no certificate authorities{why}; install them (Debian's package \
             ca-certificates), or name a PEM file with `ca_file`"
        );
        return Err(Error::InvalidSetting { setting: "ca_file", reason });
    }
    Ok(found.certs)
}

/// The certificates `found` in the file `path` as trusted authorities. One that cannot be used is an error.
pub fn roots_of(found: &[CertificateDer<'static>], path: &Path) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in found {
        roots.add(certificate.clone()).map_err(|error| Error::InvalidSetting {
            setting: "ca_file",
            reason: format!("{} has a certificate that cannot be used: {error}", path.display()),
        })?;
    }
    Ok(roots)
}

/// `ureq`'s settings for trusting the authorities of the PEM file `ca`, or those of the system.
#[cfg(feature = "client")]
pub fn of_client(ca: Option<&Path>) -> Result<ureq::tls::TlsConfig, Error> {
    use ureq::tls::{Certificate, RootCerts, TlsConfig, TlsProvider};
    let trusted = match ca {
        Some(path) => {
            let found = certificates(path)?;
            // `ureq` ignores those that it cannot use, and would trust nothing without saying why.
            roots_of(&found, path)?;
            found
        }
        None => certificates_of_system()?,
    };
    let trusted = trusted.iter().map(|found| Certificate::from_der(found).to_owned());
    Ok(TlsConfig::builder()
        .provider(TlsProvider::Rustls)
        .unversioned_rustls_crypto_provider(provider())
        .root_certs(RootCerts::Specific(Arc::new(trusted.collect())))
        .build())
}

/// The first private key of a PEM file.
pub fn key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    let text = read("key", path)?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|error| unreadable("key", path, &error))
}

/// The error for a certificate and a key that rustls does not take together.
pub fn unusable(certificate: &Path, key: &Path, error: &rustls::Error) -> Error {
    Error::InvalidSetting {
        setting: "tls",
        reason: format!(
            "certificate {} and key {} cannot be used: {error}; they must belong together",
            certificate.display(),
            key.display()
        ),
    }
}

fn unreadable(what: &str, path: &Path, error: &pem::Error) -> Error {
    let path = path.display();
    match error {
        pem::Error::Io(error) => Error::Io {
            attempt: format!("read the TLS {what} {path}"),
            kind: error.kind(),
            reason: format!("{error}; give the path of a PEM file that this user may read"),
        },
        pem::Error::NoItemsFound => Error::InvalidSetting {
            setting: "tls",
            reason: format!(
                "{path} has no {what}: it must be a PEM file, with a line -----BEGIN {}-----",
                if what == "key" { "PRIVATE KEY" } else { "CERTIFICATE" }
            ),
        },
        // Without the parser's words, which may quote the file: it may be a key.
        _ => Error::InvalidSetting {
            setting: "tls",
            reason: format!(
                "{path} is not a PEM file that can be read, though a {what} must be one"
            ),
        },
    }
}

/// The session of one connection. It returns `WouldBlock` only after the socket did, so an event will come.
#[derive(Debug)]
pub struct Session(Box<Connection>);

impl Session {
    pub fn new(connection: impl Into<Connection>) -> Session {
        let mut connection = connection.into();
        connection.set_buffer_limit(Some(BUFFERED));
        Session(Box::new(connection))
    }

    /// Goes on with the handshake, which comes before reading and writing.
    pub fn handshake(&mut self, wire: &mut (impl Read + Write)) -> io::Result<()> {
        loop {
            self.flush(wire)?;
            if !self.0.is_handshaking() {
                return Ok(());
            }
            if self.0.read_tls(wire)? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            self.process(wire)?;
        }
    }

    /// The protocol agreed on by ALPN.
    pub fn protocol(&self) -> Option<&[u8]> {
        self.0.alpn_protocol()
    }

    pub fn read(&mut self, wire: &mut (impl Read + Write), buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            // The next write reports what cannot be sent.
            let _ = self.flush(wire);
            match self.0.reader().read(buffer) {
                // Closed without `close_notify`.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return self.ended(wire),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            if self.0.read_tls(wire)? == 0 {
                return self.ended(wire);
            }
            self.process(wire)?;
        }
    }

    /// The end of the stream, unless the session broke before.
    fn ended(&mut self, wire: &mut (impl Read + Write)) -> io::Result<usize> {
        self.process(wire).map(|()| 0)
    }

    /// Takes as many bytes as it has room for.
    pub fn write(&mut self, wire: &mut (impl Read + Write), bytes: &[u8]) -> io::Result<usize> {
        // What is buffered goes first.
        self.flush(wire)?;
        let taken = self.0.writer().write(bytes)?;
        match self.flush(wire) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    /// Sends all that is buffered.
    pub fn flush(&mut self, wire: &mut (impl Read + Write)) -> io::Result<()> {
        while self.0.wants_write() {
            match self.0.write_tls(wire) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Err(error),
                Err(error) => return Err(self.why(wire, error)),
            }
        }
        Ok(())
    }

    /// The alert that the peer sent before it closed, as it does when it refuses a certificate; else `otherwise`.
    fn why(&mut self, wire: &mut impl Read, otherwise: io::Error) -> io::Error {
        while matches!(self.0.read_tls(wire), Ok(1..)) {
            if let Err(error) = self.0.process_new_packets() {
                return io::Error::new(ErrorKind::InvalidData, error);
            }
        }
        otherwise
    }

    /// Sends `close_notify`.
    pub fn end(&mut self, wire: &mut (impl Read + Write)) {
        self.0.send_close_notify();
        // If it cannot be sent, the peer finds the connection closed.
        let _ = self.flush(wire);
    }

    fn process(&mut self, wire: &mut (impl Read + Write)) -> io::Result<()> {
        let Err(error) = self.0.process_new_packets() else { return Ok(()) };
        // Sends the alert that says what was wrong.
        let _ = self.flush(wire);
        Err(io::Error::new(ErrorKind::InvalidData, error))
    }
}
