//! TCP listeners: proxies that delay or lose data, and the accept loop that the webhook shares.

use anyhow::Context as _;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsRawFd as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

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

    /// Returns how long `data` is delayed, or `None` if it is lost.
    fn pass(&self, data: &[u8]) -> io::Result<Option<Duration>> {
        let flow = *self.flow.lock().unwrap();
        self.has_blocked.fetch_or(matches!(flow, Flow::Lost | Flow::Closed), Ordering::Relaxed);
        Ok(match flow {
            Flow::Delayed(delay) => Some(delay),
            Flow::SnapshotDelayed(delay) if data.starts_with(br#"{"install_snapshot""#) => {
                Some(delay)
            }
            Flow::Open | Flow::SnapshotDelayed(_) => Some(Duration::ZERO),
            Flow::Lost => None,
            Flow::Closed => return Err(io::ErrorKind::ConnectionReset.into()),
        })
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

/// Keeps reading while data is delayed, so that the delays of a stream's messages do not add up.
fn copy(mut from: &TcpStream, mut to: &TcpStream, valves: &[Arc<Valve>]) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, in_flight) = mpsc::channel::<(Instant, Vec<u8>)>();
    thread::scope(move |scope| {
        scope.spawn(move || {
            in_flight.into_iter().try_for_each(|(due, data)| {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                to.write_all(&data)
            })
        });
        let mut buffer = vec![0; 1 << 18];
        while let count @ 1.. = from.read(&mut buffer)? {
            let (now, data) = (Instant::now(), &buffer[..count]);
            let delays = valves.iter().map(|valve| valve.pass(data));
            if let Some(delay) = delays.sum::<io::Result<Option<Duration>>>()? {
                sender.send((now + delay, data.to_vec())).map_err(io::Error::other)?;
            }
        }
        Ok(())
    })
}
