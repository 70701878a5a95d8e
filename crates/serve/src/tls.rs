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
use tachometer_net::tls::{key_pair_error, provider, read_certificates, read_key};

/// Returns a function that wraps connections in TLS, with the certificate chain and key in the
/// given files. The files are reloaded when they change, and new connections use the new contents.
pub(super) fn encryption(certificate: &Path, key_path: &Path) -> Result<Encryption, Error> {
    let (certificate, key_path) = (certificate.to_owned(), key_path.to_owned());
    let paths = vec![certificate.clone(), key_path.clone()];
    let config = Reloading::new(paths, move || config(&certificate, &key_path).map(Arc::new))?;
    Ok(Box::new(move |stream| {
        let session = ServerConnection::new(config.get()).map_err(io::Error::other)?;
        Ok(Box::new(Session::new(stream, session)))
    }))
}

/// Reads the certificate chain and its key, and builds a server configuration from them.
fn config(certificate: &Path, key_path: &Path) -> Result<ServerConfig, Error> {
    let chain = read_certificates(certificate)?;
    let key = read_key(key_path)?;
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key));
    let mut config = config.map_err(|error| key_pair_error(certificate, key_path, &error))?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}
