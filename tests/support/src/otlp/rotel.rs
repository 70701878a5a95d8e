//! Runs `rotel`, an OTLP collector from PyPI, on loopback. Tests read its debug log to see what it
//! has decoded.

use crate::loopback::wait;
use crate::servers::Server;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

/// Returns the path of the collector's executable.
pub fn program() -> PathBuf {
    crate::folders::tool("python/rotel/rotel-agent")
}

/// A running collector, which is killed on drop.
pub struct Rotel {
    server: Server,
    pub http: SocketAddr,
    pub grpc: SocketAddr,
}

impl Rotel {
    pub fn start() -> Rotel {
        let server = Server::start("rotel", 2, |folder, ports| {
            let path_of = |name: &str| folder.join(name).display().to_string();
            let mut command = Command::new(program());
            command
                .args(["start", "--exporter", "blackhole", "--debug-log", "metrics"])
                .args(["--debug-log-verbosity", "detailed"])
                .args(["--otlp-http-endpoint", &ports[0].to_string()])
                .args(["--otlp-grpc-endpoint", &ports[1].to_string()])
                .args(["--pid-file", &path_of("pid"), "--log-file", &path_of("log")]);
            command
        });
        let (http, grpc) = (server.addresses[0], server.addresses[1]);
        Rotel { server, http, grpc }
    }

    /// Waits until `is_complete` returns `true` for the collector's output, and returns that
    /// output.
    pub fn wait_for_output(&self, is_complete: impl Fn(&str) -> bool) -> String {
        wait(|| match self.server.output() {
            text if is_complete(&text) => Ok(text),
            text => Err(format!("rotel printed only\n{text}")),
        })
    }
}
