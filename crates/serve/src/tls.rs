//! The listener's certificate and key, and connections that they encrypt. Feature `tls`.

mod session;

use super::line::{Encryption, Line, Wire};
use mio::event::Source;
use rustls::{ServerConfig, ServerConnection};
use session::Session;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_net::reload::Reloading;
use tachometer_net::tls::{certificates, key, provider, unusable};

/// Reads a certificate chain and its key. New connections use the files' current contents.
pub(super) fn encryption(certificate: &Path, secret: &Path) -> Result<Encryption, Error> {
    let (certificate, secret) = (certificate.to_owned(), secret.to_owned());
    let paths = vec![certificate.clone(), secret.clone()];
    let config = Reloading::new(paths, move || config(&certificate, &secret).map(Arc::new))?;
    Ok(Box::new(move |line| {
        let session = ServerConnection::new(config.get()).map_err(io::Error::other)?;
        Ok(Box::new(Encrypted { line, session: Session::new(session) }))
    }))
}

fn config(certificate: &Path, secret: &Path) -> Result<ServerConfig, Error> {
    let (chain, key) = (certificates(certificate)?, key(secret)?);
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .and_then(|b| b.with_no_client_auth().with_single_cert(chain, key));
    let mut config = config.map_err(|error| unusable(certificate, secret, &error))?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

struct Encrypted {
    line: Line,
    session: Session,
}

impl Read for Encrypted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.session.read(&mut self.line, buffer)
    }
}

impl Write for Encrypted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.session.write(&mut self.line, bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.session.flush(&mut self.line)
    }
}

impl Wire for Encrypted {
    fn socket(&mut self) -> &mut dyn Source {
        self.line.socket()
    }

    fn end(&mut self) {
        self.session.end(&mut self.line);
        self.line.end();
    }
}
