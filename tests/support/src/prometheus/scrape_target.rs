//! A minimal scrape target for Prometheus.

use crate::loopback::uninterrupted;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use tachometer::{Encoder, Snapshot};

/// A server that responds to every request with an encoded snapshot. It stops on drop.
pub struct ScrapeTarget {
    pub address: SocketAddr,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl ScrapeTarget {
    /// Starts a server that calls `next_snapshot` for each request, and encodes the result with
    /// `encoder`.
    pub fn start(
        mut encoder: impl Encoder + 'static,
        mut next_snapshot: impl FnMut() -> Arc<Snapshot> + Send + 'static,
    ) -> ScrapeTarget {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let should_stop = stop.clone();
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming() {
                if should_stop.load(Ordering::Relaxed) {
                    return;
                }
                // A scraper that disconnects is not a test failure.
                let _ = stream.and_then(|stream| respond(stream, &mut encoder, &mut next_snapshot));
            }
        });
        ScrapeTarget { address, stop, thread: Some(thread) }
    }
}

impl Drop for ScrapeTarget {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        // Wake the thread, which is blocked waiting for a connection.
        let _ = TcpStream::connect(self.address);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn respond(
    mut stream: TcpStream,
    encoder: &mut impl Encoder,
    next_snapshot: &mut impl FnMut() -> Arc<Snapshot>,
) -> std::io::Result<()> {
    let (mut request, mut buffer) = (Vec::new(), [0; 1024]);
    while !request.ends_with(b"\r\n\r\n") {
        match uninterrupted(|| stream.read(&mut buffer))? {
            0 => return Ok(()),
            read => request.extend_from_slice(&buffer[..read]),
        }
    }
    let body = encoder.to_vec(&next_snapshot());
    let kind = encoder.content_type();
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    )?;
    stream.write_all(&body)
}
