//! The service's clients, which know whether it works.

use crate::cluster::Cluster;
use crate::run::Recorder;
use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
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

    /// Whether the write failed, or took longer than `latency`.
    pub fn is_bad(self, latency: f64) -> bool {
        self.node().is_none() || self.duration() > latency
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
        match self.receive()? {
            Ok(value) => Ok(value),
            Err(reason) => bail!("{request}: {reason}"),
        }
    }

    fn receive(&mut self) -> anyhow::Result<Result<Value, String>> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        serde_json::from_str(&line).context("no response")
    }
}

/// Sends and logs writes at a fixed rate, however slow the service is, until it is dropped. It repeats none.
pub struct Flood {
    _stop: Sender<()>,
}

impl Flood {
    pub fn start(cluster: &Cluster<'_>, first: usize, per_second: u32) -> Self {
        let (recorder, addresses) = (cluster.recorder.clone(), cluster.addresses);
        let mut nodes = (0..cluster.nodes.len()).cycle().skip(first);
        let ((_stop, stopped), period) = (mpsc::channel(), Duration::from_secs(1) / per_second);
        thread::spawn(move || {
            while let Some(node) = nodes.next().filter(|_| outlasts(&stopped, period)) {
                // After an error, it is the next node's turn.
                let _ = flood(addresses.service(node), node, period, &recorder, &stopped);
            }
        });
        Self { _stop }
    }
}

/// Waits for `time`, and returns whether the flood goes on.
fn outlasts(stopped: &Receiver<()>, time: Duration) -> bool {
    stopped.recv_timeout(time) == Err(RecvTimeoutError::Timeout)
}

/// Floods one node, for as long as it answers and does not deny that it leads.
fn flood(
    address: SocketAddr,
    node: usize,
    period: Duration,
    recorder: &Recorder,
    stopped: &Receiver<()>,
) -> anyhow::Result<()> {
    let mut connection = Connection::open(address)?;
    let mut stream = connection.0.get_ref().try_clone()?;
    stream.set_nodelay(true)?;
    let (sent, starts) = mpsc::channel();
    let is_lost = &AtomicBool::new(false);
    thread::scope(move |scope| {
        scope.spawn(move || {
            for start in starts {
                let response = if is_lost.load(Relaxed) { None } else { connection.receive().ok() };
                let accepted = matches!(response, Some(Ok(_))).then_some(node);
                let is_refusal = |reason: String| reason.contains("leader");
                is_lost.store(response.is_none_or(|it| it.is_err_and(is_refusal)), Relaxed);
                let request = Request::new(start, recorder.now(), accepted);
                recorder.record().requests.push(request);
            }
        });
        let request = format!("{}\n", json!({ "put": { "key": "flood", "value": "" } }));
        let mut next = Instant::now();
        while outlasts(stopped, next.saturating_duration_since(Instant::now()))
            && !is_lost.load(Relaxed)
        {
            sent.send(recorder.now())?;
            stream.write_all(request.as_bytes())?;
            next += period;
        }
        Ok(())
    })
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
