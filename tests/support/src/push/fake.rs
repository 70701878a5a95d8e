//! A scriptable server that records the requests it receives.

pub use crate::loopback::{WAIT_TIMEOUT, free_address, wait_until};

use crate::loopback::uninterrupted;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Instant;

/// One received request.
#[derive(Clone, Debug)]
pub struct Request {
    /// The request line and the headers. This is empty if the client sent plain lines, not HTTP.
    pub head: String,
    /// The body as text, with invalid UTF-8 replaced.
    pub body: String,
    /// The raw body.
    pub bytes: Vec<u8>,
    /// The time at which the request had been read completely.
    pub at: Instant,
}

impl Request {
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.head.lines().skip(1).filter_map(|line| line.split_once(": "));
        lines.find(|(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// Returns the value of a series in the body, which must be in the Prometheus text format.
    pub fn value(&self, series: &str) -> Option<u64> {
        let value = |line: &str| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok();
        self.body.lines().find_map(value)
    }
}

/// A fake server, which stops and releases its port on drop.
pub struct FakeServer {
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<Request>>>,
    is_stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl FakeServer {
    /// Starts a server that reads each request and calls `respond` with its zero-based number.
    pub fn with_handler(
        address: &str,
        respond: impl Fn(usize, &mut TcpStream) + Send + Sync + 'static,
    ) -> FakeServer {
        FakeServer::start(address, |_, _| true, respond)
    }

    /// Starts a server that responds to every request with 200.
    pub fn always_ok(address: &str) -> FakeServer {
        FakeServer::with_handler(address, |_, stream| send_text(stream, "HTTP/1.1 200 OK\r\n\r\n"))
    }

    /// Like [`FakeServer::with_handler`], but first calls `on_connect` with each connection and its
    /// number. The request is read only if `on_connect` returns `true`.
    pub fn start(
        address: &str,
        on_connect: impl Fn(usize, &mut TcpStream) -> bool + Send + Sync + 'static,
        respond: impl Fn(usize, &mut TcpStream) + Send + Sync + 'static,
    ) -> FakeServer {
        let listener = TcpListener::bind(address).unwrap();
        let address = listener.local_addr().unwrap();
        let requests: Arc<Mutex<Vec<Request>>> = Arc::default();
        let is_stopping = Arc::new(AtomicBool::new(false));
        let (recorded_requests, should_stop) = (requests.clone(), is_stopping.clone());
        let on_connect = Arc::new(on_connect);
        let respond = Arc::new(respond);
        let thread = std::thread::spawn(move || {
            for (number, stream) in listener.incoming().enumerate() {
                if should_stop.load(Ordering::SeqCst) {
                    return;
                }
                let recorded_requests = recorded_requests.clone();
                let on_connect = on_connect.clone();
                let respond = respond.clone();
                std::thread::spawn(move || {
                    let mut stream = stream.unwrap();
                    if !on_connect(number, &mut stream) {
                        return;
                    }
                    if let Some(request) = read_request(&mut stream) {
                        let number = {
                            let mut recorded_requests = recorded_requests.lock().unwrap();
                            recorded_requests.push(request);
                            recorded_requests.len() - 1
                        };
                        respond(number, &mut stream);
                    }
                });
            }
        });
        FakeServer { address, requests, is_stopping, thread: Some(thread) }
    }

    pub fn url(&self) -> String {
        format!("http://{}/push", self.address)
    }

    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }

    /// Returns the values of `series` in all requests, in order of arrival.
    pub fn values(&self, series: &str) -> Vec<u64> {
        self.requests().iter().filter_map(|request| request.value(series)).collect()
    }

    /// Waits until at least this many requests have arrived.
    pub fn wait_for(&self, requests: usize) {
        wait_until(&format!("{requests} requests"), || self.requests().len() >= requests);
    }
}

impl Drop for FakeServer {
    fn drop(&mut self) {
        self.is_stopping.store(true, Ordering::SeqCst);
        // Wake the thread, which is blocked waiting for a connection.
        let _ = TcpStream::connect(self.address);
        let _ = self.thread.take().unwrap().join();
    }
}

/// Writes `text` to the client, and ignores errors.
pub fn send_text(stream: &mut TcpStream, text: &str) {
    let _ = stream.write_all(text.as_bytes());
}

/// Reads an HTTP request with a content length, or plain lines if there is no HTTP head. Returns
/// `None` if the request is truncated.
fn read_request(stream: &mut TcpStream) -> Option<Request> {
    let mut bytes = Vec::new();
    let mut chunk = vec![0; 64 << 10];
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    // Where the body begins, and its length.
    let mut framing: Option<(usize, usize)> = None;
    loop {
        if framing.is_none()
            && let Some(end) = bytes.windows(4).position(|four| four == b"\r\n\r\n")
        {
            let head = text(&bytes[..end]);
            let mut lines = head.lines().filter_map(|line| line.split_once(": "));
            let length = lines.find(|(name, _)| name.eq_ignore_ascii_case("content-length"));
            // A GET request has no body.
            let length = match length {
                None if head.starts_with("GET ") => "0",
                length => length?.1,
            };
            framing = Some((end + 4, length.parse().ok()?));
        }
        if let Some((begin, length)) = framing
            && bytes.len() >= begin + length
        {
            let (head, bytes) = (text(&bytes[..begin - 4]), bytes.split_off(begin));
            return Some(Request { head, body: text(&bytes), bytes, at: Instant::now() });
        }
        match uninterrupted(|| stream.read(&mut chunk)) {
            Ok(0) if framing.is_none() && !text(&bytes).contains("HTTP/1.1") => {
                let body = text(&bytes);
                return Some(Request { head: String::new(), body, bytes, at: Instant::now() });
            }
            Ok(0) | Err(_) => return None,
            Ok(len) => bytes.extend_from_slice(&chunk[..len]),
        }
    }
}
