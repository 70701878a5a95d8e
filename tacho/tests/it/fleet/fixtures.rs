//! Fixtures for tests of a fleet, the monitor that `tacho fleet` runs over many processes: engines
//! for the fleet to scrape, and HTTP helpers to query it.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use test_support::loopback::wait;

use serde_json::Value;
use tacho::fleet::{Fleet, FleetArgs};
use tachometer::catalogue::event_store::{EventStoreConditionMetrics, EventStoreMetrics};
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::{Engine, Listener, Registry};

/// The scrape interval, which is also the timeout of a scrape.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// An engine with a listener, which stands in for a separate process.
pub struct Node {
    pub raft: RaftMetrics,
    pub store: EventStoreMetrics,
    pub listener: Listener,
    engine: Engine,
}

impl Node {
    pub fn start() -> Node {
        let registry = Registry::new();
        let raft = RaftMetrics::register(&registry).expect("a registry of its own");
        let store = EventStoreMetrics::register(&registry).expect("a registry of its own");
        let engine = Engine::builder().registry(&registry).start().expect("an engine");
        let listener = Listener::bind(&engine, "127.0.0.1:0").expect("a port");
        Node { raft, store, listener, engine }
    }

    /// Sets the number of bytes that the node's store can hold.
    pub fn set_capacity(&self, bytes: f64) {
        let condition = EventStoreConditionMetrics::register(self.engine.registry());
        condition.expect("a registry of its own").storage_capacity.set(bytes);
    }

    /// Returns the `--target` value for this node, in the form `NAME=ADDRESS`.
    pub fn target(&self, name: &str) -> String {
        format!("{name}={}", self.listener.local_addr())
    }
}

/// Returns the arguments of a fleet that scrapes `targets` and listens on a free port.
pub fn args(targets: &[String]) -> FleetArgs {
    FleetArgs {
        targets: targets.iter().map(|target| target.parse().expect(target)).collect(),
        interval: INTERVAL,
        listen: Some("127.0.0.1:0".parse().expect("an address")),
        config: None,
        rules: Vec::new(),
        expected_latency: None,
        label_roles: Vec::new(),
        backend: None,
        credentials: Default::default(),
        event_store_prefix: "allsource_".to_owned(),
    }
}

/// A fleet that can be queried: a [`Fleet`] in this process, or the address of a separate process.
pub trait Listening {
    fn listen_address(&self) -> SocketAddr;
}

impl Listening for SocketAddr {
    fn listen_address(&self) -> SocketAddr {
        *self
    }
}

impl Listening for Fleet {
    fn listen_address(&self) -> SocketAddr {
        self.address().expect("the listener is running")
    }
}

/// Sends a GET request and returns the status and body.
pub fn get_text(fleet: &impl Listening, path: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(fleet.listen_address()).expect("the fleet listens");
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("the request is sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("the response is text");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status");
    (status, body.to_owned())
}

pub fn get_json(fleet: &impl Listening, path: &str) -> (u16, Value) {
    let (status, body) = get_text(fleet, path);
    (status, serde_json::from_str(&body).unwrap_or_else(|_| panic!("{path}: {body}")))
}

/// Percent-encodes a query parameter.
pub fn encoded(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

/// Returns the first value of an instant query, or `None` if the result is empty.
pub fn number(fleet: &impl Listening, query: &str) -> Option<f64> {
    let (status, response) = get_json(fleet, &format!("/api/v1/query?query={}", encoded(query)));
    assert_eq!(status, 200, "{query}: {response}");
    response["data"]["result"][0]["value"][1].as_str()?.parse().ok()
}

pub fn wait_for_number(fleet: &impl Listening, query: &str, expected: f64) {
    wait(|| match number(fleet, query) {
        actual if actual == Some(expected) => Ok(()),
        actual => Err(format!("{query} is {actual:?}, not {expected}")),
    });
}

/// Waits until no scrape in progress can change what `prometheus` has at `time`.
pub fn wait_for_scrapes_after(prometheus: &impl Listening, time: f64) {
    wait_for_number(prometheus, &format!("min(timestamp(up)) > bool {time}"), 1.0);
}
