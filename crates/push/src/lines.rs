//! Sends lines over TCP.

use super::outcome::Outcome;
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use tachometer_net::client::{Deadline, Dialer, Failure, FailureKind};
use tachometer_support::limits::MAX_PUSH_RESPONSE_BYTES;

/// Writes `lines` and waits for the peer to close its side, which confirms that the peer has read
/// all lines. A peer that closes with unread lines resets the connection instead.
pub(super) fn send(dialer: &Dialer, lines: &[u8], deadline: Deadline) -> Result<Outcome, Failure> {
    let mut socket = dialer.connect(deadline)?;
    let written = socket.write_all(lines);
    let written =
        written.and_then(|()| socket.tcp().map_or(Ok(()), |tcp| tcp.shutdown(Shutdown::Write)));
    written.map_err(|error| Failure::of_io(&error, "while sending"))?;
    let limit = MAX_PUSH_RESPONSE_BYTES as u64;
    match io::copy(&mut socket.take(limit + 1), &mut io::sink()) {
        Ok(received) if received <= limit => Ok(Outcome::delivered()),
        Ok(_) => Err(Failure::new(
            FailureKind::Malformed,
            "the server keeps sending data; check its port",
        )),
        Err(error) => Err(Failure::of_io(&error, "while waiting for the server to finish")),
    }
}
