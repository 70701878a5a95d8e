//! Free loopback addresses, and waiting for conditions.

use std::net::{SocketAddr, TcpListener};
use std::time::{Duration, Instant};

/// How long a test waits for a condition before it fails. This only ends a hung test; it measures nothing.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Waits until `look` finds what it looks for; until then it says what it sees instead.
pub fn wait<T>(mut look: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match look() {
            Ok(found) => return found,
            Err(seen) => assert!(Instant::now() < deadline, "after {PATIENCE:?}: {seen}"),
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Waits until `look` finds what it looks for.
pub fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    wait(|| look().ok_or_else(|| format!("waited in vain for {what}")))
}

/// Waits until something is so.
pub fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    wait_for(what, || is_so().then_some(()));
}

/// Blocks the calling thread until the process exits, like a peer that never responds.
pub fn hang() {
    loop {
        std::thread::park();
    }
}

/// A timeout that no test reaches: a test that sets it hangs if the code under test waits for it.
pub const NEVER: Duration = Duration::from_secs(3_600);

/// An address on which nobody listens, which was free a moment ago.
pub fn free_address() -> SocketAddr {
    free_addresses(1)[0]
}

/// An address on which nobody listens, nor will: tests' own servers are at 127.0.0.1, where a port that was free may be taken by
/// the next of them.
pub fn nobody() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 2], free_address().port()))
}

/// As [`free_address`], several, no two alike.
pub fn free_addresses(count: usize) -> Vec<SocketAddr> {
    let bind = |_| TcpListener::bind("127.0.0.1:0").unwrap();
    let held: Vec<_> = (0..count).map(bind).collect();
    held.iter().map(|listener| listener.local_addr().unwrap()).collect()
}
