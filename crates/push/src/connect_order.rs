//! Orders the connections of push targets that share a server. Their requests connect in the order
//! in which they took their [`Ticket`]s.
//!
//! A request waits only until the previous one has connected, so it does not wait for a server that
//! is slow to read or to respond.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use tachometer_support::sync::Mutex;

/// The longest that a request waits for the previous one to connect. All queued requests wait at
/// the same time, so the delays do not add up.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// A wait has this many steps, so that a pause of the process uses up only one of them.
const WAIT_STEPS: u32 = 8;

/// The queue of requests to one server.
///
/// Each request has a channel that closes once the request has connected or failed. The next
/// request waits for that channel to close. This type stores the receiver of the newest channel.
#[derive(Clone, Debug, Default)]
pub(super) struct ConnectOrder(Arc<Mutex<Option<Receiver<()>>>>);

/// A request's place in a [`ConnectOrder`].
#[derive(Debug)]
pub(super) struct Ticket {
    /// Closes when the previous request has connected or failed.
    previous: Option<Receiver<()>>,
    /// Dropping this lets the next request start.
    release_next: Sender<()>,
}

impl ConnectOrder {
    /// Takes the next place in the queue.
    pub(super) fn ticket(&self) -> Ticket {
        let (release_next, receiver) = channel();
        let previous = self.0.lock().replace(receiver);
        Ticket { previous, release_next }
    }
}

impl Ticket {
    /// Waits for this request's turn, but no longer than `timeout` or [`MAX_WAIT`]. Dropping the
    /// returned sender lets the next request start.
    pub(super) fn wait(self, timeout: Duration) -> Sender<()> {
        if let Some(previous) = self.previous {
            // Once the channel has closed, the remaining steps return at once.
            for _ in 0..WAIT_STEPS {
                let _ = previous.recv_timeout(timeout.min(MAX_WAIT) / WAIT_STEPS);
            }
        }
        self.release_next
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::TryRecvError;

    #[test]
    fn a_request_starts_even_if_the_previous_one_never_connects() {
        let order = ConnectOrder::default();
        let (_first, second, third) = (order.ticket(), order.ticket(), order.ticket());
        let connecting = second.wait(Duration::from_millis(1));
        let turn = third.previous.unwrap();
        assert_eq!(turn.try_recv(), Err(TryRecvError::Empty));
        drop(connecting);
        assert_eq!(turn.try_recv(), Err(TryRecvError::Disconnected));
    }
}
