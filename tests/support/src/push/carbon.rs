//! Runs Carbon, Graphite's storage daemon, in a private directory.

use crate::loopback::free_addresses;
use crate::push::real::RealServer;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A Carbon installation that can be started repeatedly. Its files are deleted on drop.
pub struct Carbon {
    folder: PathBuf,
    /// The address at which Carbon receives Graphite's plain text protocol.
    pub address: SocketAddr,
}

impl Carbon {
    /// Creates an installation that stores one value per second.
    pub fn new(name: &str) -> Carbon {
        Carbon::with_schemas(name, "[all]\npattern = .*\nretentions = 1s:6h\n")
    }

    /// Creates an installation with the default retention of one value per minute.
    pub fn with_default_retention(name: &str) -> Carbon {
        Carbon::with_schemas(name, &packaged_config("storage-schemas.conf"))
    }

    /// Creates an installation whose `storage-schemas.conf` contains `schemas`.
    fn with_schemas(name: &str, schemas: &str) -> Carbon {
        let folder = crate::http::tools::folder(name);
        std::fs::create_dir_all(folder.join("whisper")).unwrap();
        let addresses = free_addresses(3);
        let root = folder.display();
        let mut overrides = format!(
            "STORAGE_DIR = {root}\nLOCAL_DATA_DIR = {root}/whisper\nCONF_DIR = {root}\n\
             LOG_DIR = {root}\nPID_DIR = {root}\nUSER =\n"
        );
        for (receiver, address) in
            ["LINE_RECEIVER", "PICKLE_RECEIVER", "CACHE_QUERY"].iter().zip(&addresses)
        {
            let (ip, port) = (address.ip(), address.port());
            overrides += &format!("{receiver}_INTERFACE = {ip}\n{receiver}_PORT = {port}\n");
        }
        // Otherwise Carbon would register each tagged series with a Graphite-web on port 80.
        overrides += "ENABLE_TAGS = False\n";
        let keys: Vec<&str> = overrides.lines().filter_map(|line| line.split(' ').next()).collect();
        let config = packaged_config("carbon.conf");
        let (_, config) = config.split_once("[cache]\n").unwrap();
        let config = config.lines().take_while(|line| !line.starts_with('['));
        // Keep the packaged defaults for all other keys.
        let defaults =
            config.filter(|line| !keys.contains(&line.split([' ', '=']).next().unwrap()));
        let defaults: Vec<&str> = defaults.collect();
        let config = format!("[cache]\n{overrides}{}\n", defaults.join("\n"));
        std::fs::write(folder.join("carbon.conf"), config).unwrap();
        std::fs::write(folder.join("storage-schemas.conf"), schemas).unwrap();
        Carbon { folder, address: addresses[0] }
    }

    pub fn start(&self) -> RealServer {
        let _ = std::fs::remove_file(self.folder.join("carbon-cache-a.pid"));
        let config = format!("--config={}", self.folder.join("carbon.conf").display());
        RealServer::start("carbon-cache", &[&config, "--nodaemon", "start"], self.address, "")
    }

    /// Returns the values and Unix times, in seconds, that Carbon has written to `file` since
    /// `from`.
    pub fn stored(&self, file: impl AsRef<Path>, from: u64) -> Vec<(f64, u64)> {
        let file = self.folder.join("whisper").join(file);
        let mut fetch = Command::new("whisper-fetch");
        let output = fetch.arg(format!("--from={from}")).arg(file).output().unwrap();
        let stdout = String::from_utf8(output.stdout).unwrap();
        let sample = |line: &str| {
            let (time, value) = line.split_once('\t')?;
            // Empty slots are printed as `None`, and are skipped here.
            Some((value.trim().parse().ok()?, time.parse().ok()?))
        };
        stdout.lines().filter_map(sample).collect()
    }
}

/// Returns the file in which Carbon stores a tagged series such as `name;tag=value`. The path is
/// derived from the SHA-256 hash of that text.
pub fn tagged_series_file(series: &str) -> PathBuf {
    let mut process = Command::new("sha256sum");
    process.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut process = process.spawn().unwrap();
    process.stdin.take().unwrap().write_all(series.as_bytes()).unwrap();
    let hash = String::from_utf8(process.wait_with_output().unwrap().stdout).unwrap();
    let hash = &hash[..64];
    format!("_tagged/{}/{}/{hash}.wsp", &hash[..3], &hash[3..6]).into()
}

/// Reads a configuration file from Debian's package.
fn packaged_config(name: &str) -> String {
    std::fs::read_to_string(Path::new("/etc/carbon").join(name)).unwrap()
}

impl Drop for Carbon {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let _ = std::fs::remove_dir_all(&self.folder);
        }
    }
}
