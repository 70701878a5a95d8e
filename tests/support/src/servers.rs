//! Starts real servers on free ports and sends them HTTP requests. Also provides a registry of
//! values that are hard to encode.

pub use crate::loopback::{WAIT_TIMEOUT, wait_for};

use crate::loopback::{free_addresses, wait, wait_until};
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};
use tachometer::{Buckets, Registry, Unit};

/// A process that is killed on drop.
pub struct ServerProcess(Child);

impl ServerProcess {
    /// Starts `command` and waits until all `addresses` accept connections. If `path` is not empty,
    /// also waits until a GET request for `path` at the first address returns 200. Returns `None`
    /// if the process exits instead.
    pub fn start(
        command: &mut Command,
        addresses: &[SocketAddr],
        path: &str,
    ) -> Option<ServerProcess> {
        let child = command.stdin(Stdio::null()).spawn();
        let mut process = ServerProcess(child.unwrap_or_else(|error| {
            panic!("cannot start {:?}: {error}; run .ci/install", command.get_program())
        }));
        let is_ready = || {
            addresses.iter().all(|address| TcpStream::connect(address).is_ok())
                && (path.is_empty()
                    || http_request(addresses[0], "GET", path, "", b"")
                        .is_ok_and(|(status, _)| status == 200))
        };
        wait(|| {
            if is_ready() {
                Ok(Some(()))
            } else if process.has_exited() {
                Ok(None)
            } else {
                Err(format!("{command:?} is not ready"))
            }
        })?;
        // Check again that the server is running. If it has exited, the connections above were
        // accepted by another process that took the address.
        (!process.has_exited()).then_some(process)
    }

    /// Sends SIGTERM, so that the process persists its data, and waits for it to exit.
    pub fn stop(&mut self) {
        if !self.has_exited() {
            crate::process::signal(&self.0, libc::SIGTERM);
        }
        wait_until("the server to exit", || self.has_exited());
    }

    fn has_exited(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A running server with a private directory. It is killed on drop.
pub struct Server {
    process: Option<ServerProcess>,
    /// The addresses that the server listens on.
    pub addresses: Vec<SocketAddr>,
    /// The first of `addresses`.
    pub address: SocketAddr,
    pub folder: PathBuf,
}

impl Server {
    /// Calls `command` with a private directory and `port_count` free addresses. Runs the command
    /// that it returns, and waits until all of the addresses accept connections.
    pub fn start(
        name: &str,
        port_count: usize,
        command: impl Fn(&Path, &[SocketAddr]) -> Command,
    ) -> Server {
        Server::start_with_ready_path(name, port_count, "", command)
    }

    /// Like [`Server::start`], but also waits until the first port responds to `path` with 200.
    pub fn start_with_ready_path(
        name: &str,
        port_count: usize,
        path: &str,
        command: impl Fn(&Path, &[SocketAddr]) -> Command,
    ) -> Server {
        static STARTED: AtomicU32 = AtomicU32::new(0);
        let number = STARTED.fetch_add(1, Ordering::Relaxed);
        let name = format!("{name}-{}-{number}", std::process::id());
        let folder = crate::folders::scratch().join(&name);
        // If another process takes a port first, the server exits, so retry with new ports.
        for _ in 0..5 {
            let _ = fs::remove_dir_all(&folder);
            fs::create_dir_all(&folder).unwrap();
            let addresses = free_addresses(port_count);
            let mut command = command(&folder, &addresses);
            let file = |name: &str| File::create(folder.join(name)).unwrap();
            command.stdout(file("output")).stderr(file("errors"));
            if let Some(process) = ServerProcess::start(&mut command, &addresses, path) {
                let address = addresses[0];
                return Server { process: Some(process), addresses, address, folder };
            }
        }
        let logs = ["output", "errors"].map(|name| fs::read_to_string(folder.join(name)).unwrap());
        panic!("{name} does not start:\n{}", logs.concat());
    }

    /// Returns the server's standard output so far.
    pub fn output(&self) -> String {
        fs::read_to_string(self.folder.join("output")).unwrap()
    }

    /// Sends a request and returns the status and body of the response.
    pub fn http_request(
        &self,
        method: &str,
        path: &str,
        headers: &str,
        body: &[u8],
    ) -> (u16, String) {
        http_request(self.address, method, path, headers, body).unwrap()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.process.take());
        let _ = fs::remove_dir_all(self.folder.join("data"));
        // If the test failed, keep the server's logs for inspection.
        if !std::thread::panicking() {
            let _ = fs::remove_dir_all(&self.folder);
        }
    }
}

/// Starts a real VictoriaMetrics server.
pub fn victoria_metrics() -> Server {
    Server::start("victoria-metrics", 1, |folder, addresses| {
        let mut command = Command::new("victoria-metrics");
        command
            .arg(format!("-httpListenAddr={}", addresses[0]))
            .arg(format!("-storageDataPath={}", folder.join("data").display()))
            .args(["-search.latencyOffset=0s", "-memory.allowedBytes=64MB"]);
        command
    })
}

/// Sends a request on a new connection, and returns the status and body of the response. Each line
/// of `headers` must end with `\r\n`.
pub fn http_request(
    address: SocketAddr,
    method: &str,
    path: &str,
    headers: &str,
    body: &[u8],
) -> io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    write!(
        stream,
        "{method} {path} HTTP/1.0\r\nHost: {address}\r\nContent-Length: {}\r\n{headers}\r\n",
        body.len()
    )?;
    stream.write_all(body)?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let parts = response.split_once("\r\n\r\n");
    let parts = parts.and_then(|(head, body)| Some((head.split(' ').nth(1)?.parse().ok()?, body)));
    let (status, body) =
        parts.ok_or_else(|| io::Error::other(format!("no response: {response}")))?;
    Ok((status, body.to_owned()))
}

