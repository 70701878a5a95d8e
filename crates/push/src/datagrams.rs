//! Lines over UDP, in datagrams of whole lines.

use super::attempt::{Outcome, Woken, broken, until};
use super::own::Failure;
use mio::net::UdpSocket;
use std::io::ErrorKind;
use std::time::Instant;
use tachometer_export::inside::end_of_lines;
use tachometer_limits::{PUSH_DATAGRAMS_AT_ONCE, PUSH_DATAGRAMS_PAUSE};

/// Sends lines in datagrams of at most `most` bytes, a few at a time: nobody says when the receiver's buffer is full.
pub(super) async fn send(
    socket: &UdpSocket,
    lines: &[u8],
    most: usize,
    end: Option<Instant>,
    woken: &Woken,
) -> Outcome {
    let mut sent = 0;
    let error = loop {
        let mut burst = 0;
        let sending = until(end, || {
            while sent < lines.len() && burst < PUSH_DATAGRAMS_AT_ONCE {
                let len = datagram(&lines[sent..], most);
                socket.send(&lines[sent..sent + len])?;
                sent += len;
                burst += 1;
            }
            Ok(())
        });
        match sending.await {
            Err(error) => break error,
            Ok(()) if sent == lines.len() => return Outcome::Taken,
            Ok(()) if end.is_some_and(|end| Instant::now() >= end) => {
                break ErrorKind::TimedOut.into();
            }
            Ok(()) => woken.sleep(PUSH_DATAGRAMS_PAUSE).await,
        }
    };
    match broken(&error, "while sending datagrams") {
        failed if sent == 0 => failed,
        Outcome::Failed(Failure::Closed, why) => {
            Outcome::CutOff(sent, Box::new(Outcome::Failed(Failure::Partial, why)))
        }
        failed => Outcome::CutOff(sent, Box::new(failed)),
    }
}

/// Bytes of the next datagram: as many whole lines as fit; a line that does not fit, alone.
fn datagram(lines: &[u8], most: usize) -> usize {
    if lines.len() <= most {
        return lines.len();
    }
    // With the last line's end.
    (end_of_lines(lines, most - 1) + 1).min(lines.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datagrams_end_where_lines_do() {
        assert_eq!(datagram(b"a:1\nb:2\nc:3\n", 100), 12);
        assert_eq!(datagram(b"a:1\nb:2\nc:3\n", 11), 8);
        assert_eq!(datagram(b"a:1\nb:2\nc:3\n", 4), 4);
        assert_eq!(datagram(b"a:1\nb:2\nc:3\n", 3), 4);
        assert_eq!(datagram(b"abcdef", 3), 6);
        // A negative gauge of StatsD stays with the zero before it.
        assert_eq!(datagram(b"a:1|c\nb:0|g\nb:-5|g\n", 13), 6);
    }
}
