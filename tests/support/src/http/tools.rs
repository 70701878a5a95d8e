//! Real clients and tools that tests call as commands.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// Runs curl and returns its exit status and output.
pub fn curl(arguments: &[&str]) -> Output {
    Command::new("curl")
        .args(["--silent", "--show-error", "--max-time", "30", "--noproxy", "*"])
        .args(arguments)
        .output()
        .unwrap()
}

/// Runs curl, asserts that it succeeded, and returns its output.
pub fn curl_text(arguments: &[&str]) -> String {
    let output = curl(arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Creates an empty directory for one test's files.
pub fn folder(name: &str) -> PathBuf {
    let folder = crate::folders::scratch();
    let folder = folder.join(format!("{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

/// Creates a self-signed certificate for 127.0.0.1 and its key, as PEM files. Returns the path of
/// the certificate, and then the path of the key.
pub fn certificate(folder: &Path, name: &str) -> (PathBuf, PathBuf) {
    let certificate = folder.join(format!("{name}.crt"));
    let key = folder.join(format!("{name}.key"));
    let config = folder.join("openssl.cnf");
    let text = "[req]\ndistinguished_name = dn\nx509_extensions = ext\nprompt = no\n[dn]\n\
                CN = tachometer test\n[ext]\nsubjectAltName = IP:127.0.0.1\n\
                basicConstraints = critical,CA:FALSE\n";
    std::fs::write(&config, text).unwrap();
    let output = Command::new("openssl")
        .args(["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"])
        .args(["-nodes", "-days", "2", "-config"])
        .arg(&config)
        .arg("-keyout")
        .arg(&key)
        .arg("-out")
        .arg(&certificate)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    (certificate, key)
}
