//! A minimal scrape target for Prometheus.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use tachometer::{Encoder, Snapshot};

/// Responds to every request with the next snapshot, encoded by `encoder`, until it is dropped.
pub struct ScrapeTarget {
    pub address: SocketAddr,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl ScrapeTarget {
    pub fn start(
        mut encoder: impl Encoder + 'static,
        mut next: impl FnMut() -> Arc<Snapshot> + Send + 'static,
    ) -> ScrapeTarget {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming() {
                if stopped.load(Ordering::Relaxed) {
                    return;
                }
                // A scraper that disconnects is not a test failure.
                let _ = stream.and_then(|stream| answer(stream, &mut encoder, &mut next));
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

fn answer(
    mut stream: TcpStream,
    encoder: &mut impl Encoder,
    next: &mut impl FnMut() -> Arc<Snapshot>,
) -> std::io::Result<()> {
    let (mut request, mut more) = (Vec::new(), [0; 1024]);
    while !request.ends_with(b"\r\n\r\n") {
        match stream.read(&mut more)? {
            0 => return Ok(()),
            read => request.extend_from_slice(&more[..read]),
        }
    }
    let page = encoder.to_vec(&next());
    let kind = encoder.content_type();
    let length = page.len();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    )?;
    stream.write_all(&page)
}
