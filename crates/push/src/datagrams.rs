//! Sends lines over UDP, in datagrams of whole lines.

use super::transport::{Response, SendResult};
use crate::limits::{PUSH_DATAGRAMS_AT_ONCE, PUSH_DATAGRAMS_PAUSE};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use tachometer_export::end_of_lines;
use tachometer_net::client::{Deadline, Dialer, Failure, FailureKind};
use tachometer_net::delivery::{Outcome, Reason};

/// Sends `lines` in datagrams of at most `max_bytes`. The datagrams are sent in short bursts with
/// pauses in between, because a receiver silently drops datagrams when its buffer is full.
///
/// `sent_bytes` must be zero. It is advanced after each datagram, so that the caller can skip those
/// bytes when it retries after a failure.
pub(super) fn send(
    dialer: &Dialer,
    lines: &[u8],
    max_bytes: usize,
    deadline: Deadline,
    sent_bytes: &mut usize,
) -> SendResult {
    let socket = connect(&dialer.addresses(deadline)?)?;
    let mut send_all = || {
        loop {
            socket.set_write_timeout(Some(deadline.remaining()?))?;
            for _ in 0..PUSH_DATAGRAMS_AT_ONCE {
                if dialer.is_aborted() {
                    return Err(ErrorKind::ConnectionAborted.into());
                }
                let unsent = &lines[*sent_bytes..];
                if !unsent.is_empty() {
                    *sent_bytes += socket.send(&unsent[..whole_lines_len(unsent, max_bytes)])?;
                }
            }
            if *sent_bytes == lines.len() {
                return io::Result::Ok(());
            }
            std::thread::sleep(PUSH_DATAGRAMS_PAUSE);
        }
    };

    let Err(error) = send_all() else { return Ok(Response::ok()) };
    let failure = Failure::from_io(&error, "while sending datagrams");
    if *sent_bytes > 0 && failure.kind == FailureKind::Closed {
        return Err(Outcome::failed(Reason::IncompleteWrite, failure.message));
    }
    Err(failure.into())
}

/// Returns a socket for the first address to which the operating system has a network route.
fn connect(addresses: &[SocketAddr]) -> Result<UdpSocket, Failure> {
    let mut last_error = String::new();
    for address in addresses {
        let local = match address {
            SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
            SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
        };
        match UdpSocket::bind(local).and_then(|socket| socket.connect(address).map(|()| socket)) {
            Ok(socket) => return Ok(socket),
            Err(error) => last_error = format!("{address}: {error}"),
        }
    }
    Err(Failure::new(FailureKind::Connect, format!("cannot connect to {last_error}")))
}

/// Returns the length of the whole lines that fit in `max_bytes`, or of the first line if none
/// fits.
pub(super) fn whole_lines_len(lines: &[u8], max_bytes: usize) -> usize {
    if lines.len() <= max_bytes {
        return lines.len();
    }
    // `end_of_lines` excludes the final newline, which must fit in `max_bytes` too.
    (end_of_lines(lines, max_bytes - 1) + 1).min(lines.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datagrams_end_at_line_boundaries() {
        assert_eq!(whole_lines_len(b"a:1\nb:2\nc:3\n", 100), 12);
        assert_eq!(whole_lines_len(b"a:1\nb:2\nc:3\n", 11), 8);
        assert_eq!(whole_lines_len(b"a:1\nb:2\nc:3\n", 4), 4);
        assert_eq!(whole_lines_len(b"a:1\nb:2\nc:3\n", 3), 4);
        assert_eq!(whole_lines_len(b"abcdef", 3), 6);
        // StatsD reads `-5` as a decrement, so a negative gauge is first set to zero. Both lines
        // must stay in the same datagram.
        assert_eq!(whole_lines_len(b"a:1|c\nb:0|g\nb:-5|g\n", 13), 6);
    }
}
