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

/// The start and the duration of a write in milliseconds, the node that accepted it, if one did, and
/// whether it missed the handler that it was sent to.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Request(u32, u32, Option<usize>, #[serde(default)] bool);

impl Request {
    pub fn new(start: f64, end: f64, node: Option<usize>) -> Self {
        Self((1e3 * start).round() as u32, (1e3 * (end - start)).ceil() as u32, node, false)
    }

    pub fn unseen(self) -> Self {
        Self(self.0, self.1, self.2, true)
    }

    pub fn has_reached_handler(self) -> bool {
        !self.3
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

/// What became of a write.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outcome {
    /// The node of its first attempt, if the first round of attempts led to a result or an error, and each node
    /// on the way answered.
    pub first_answered_by: Option<usize>,
    pub accepted_by: Option<usize>,
}

/// A node's answer to a write.
#[derive(Clone, Copy, PartialEq)]
enum Answer {
    Accepted,
    Redirected,
    Failed,
}

impl Answer {
    fn of(response: &Result<Value, String>) -> Answer {
        /// The words with which the two applications send a client to the leader.
        const REDIRECTS: [&str; 2] = ["not the leader", "has to forward request"];
        match response {
            Ok(_) => Answer::Accepted,
            Err(reason) if REDIRECTS.iter().any(|words| reason.contains(words)) => {
                Answer::Redirected
            }
            Err(_) => Answer::Failed,
        }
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
        match self.exchange(request)? {
            Ok(value) => Ok(value),
            Err(reason) => bail!("{request}: {reason}"),
        }
    }

    /// Fails if the node gives no answer.
    fn exchange(&mut self, request: &Value) -> anyhow::Result<Result<Value, String>> {
        self.0.get_mut().write_all(format!("{request}\n").as_bytes())?;
        self.receive()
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
                let answer = response.as_ref().map(Answer::of);
                let is_handled = matches!(answer, Some(Answer::Accepted | Answer::Failed));
                let outcome = Outcome {
                    first_answered_by: is_handled.then_some(node),
                    accepted_by: (answer == Some(Answer::Accepted)).then_some(node),
                };
                is_lost.store(!is_handled, Relaxed);
                recorder.log(|record| &mut record.requests, start, outcome);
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
    pub fn new(cluster: &Cluster<'_>) -> Self {
        let nodes = (0..cluster.nodes.len()).map(|node| cluster.client_address(node)).collect();
        Self { nodes, current: 0, connection: None, writes: 0 }
    }

    pub fn write(&mut self) -> Outcome {
        self.writes += 1;
        let (key, value) = (format!("key{}", self.writes % 50), self.writes.to_string());
        let request = json!({ "put": { "key": key, "value": value } });
        let start = Instant::now();
        let mut outcome = Outcome::default();
        // The first node, until one gives no answer or the first round ends.
        let mut first = Some(self.current);
        while start.elapsed() < GIVE_UP {
            for _ in 0..self.nodes.len() {
                match self.attempt(&request) {
                    Ok(Answer::Accepted) => {
                        outcome.first_answered_by = outcome.first_answered_by.or(first);
                        outcome.accepted_by = Some(self.current);
                        return outcome;
                    }
                    Ok(Answer::Failed) => {
                        outcome.first_answered_by = outcome.first_answered_by.or(first);
                    }
                    Ok(Answer::Redirected) => {}
                    Err(_) => first = None,
                }
                self.current = (self.current + 1) % self.nodes.len();
            }
            first = None;
            sleep(Duration::from_millis(300));
        }
        outcome
    }

    /// Sends the request to the current node. Fails if that gives no answer.
    fn attempt(&mut self, request: &Value) -> anyhow::Result<Answer> {
        let open = || Connection::open(self.nodes[self.current]);
        let mut connection = self.connection.take().map_or_else(open, Ok)?;
        let answer = Answer::of(&connection.exchange(request)?);
        self.connection = (answer == Answer::Accepted).then_some(connection);
        Ok(answer)
    }
}
