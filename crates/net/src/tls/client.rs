//! The client side of TLS: verifies servers, presents a client certificate, and explains errors.

use super::{key_pair_error, provider, read_certificates, read_key};
use crate::client::{Failure, FailureKind, Protocol, Socket};
use crate::reload::Reloading;
use crate::settings::Settings;
use crate::url::Authority;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, ClientConnection, DigitallySignedStruct,
    RootCertStore, SignatureScheme, StreamOwned,
};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tachometer_engine::Error;

/// The TLS settings for one server. They include a session cache, so that sessions can be resumed.
#[derive(Debug)]
pub struct TlsClient {
    config: Reloading<Arc<ClientConfig>>,
    server: ServerName<'static>,
}

impl TlsClient {
    pub(crate) fn new(
        server: &Authority,
        settings: &Settings,
        protocol: Protocol,
    ) -> Result<Self, Error> {
        let server = ServerName::try_from(server.host.clone()).map_err(|_| {
            let reason = format!("{:?} is not a valid name for a certificate", server.host);
            Error::InvalidSetting { setting: "url", reason }
        })?;
        let ca = settings.ca_file.clone();
        let identity = settings.identity.clone();
        let identity_paths = identity.iter().flat_map(|(certificate, key)| [certificate, key]);
        let paths = ca.iter().chain(identity_paths).cloned().collect();
        let load = move || build_config(ca.as_deref(), identity.as_ref(), protocol).map(Arc::new);
        Ok(TlsClient { config: Reloading::new(paths, load)?, server })
    }

    /// Returns the current configuration and the server's name.
    pub fn config_and_server_name(&self) -> (Arc<ClientConfig>, ServerName<'static>) {
        (self.config.get(), self.server.clone())
    }

    pub(crate) fn handshake(
        &self,
        mut socket: Socket,
    ) -> Result<StreamOwned<ClientConnection, Socket>, Failure> {
        let (config, server) = self.config_and_server_name();
        let mut session = ClientConnection::new(config, server)
            .map_err(|error| Failure::new(FailureKind::Tls, describe_error(&error)))?;
        while session.is_handshaking() {
            session.complete_io(&mut socket).map_err(|error| Self::handshake_failure(&error))?;
        }
        Ok(StreamOwned::new(session, socket))
    }

    /// Classifies an error during the handshake.
    pub fn handshake_failure(error: &io::Error) -> Failure {
        match Failure::from_io(error, "during the TLS handshake") {
            Failure { kind: FailureKind::Closed, message } => {
                Failure::new(FailureKind::Tls, format!("{message}; {NOT_TLS_ADVICE}"))
            }
            failure => failure,
        }
    }
}

/// Builds a configuration from PEM files. `ca` has the trusted authorities, which replace the
/// system's. `identity` has the paths of the client certificate and its key.
fn build_config(
    ca: Option<&Path>,
    identity: Option<&(PathBuf, PathBuf)>,
    protocol: Protocol,
) -> Result<ClientConfig, Error> {
    let invalid = |error: &dyn std::error::Error| Error::InvalidSetting {
        setting: "tls",
        reason: error.to_string(),
    };
    let ca_certificates = ca.map(read_certificates).transpose()?.unwrap_or_default();
    let roots = ca.map_or_else(system_roots, |path| ca_file_roots(&ca_certificates, path))?;
    let webpki = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build();
    let verifier = Verifier { webpki: webpki.map_err(|error| invalid(&error))?, ca_certificates };

    let builder = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| invalid(&error))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity {
        None => builder.with_no_client_auth(),
        Some((certificate, key_path)) => builder
            .with_client_auth_cert(read_certificates(certificate)?, read_key(key_path)?)
            .map_err(|error| key_pair_error(certificate, key_path, &error))?,
    };
    let alpn_name = if protocol == Protocol::Http2 { "h2" } else { "http/1.1" };
    config.alpn_protocols = vec![alpn_name.into()];
    Ok(config)
}

