//! A minimal HTTP client that lets tests control every byte that is sent.

use crate::loopback::uninterrupted;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The timeout for reads and writes. It is longer than any server timeout that a test waits for.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct Client {
    stream: TcpStream,
    /// Bytes that have been received, but not yet returned to the test.
    unread: Vec<u8>,
}

#[derive(Clone, Debug)]
pub struct Response {
    pub status: u16,
    /// The status line and the headers.
    pub head: String,
    pub body: String,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.head.lines().skip(1).filter_map(|line| line.split_once(": "));
        lines.find(|(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// The sequence number of the snapshot in this scrape response.
    pub fn generation(&self) -> u64 {
        self.header("X-Tachometer-Generation").expect("a scrape response").parse().unwrap()
    }

    /// Returns the value of a series, given its name and labels exactly as they appear in the body.
    pub fn value(&self, series: &str) -> Option<&str> {
        self.body.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '))
    }
}

impl Client {
    pub fn connect(address: SocketAddr) -> Client {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        Client { stream, unread: Vec::new() }
    }

    /// Sends bytes and ignores errors. The response shows whether the server accepted the bytes.
    pub fn send(&mut self, bytes: impl AsRef<[u8]>) {
        let _ = self.stream.write_all(bytes.as_ref());
    }

    pub fn shutdown_write(&mut self) {
        self.stream.shutdown(std::net::Shutdown::Write).unwrap();
    }

    /// Sends a GET request on this connection and reads the response.
    pub fn get(&mut self, path: &str) -> Response {
        self.send(format!("GET {path} HTTP/1.1\r\nHost: test\r\n\r\n"));
        self.read_response()
    }

    /// Sends a GET request and reads until the connection closes, for servers that send no length.
    pub fn get_until_close(&mut self, path: &str) -> Response {
        self.send(format!("GET {path} HTTP/1.0\r\nHost: test\r\n\r\n"));
        let mut response = self.read_head();
        while self.read_more() {}
        response.body = String::from_utf8(std::mem::take(&mut self.unread)).unwrap();
        response
    }

    /// Reads the next response.
    pub fn read_response(&mut self) -> Response {
        self.try_read_response().expect("the connection ended within the response")
    }

    /// Reads the next response. Returns `None` if the connection closes before the response ends.
    pub fn try_read_response(&mut self) -> Option<Response> {
        let mut response = self.next_head()?;
        response.body = String::from_utf8(self.next_body(&response)?).unwrap();
        Some(response)
    }

    /// Reads the next response, whose body may be binary.
    pub fn read_binary_response(&mut self) -> (Response, Vec<u8>) {
        let response = self.read_head();
        let body = self.next_body(&response).expect("the connection ended within the body");
        (response, body)
    }

    /// Reads the body of `response`, or returns `None` if the connection closes first.
    fn next_body(&mut self, response: &Response) -> Option<Vec<u8>> {
        if response.header("Transfer-Encoding") != Some("chunked") {
            let len = response.header("Content-Length").expect("a length").parse().unwrap();
            return self.next_bytes(len);
        }
        let mut body = Vec::new();
        loop {
            let line = self.next_text_through(b"\r\n")?;
            let len = usize::from_str_radix(line.trim_end(), 16).expect("the size of a chunk");
            let chunk = self.next_bytes(len + 2)?;
            body.extend_from_slice(chunk.strip_suffix(b"\r\n").expect("the end of a chunk"));
            if len == 0 {
                return Some(body);
            }
        }
    }

    /// Reads the next response without a body, as for a `HEAD` request.
    pub fn read_head(&mut self) -> Response {
        self.next_head().expect("the connection ended within the head")
    }

    /// Reads the status line and the headers, or returns `None` if the connection closes first.
    fn next_head(&mut self) -> Option<Response> {
        let head = self.next_text_through(b"\r\n\r\n")?;
        // The status code follows `HTTP/1.1 `.
        Some(Response { status: head[9..12].parse().unwrap(), head, body: String::new() })
    }

    /// Waits for the first bytes of a response.
    pub fn wait_for_first_bytes(&mut self) {
        assert!(self.read_more());
    }

    /// Returns whether the server has closed the connection and no unread bytes remain.
    pub fn is_closed(&mut self) -> bool {
        self.unread.is_empty() && !self.read_more()
    }

    /// Reads everything until the server closes the connection.
    pub fn read_to_end(&mut self) -> Vec<u8> {
        while self.read_more() {}
        std::mem::take(&mut self.unread)
    }

    /// Reads up to and including `delimiter`, or returns `None` if the connection closes first.
    fn next_text_through(&mut self, delimiter: &[u8]) -> Option<String> {
        loop {
            if let Some(offset) = self.unread.windows(delimiter.len()).position(|w| w == delimiter)
            {
                return Some(
                    String::from_utf8(self.next_bytes(offset + delimiter.len())?).unwrap(),
                );
            }
            if !self.read_more() {
                return None;
            }
        }
    }

    /// Reads `len` bytes, or returns `None` if the connection closes first.
    fn next_bytes(&mut self, len: usize) -> Option<Vec<u8>> {
        while self.unread.len() < len {
            if !self.read_more() {
                return None;
            }
        }
        // Unlike `Vec::drain`, this is fast in debug builds.
        let rest = self.unread.split_off(len);
        Some(std::mem::replace(&mut self.unread, rest))
    }

    /// Appends more bytes to `unread`. Returns `false` at the end of the stream.
    fn read_more(&mut self) -> bool {
        let mut bytes = [0; 64 << 10];
        match uninterrupted(|| self.stream.read(&mut bytes)) {
            Ok(0) => false,
            Ok(len) => {
                self.unread.extend_from_slice(&bytes[..len]);
                true
            }
            Err(error) if error.kind() == ErrorKind::ConnectionReset => false,
            Err(error) => panic!("{error} after {:?}", self.unread_text()),
        }
    }

    fn unread_text(&self) -> String {
        String::from_utf8_lossy(&self.unread).into_owned()
    }
}

/// Sends a GET request on a new connection.
pub fn get(address: SocketAddr, path: &str) -> Response {
    Client::connect(address).get(path)
}
