//! A private certificate authority made with `openssl`, and TLS server configurations.

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

/// The start and end of a validity period, in the format of `openssl ca`.
pub const CURRENTLY_VALID: [&str; 2] = ["20200101000000Z", "20900101000000Z"];
/// A validity period that has expired.
pub const EXPIRED: [&str; 2] = ["20200101000000Z", "20200102000000Z"];

/// A certificate authority, whose files are in `folder` and start with `name`.
pub struct Authority {
    folder: PathBuf,
    name: String,
    pub certificate: PathBuf,
}

/// A certificate and its key.
#[derive(Clone, Debug)]
pub struct Identity {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

impl Authority {
    pub fn new(folder: &Path, name: &str) -> Authority {
        let file = |suffix: &str| folder.join(format!("{name}{suffix}"));
        let config = format!(
            "[req]\ndistinguished_name = dn\nx509_extensions = ext\nprompt = no\n[dn]\n\
             CN = {name}\n[ext]\nbasicConstraints = critical,CA:TRUE\n[ca]\ndefault_ca = d\n[d]\n\
             database = {0}.index\nserial = {0}.serial\nnew_certs_dir = {1}\ndefault_md = sha256\n\
             policy = p\nunique_subject = no\n[p]\ncommonName = supplied\n",
            file("").display(),
            folder.display()
        );
        std::fs::write(file(".cnf"), config).unwrap();
        std::fs::write(file(".index"), "").unwrap();
        std::fs::write(file(".serial"), "01").unwrap();
        let (certificate, key) = (file(".crt"), file(".key"));
        let new_key_args =
            ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"];
        let output_args =
            ["-nodes", "-days", "2", "-keyout", path_text(&key), "-out", path_text(&certificate)];
        openssl(
            &[&new_key_args[..], &output_args, &["-config", path_text(&file(".cnf"))]].concat(),
        );
        Authority { folder: folder.to_owned(), name: name.to_owned(), certificate }
    }

    /// Issues a certificate for `subject`, such as `IP:127.0.0.1` or `DNS:localhost`. `name` names
    /// its files, and `validity` is a validity period such as [`CURRENTLY_VALID`].
    pub fn issue(&self, name: &str, subject: &str, validity: [&str; 2]) -> Identity {
        let ca_file = |suffix: &str| self.folder.join(format!("{}{suffix}", self.name));
        let file = |suffix: &str| self.folder.join(format!("{name}{suffix}"));
        let (certificate, key, request) = (file(".crt"), file(".key"), file(".csr"));
        let new_key_args =
            ["req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
        let output_args =
            ["-subj", "/CN=test", "-keyout", path_text(&key), "-out", path_text(&request)];
        openssl(&[&new_key_args[..], &output_args].concat());
        let extensions = format!("subjectAltName = {subject}\nbasicConstraints = CA:FALSE\n");
        std::fs::write(file(".ext"), extensions).unwrap();
        let (config, extensions) = (ca_file(".cnf"), file(".ext"));
        let (ca_certificate, ca_key) = (ca_file(".crt"), ca_file(".key"));
        let signer_args = [
            "-config",
            path_text(&config),
            "-cert",
            path_text(&ca_certificate),
            "-keyfile",
            path_text(&ca_key),
        ];
        let file_args = ["-in", path_text(&request), "-out", path_text(&certificate), "-notext"];
        let validity_args = [
            "-startdate",
            validity[0],
            "-enddate",
            validity[1],
            "-extfile",
            path_text(&extensions),
        ];
        openssl(&[&["ca", "-batch"][..], &signer_args, &file_args, &validity_args].concat());
        Identity { certificate, key }
    }
}

fn path_text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn openssl(arguments: &[&str]) {
    let output = Command::new("openssl").args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Builds a server configuration that offers the given ALPN protocols and TLS versions.
pub fn server_config(
    identity: &Identity,
    protocols: &[&[u8]],
    versions: &[&'static rustls::SupportedProtocolVersion],
) -> Arc<ServerConfig> {
    let chain = CertificateDer::pem_file_iter(&identity.certificate).unwrap();
    let chain = chain.collect::<Result<_, _>>().unwrap();
    let key = PrivateKeyDer::from_pem_file(&identity.key).unwrap();
    #[allow(deprecated, reason = "from rustls 0.23.48 on; the library uses this provider too")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ServerConfig::builder_with_provider(provider);
    let builder = builder.with_protocol_versions(versions).unwrap();
    let mut config = builder.with_no_client_auth().with_single_cert(chain, key).unwrap();
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Arc::new(config)
}
