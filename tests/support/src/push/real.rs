//! Real server processes, which a test can stop and start again at the same address.

use crate::servers::{self, ServerProcess};
use std::net::SocketAddr;
use std::process::{Command, Stdio};

/// A running server, which is stopped on drop.
pub struct RealServer(ServerProcess);

impl RealServer {
    /// Starts a server on `address`. If `path` is not empty, waits until a GET request for `path`
    /// returns 200.
    pub fn start(program: &str, arguments: &[&str], address: SocketAddr, path: &str) -> RealServer {
        let mut command = Command::new(program);
        command.args(arguments).stdout(Stdio::null()).stderr(Stdio::null());
        let process = ServerProcess::start(&mut command, &[address], path);
        RealServer(process.unwrap_or_else(|| panic!("{program} does not start")))
    }
}

impl Drop for RealServer {
    /// Stops the server gracefully, so that it persists what it has received.
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Sends a GET request and returns the body of its successful response.
pub fn get(address: SocketAddr, path: &str) -> String {
    let (status, body) = servers::http_request(address, "GET", path, "", b"").unwrap();
    assert!(matches!(status, 200 | 204), "{path}: {status} {body}");
    body
}
