//! The listener's TLS configuration. Requires the `tls` feature.

mod session;

use super::transport::Encryption;
use rustls::{ServerConfig, ServerConnection};
use session::Session;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_net::reload::Reloading;
use tachometer_net::tls::{certificates, key, provider, unusable};

/// Reads a certificate chain and its key. New connections use the files' current contents.
pub(super) fn encryption(certificate: &Path, key_path: &Path) -> Result<Encryption, Error> {
    let (certificate, key_path) = (certificate.to_owned(), key_path.to_owned());
    let paths = vec![certificate.clone(), key_path.clone()];
    let config = Reloading::new(paths, move || config(&certificate, &key_path).map(Arc::new))?;
    Ok(Box::new(move |stream| {
        let session = ServerConnection::new(config.get()).map_err(io::Error::other)?;
        Ok(Box::new(Session::new(stream, session)))
    }))
}

fn config(certificate: &Path, key_path: &Path) -> Result<ServerConfig, Error> {
    let (chain, key) = (certificates(certificate)?, key(key_path)?);
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .and_then(|b| b.with_no_client_auth().with_single_cert(chain, key));
    let mut config = config.map_err(|error| unusable(certificate, key_path, &error))?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}
