//! The service's clients, which know whether it works.

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

/// A write fails if no node has accepted it after this long.
const GIVE_UP: Duration = Duration::from_secs(3);

/// The start and the duration of a write in milliseconds, and the node that accepted it, if one did.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Request(u32, u32, Option<usize>);

impl Request {
    pub fn new(start: f64, end: f64, node: Option<usize>) -> Self {
        Self((1e3 * start).round() as u32, (1e3 * (end - start)).ceil() as u32, node)
    }

    pub fn start(self) -> f64 {
        f64::from(self.0) / 1e3
    }

    pub fn duration(self) -> f64 {
        f64::from(self.1) / 1e3
    }

    pub fn end(self) -> f64 {
        self.start() + self.duration()
    }

    pub fn node(self) -> Option<usize> {
        self.2
    }
}

pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub fn open(address: SocketAddr) -> anyhow::Result<Self> {
        // Longer than the node's own timeout, so this ends only calls to a paused node.
        let timeout = GIVE_UP + Duration::from_millis(500);
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        Ok(Self(BufReader::new(stream)))
    }

    pub fn call(&mut self, request: &Value) -> anyhow::Result<Value> {
        self.0.get_mut().write_all(format!("{request}\n").as_bytes())?;
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        match serde_json::from_str::<Result<Value, String>>(&line).context("no response")? {
            Ok(value) => Ok(value),
            Err(reason) => bail!("{request}: {reason}"),
        }
    }
}

/// Sends writes at a fixed rate, however slow the service is, until it is dropped.
pub struct Flood(TcpStream);

impl Flood {
    pub fn start(address: SocketAddr, per_second: u32) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        let (mut requests, mut responses) = (stream.try_clone()?, stream.try_clone()?);
        thread::spawn(move || io::copy(&mut responses, &mut io::sink()));
        thread::spawn(move || {
            let request = format!("{}\n", json!({ "put": { "key": "flood", "value": "" } }));
            let mut next = Instant::now();
            while requests.write_all(request.as_bytes()).is_ok() {
                next += Duration::from_secs(1) / per_second;
                sleep(next.saturating_duration_since(Instant::now()));
            }
        });
        Ok(Self(stream))
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        // This ends both threads. It fails only if the connection has already ended.
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

/// Writes to one node for as long as that works, and then tries the others in turn.
pub struct Client {
    nodes: Vec<SocketAddr>,
    current: usize,
    connection: Option<Connection>,
    writes: u64,
}

impl Client {
    pub fn new(nodes: Vec<SocketAddr>) -> Self {
        Self { nodes, current: 0, connection: None, writes: 0 }
    }

    /// Returns the node that accepted the write, if one did.
    pub fn write(&mut self) -> Option<usize> {
        self.writes += 1;
        let (key, value) = (format!("key{}", self.writes % 50), self.writes.to_string());
        let request = json!({ "put": { "key": key, "value": value } });
        let start = Instant::now();
        while start.elapsed() < GIVE_UP {
            for _ in 0..self.nodes.len() {
                if self.attempt(&request).is_ok() {
                    return Some(self.current);
                }
                self.current = (self.current + 1) % self.nodes.len();
            }
            sleep(Duration::from_millis(300));
        }
        None
    }

    fn attempt(&mut self, request: &Value) -> anyhow::Result<()> {
        let open = || Connection::open(self.nodes[self.current]);
        let mut connection = self.connection.take().map_or_else(open, Ok)?;
        connection.call(request)?;
        self.connection = Some(connection);
        Ok(())
    }
}
