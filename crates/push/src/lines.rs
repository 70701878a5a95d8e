//! Sends lines over TCP.

use super::transport::{Response, SendResult};
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use tachometer_net::client::{Deadline, Dialer, Failure};
use tachometer_net::delivery::{Outcome, Reason};
use tachometer_net::limits::MAX_PUSH_RESPONSE_BYTES;

/// Writes `lines` and waits for the peer to close its side, which confirms that the peer has read
/// all lines. A peer that closes with unread lines resets the connection instead.
pub(super) fn send(dialer: &Dialer, lines: &[u8], deadline: Deadline) -> SendResult {
    let mut socket = dialer.connect(deadline)?;
    let to_failure = |error| Failure::from_io(&error, "while sending");
    socket.write_all(lines).map_err(to_failure)?;
    if let Some(tcp) = socket.tcp() {
        tcp.shutdown(Shutdown::Write).map_err(to_failure)?;
    }

    // Discard whatever the peer sends, until it closes its side or has sent more than `limit`.
    let limit = MAX_PUSH_RESPONSE_BYTES as u64;
    let received = io::copy(&mut socket.take(limit + 1), &mut io::sink())
        .map_err(|error| Failure::from_io(&error, "while waiting for the server to finish"))?;
    if received > limit {
        let message = "the server keeps sending data; check its port";
        return Err(Outcome::failed(Reason::Malformed, message));
    }
    Ok(Response::ok())
}
