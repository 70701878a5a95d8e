//! TCP listeners: proxies that delay or lose data, and the accept loop that the webhook shares.

use anyhow::Context as _;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsRawFd as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// Handles each connection on its own thread, until it is dropped.
pub struct Acceptor(Arc<TcpListener>);

impl Acceptor {
    pub fn start(
        address: SocketAddr,
        handle: impl Fn(TcpStream) -> io::Result<()> + Clone + Send + 'static,
    ) -> anyhow::Result<Self> {
        let listener = TcpListener::bind(address).with_context(|| format!("binding {address}"))?;
        let listener = Arc::new(listener);
        let accepting = listener.clone();
        thread::spawn(move || {
            while let Ok((stream, _)) = accepting.accept() {
                let handle = handle.clone();
                thread::spawn(move || handle(stream));
            }
        });
        Ok(Self(listener))
    }
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        // SAFETY: This call takes no pointer. It frees the port and makes `accept` fail.
        unsafe { libc::shutdown(self.0.as_raw_fd(), libc::SHUT_RDWR) };
    }
}

/// What happens to the data that reaches a [`Valve`].
#[derive(Clone, Copy, Debug, Default)]
pub enum Flow {
    #[default]
    Open,
    Delayed(Duration),
    /// Delays only the request that carries a Raft snapshot.
    SnapshotDelayed(Duration),
    Lost,
    /// Closes the connection.
    Closed,
}

/// Controls one direction of any number of connections.
#[derive(Debug, Default)]
pub struct Valve {
    flow: Mutex<Flow>,
    has_blocked: AtomicBool,
}

impl Valve {
    pub fn set(&self, flow: Flow) {
        *self.flow.lock().unwrap() = flow;
    }

    /// Whether any data was lost or refused.
    pub fn has_blocked(&self) -> bool {
        self.has_blocked.load(Ordering::Relaxed)
    }

    /// Waits for any delay, and returns whether to deliver `data`.
    fn pass(&self, data: &[u8]) -> io::Result<bool> {
        let flow = *self.flow.lock().unwrap();
        self.has_blocked.fetch_or(matches!(flow, Flow::Lost | Flow::Closed), Ordering::Relaxed);
        match flow {
            Flow::Delayed(delay) => thread::sleep(delay),
            Flow::SnapshotDelayed(delay) if data.starts_with(br#"{"install_snapshot""#) => {
                thread::sleep(delay);
            }
            Flow::Open | Flow::SnapshotDelayed(_) => {}
            Flow::Lost => return Ok(false),
            Flow::Closed => return Err(io::ErrorKind::ConnectionReset.into()),
        }
        Ok(true)
    }
}

/// Forwards the connections to `address` to `server`. Data passes the valves of its direction.
pub fn start(
    address: SocketAddr,
    server: SocketAddr,
    requests: Vec<Arc<Valve>>,
    responses: Vec<Arc<Valve>>,
) -> anyhow::Result<Acceptor> {
    Acceptor::start(address, move |client| {
        let server = TcpStream::connect(server)?;
        let pump = |from: &TcpStream, to: &TcpStream, valves| {
            // An error means that one side has gone, which the other now learns.
            let _ = copy(from, to, valves);
            let _ = to.shutdown(Shutdown::Both);
        };
        thread::scope(|scope| {
            scope.spawn(|| pump(&server, &client, &responses));
            pump(&client, &server, &requests);
        });
        Ok(())
    })
}

fn copy(mut from: &TcpStream, mut to: &TcpStream, valves: &[Arc<Valve>]) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut buffer = vec![0; 1 << 18];
    'data: while let count @ 1.. = from.read(&mut buffer)? {
        for valve in valves {
            if !valve.pass(&buffer[..count])? {
                continue 'data;
            }
        }
        to.write_all(&buffer[..count])?;
    }
    Ok(())
}