fn system_roots() -> Result<RootCertStore, Error> {
    let native = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    // Skip certificates that cannot be parsed, because some systems include very old ones.
    roots.add_parsable_certificates(native.certs);
    if roots.is_empty() {
        let reason = native.errors.first().map_or(String::new(), |error| format!(" ({error})"));
        let reason = format!(
            "this system has no certificate authorities{reason}; install them (on Debian, the package \
             ca-certificates), or set `ca_file`"
        );
        return Err(Error::InvalidSetting { setting: "ca_file", reason });
    }
    Ok(roots)
}

/// Returns a store that trusts `ca_certificates`, which were read from `path`.
fn ca_file_roots(
    ca_certificates: &[CertificateDer<'static>],
    path: &Path,
) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in ca_certificates {
        roots.add(certificate.clone()).map_err(|error| Error::InvalidSetting {
            setting: "ca_file",
            reason: format!("{} has a certificate that cannot be used: {error}", path.display()),
        })?;
    }
    Ok(roots)
}

/// Verifies a server's certificate as rustls does, with one exception. rustls rejects a server
/// certificate that is marked as an authority, like the self-signed ones that `openssl req -x509`
/// creates. This verifier accepts such a certificate if it is listed in `ca_file`.
#[derive(Debug)]
struct Verifier {
    webpki: Arc<WebPkiServerVerifier>,
    /// The certificates in `ca_file`.
    ca_certificates: Vec<CertificateDer<'static>>,
}

/// Returns `true` if a server's certificate was rejected because it is marked as an authority.
/// rustls has no variant for this error of webpki, so it is recognized by its `Debug` output.
fn is_ca_used_as_end_entity(error: &rustls::Error) -> bool {
    matches!(error, rustls::Error::InvalidCertificate(CertificateError::Other(other))
        if format!("{other:?}").contains("CaUsedAsEndEntity"))
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match self.webpki.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // When webpki returns this error, it has checked the validity period but not yet the
            // server's name, so check the name here.
            Err(error)
                if is_ca_used_as_end_entity(&error)
                    && self.ca_certificates.contains(certificate) =>
            {
                verify_server_name(&certificate.try_into()?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

const NOT_TLS_ADVICE: &str = "check that the server uses TLS on this port, or use http://";

/// Describes a TLS error and what to do about it.
pub fn describe_error(error: &rustls::Error) -> String {
    use AlertDescription as Alert;
    use CertificateError as Certificate;
    use rustls::Error::{self as Tls, AlertReceived, InvalidCertificate};
    let advice = match error {
        _ if is_ca_used_as_end_entity(error) => {
            "to trust this self-signed certificate, add it to `ca_file`"
        }
        InvalidCertificate(Certificate::UnknownIssuer | Certificate::BadSignature) => {
            "no trusted authority signed the certificate; set `ca_file` to the certificate of its issuer"
        }
        InvalidCertificate(Certificate::Expired | Certificate::ExpiredContext { .. }) => {
            "the server needs a new certificate"
        }
        InvalidCertificate(Certificate::NotValidYet | Certificate::NotValidYetContext { .. }) => {
            "check the clocks of both machines"
        }
        InvalidCertificate(
            Certificate::NotValidForName | Certificate::NotValidForNameContext { .. },
        ) => "use a name in the URL that the certificate lists as a subject alternative name",
        InvalidCertificate(_) => "the server needs a different certificate",
        Tls::InvalidMessage(_) | Tls::InappropriateMessage { .. } => NOT_TLS_ADVICE,
        AlertReceived(Alert::CertificateRequired) => {
            "the server requires a client certificate; set `client_certificate`"
        }
        AlertReceived(
            Alert::UnknownCA
            | Alert::BadCertificate
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::AccessDenied,
        ) => {
            "the server rejected the client certificate or requires one; check `client_certificate`"
        }
        AlertReceived(Alert::NoApplicationProtocol) => {
            "the server does not offer this protocol on this port"
        }
        Tls::PeerIncompatible(_)
        | AlertReceived(Alert::HandshakeFailure | Alert::ProtocolVersion) => {
            "the server must support TLS 1.2 or 1.3 with a secure cipher"
        }
        AlertReceived(_) => "the server ended the TLS session",
        _ => "the server violated the TLS protocol",
    };
    // Shorten and escape the error, because it can quote names from the server's certificate.
    let error: String = error.to_string().chars().take(300).collect();
    format!("{}; {advice}", error.escape_debug())
}
