//! The service's clients, which know whether it works.

use anyhow::{Context as _, bail};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// A write fails if no node has accepted it after this long.
const GIVE_UP: Duration = Duration::from_secs(3);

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

    /// Returns whether the write succeeded.
    pub fn write(&mut self) -> bool {
        self.writes += 1;
        let (key, value) = (format!("key{}", self.writes % 50), self.writes.to_string());
        let request = json!({ "put": { "key": key, "value": value } });
        let start = Instant::now();
        while start.elapsed() < GIVE_UP {
            for _ in 0..self.nodes.len() {
                if self.attempt(&request).is_ok() {
                    return true;
                }
                self.current = (self.current + 1) % self.nodes.len();
            }
            sleep(Duration::from_millis(300));
        }
        false
    }

    fn attempt(&mut self, request: &Value) -> anyhow::Result<()> {
        let open = || Connection::open(self.nodes[self.current]);
        let mut connection = self.connection.take().map_or_else(open, Ok)?;
        connection.call(request)?;
        self.connection = Some(connection);
        Ok(())
    }
}