/// Requests the path `target`, and returns the data of the first server-sent event. Panics if the
/// response is not a successful event stream.
pub fn first_event(address: SocketAddr, target: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    write!(stream, "GET {target} HTTP/1.1\r\nHost: {address}\r\n\r\n").unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    let status = lines.next().unwrap();
    assert!(status.contains(" 200 "), "{target}: {status}");
    lines.find_map(|line| line.strip_prefix("data: ").map(str::to_owned)).unwrap()
}

/// Percent-encodes a query parameter.
pub fn percent_encoded(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

/// Returns the Unix time, in whole seconds.
pub fn unix_time() -> Duration {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    Duration::from_secs(now.as_secs())
}

/// Distinct label values that cover every character that some format must escape.
pub const EDGE_CASE_LABEL_VALUES: [&str; 14] = [
    "plain",
    "/api/v1/a b",
    "a,b=c d",
    "ends in \\",
    "back\\slash, \\, \\ \\= and \"quotes\"",
    "a\nline",
    "a\\nline",
    "ünïcödé ☃",
    "~tilde;semi%25:colon|pipe#hash@at",
    "{brace=\"x\"}",
    "'quote'\ttab",
    "  blanks  ",
    "..",
    "a%20b",
];

/// Returns a registry with a series for each of [`EDGE_CASE_LABEL_VALUES`], and values at the
/// limits of their types.
pub fn edge_case_registry() -> Registry {
    let registry = Registry::new();
    for (index, value) in EDGE_CASE_LABEL_VALUES.iter().enumerate() {
        let metric = registry.metric("odd_total", "Odd labels.").label("odd", *value);
        metric.counter().unwrap().add(index as u64 + 1);
    }
    // An empty label is equivalent to a missing label, so these form one series with the value 201.
    registry.metric("odd_total", "Odd labels.").label("odd", "").counter().unwrap().add(100);
    registry.metric("odd_total", "Odd labels.").counter().unwrap().add(101);
    registry
        .metric("reserved_total", "Odd names.")
        .label("time", "t")
        .label("name", "n")
        .label("value", "v")
        .counter()
        .unwrap()
        .add(7);
    registry.counter("large_total", "At the end of i64.").unwrap().add(i64::MAX as u64);
    registry.counter("huge_total", "Beyond i64.").unwrap().add(u64::MAX);
    registry.up_down_counter("low", "The lowest.").unwrap().add(i64::MIN);
    registry.up_down_counter("negative", "Below zero.").unwrap().add(-17);
    let metric = registry.metric("spent_seconds_total", "Time.").unit(Unit::Nanoseconds);
    metric.counter().unwrap().add(2_500_000_001_u64);
    let gauges = [
        ("ratio", 0.625),
        ("tiny", 5e-324),
        ("vast", 1.5e300),
        ("minus", -1.25),
        ("third", 1.0 / 3.0),
        ("nan", f64::NAN),
        ("infinite", f64::INFINITY),
        ("minus_infinite", f64::NEG_INFINITY),
    ];
    for (name, value) in gauges {
        registry.gauge(name, "A gauge.").unwrap().set(value);
    }
    let metric =
        registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds).label("peer", "n 1");
    let wait = metric.histogram().unwrap();
    for i in 1..=10_000u64 {
        wait.record(i * i * 37);
    }
    let size = registry.metric("size", "Sizes.").buckets(Buckets::Fixed(&[1.0, 10.0, 1e6]));
    let size = size.histogram().unwrap();
    for value in [0, 1, 5, 10, 11, 1 << 40, u64::MAX] {
        size.record(value);
    }
    registry.histogram("empty", "Nothing.").unwrap();
    registry
}
