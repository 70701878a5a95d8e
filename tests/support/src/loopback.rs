//! Free loopback addresses, and waiting for conditions.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// How long a test waits for a condition before it fails. It is long, so that tests also pass on
/// a slow machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Polls `probe` until it succeeds. On timeout, panics with its last error.
pub fn wait<T>(mut probe: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        match probe() {
            Ok(found) => return found,
            Err(error) => assert!(Instant::now() < deadline, "after {WAIT_TIMEOUT:?}: {error}"),
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Polls `probe` until it returns a value.
pub fn wait_for<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    wait(|| probe().ok_or_else(|| format!("timed out waiting for {what}")))
}

/// Waits until `condition` is true.
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    wait_for(what, || condition().then_some(()));
}

/// Repeats a socket call while it is interrupted. Linux interrupts a call that has a timeout when
/// the process is stopped and continued.
pub fn uninterrupted<T>(mut call: impl FnMut() -> std::io::Result<T>) -> std::io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// Blocks the calling thread until the process exits, like a peer that never responds.
pub fn hang() {
    loop {
        std::thread::park();
    }
}

/// A timeout that is far longer than any test. A test uses it to show that the code under test does
/// not wait for a timeout, because the test would hang otherwise.
pub const NEVER: Duration = Duration::from_secs(3_600);

/// Returns an address that refuses connections until the test starts a server there.
///
/// On Linux the port is reserved until the process exits, so a server can stop and restart there
/// without another test taking the port. The server must set `SO_REUSEADDR`, as the standard
/// library does.
#[cfg(target_os = "linux")]
pub fn free_address() -> SocketAddr {
    let check = |result: libc::c_int| {
        assert!(result >= 0, "cannot reserve a port: {}", std::io::Error::last_os_error());
        result
    };
    // Reserve the port with a socket that is bound, but never listens and is never closed. The
    // kernel does not assign a bound port to another socket.
    let kind = libc::SOCK_STREAM | libc::SOCK_CLOEXEC;
    // SAFETY: takes no pointers.
    let socket = check(unsafe { libc::socket(libc::AF_INET, kind, 0) });
    let (level, name, on) = (libc::SOL_SOCKET, libc::SO_REUSEADDR, 1 as libc::c_int);
    let length = size_of_val(&on) as libc::socklen_t;
    // SAFETY: reads `length` bytes of `on`.
    check(unsafe { libc::setsockopt(socket, level, name, (&raw const on).cast(), length) });
    let mut address = libc::sockaddr_in {
        sin_family: libc::AF_INET as libc::sa_family_t,
        sin_port: 0,
        sin_addr: libc::in_addr { s_addr: libc::INADDR_LOOPBACK.to_be() },
        sin_zero: [0; 8],
    };
    let mut length = size_of_val(&address) as libc::socklen_t;
    // SAFETY: reads `length` bytes of `address`.
    check(unsafe { libc::bind(socket, (&raw const address).cast(), length) });
    // SAFETY: writes at most `length` bytes of `address`.
    check(unsafe { libc::getsockname(socket, (&raw mut address).cast(), &mut length) });
    SocketAddr::from(([127, 0, 0, 1], u16::from_be(address.sin_port)))
}

/// Returns an address that was free a moment ago.
#[cfg(not(target_os = "linux"))]
pub fn free_address() -> SocketAddr {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap()
}

/// Returns an address on 127.0.0.2. It always refuses connections, because test servers bind only
/// 127.0.0.1.
pub fn refusing_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 2], free_address().port()))
}

/// Returns `count` distinct addresses from [`free_address`].
pub fn free_addresses(count: usize) -> Vec<SocketAddr> {
    let mut addresses = std::collections::BTreeSet::new();
    while addresses.len() < count {
        addresses.insert(free_address());
    }
    addresses.into_iter().collect()
}
