//! Starts the requests of targets that share a server in the order in which they became due.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// How long a request waits for the previous one to end. After that they run concurrently.
const HEAD_START: Duration = Duration::from_millis(50);

/// The queue of requests to one server. It holds only the last request's channel, which gets a
/// message when that request starts and closes when it ends.
#[derive(Clone, Debug, Default)]
pub(super) struct Order(Arc<Mutex<Option<Receiver<()>>>>);

/// A request's place in an [`Order`]. Drop it when the request has ended.
#[derive(Debug)]
pub(super) struct Ticket {
    previous: Option<Receiver<()>>,
    started: Sender<()>,
}

impl Order {
    pub(super) fn ticket(&self) -> Ticket {
        let (started, receiver) = channel();
        let previous = self.0.lock().unwrap_or_else(PoisonError::into_inner).replace(receiver);
        Ticket { previous, started }
    }
}

impl Ticket {
    /// Waits until the previous request has ended or has had its head start.
    pub(super) fn wait(&self) {
        if let Some(previous) = self.previous.as_ref().filter(|previous| previous.recv().is_ok()) {
            let _ = previous.recv_timeout(HEAD_START);
        }
        let _ = self.started.send(());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_starts_after_the_previous_one_even_if_that_never_ends() {
        let order = Order::default();
        let (first, second) = (order.ticket(), order.ticket());
        let (started, starts) = channel();
        std::thread::scope(|scope| {
            let started = &started;
            scope.spawn(move || {
                second.wait();
                started.send("second").unwrap();
            });
            std::thread::sleep(HEAD_START * 2);
            started.send("first").unwrap();
            first.wait();
        });
        assert_eq!(starts.try_iter().collect::<Vec<_>>(), ["first", "second"]);
    }
}
