//! The listener's certificate and key, and connections that they encrypt. Feature `tls`.

mod session;

use super::line::Encryption;
use rustls::{ServerConfig, ServerConnection};
use session::Session;
use std::io;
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
        Ok(Box::new(Session::new(line, session)))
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
