//! Runs the retry loop of one target on a dedicated thread, so that a slow server delays no other
//! target. The target's spool (its queue of payloads) stays on the pusher's thread, which passes
//! the first payload to the loop and interprets each response.

use super::protocol::Payload;
use super::target::Settings;
use super::transport::{SendResult, Transport};
use crate::limits::MAX_PUSH_RETRY_AFTER;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::Error;
use tachometer_engine::resources::{CpuGuard, Work};
use tachometer_engine::runtime::spawn_error;
use tachometer_net::delivery::{self, Backoff, Delivery, Outcome, Queue, Reason};
use tachometer_support::worker::{Mailbox, Worker};

/// The retry loop's view of a spool, which is only the next payload to send.
pub(super) struct SpoolHead {
    /// The first payload in the spool.
    pub(super) payload: Option<Arc<Payload>>,
}

impl Queue for SpoolHead {
    type Batch = Arc<Payload>;

    fn is_empty(&self) -> bool {
        self.payload.is_none()
    }

    fn next_batch(&mut self) -> Option<Self::Batch> {
        self.payload.clone()
    }
}

/// An attempt that has ended.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) result: SendResult,
    /// The total size of the datagrams that the operating system accepted.
    pub(super) datagram_bytes_sent: usize,
    pub(super) started_at: Instant,
    pub(super) duration: Duration,
}

/// The handle of a target's thread. Dropping it aborts the attempt in progress.
pub(super) struct Sender {
    pub(super) mailbox: Mailbox<Delivery<SpoolHead>>,
    transport: Arc<Transport>,
}

impl Sender {
    /// Starts the thread, which calls `on_finished` after each attempt.
    pub(super) fn start(
        transport: Transport,
        settings: &Settings,
        on_finished: impl Fn(Attempt) + Send + 'static,
    ) -> Result<Sender, Error> {
        let backoff =
            Backoff::new(settings.min_backoff, settings.max_backoff, MAX_PUSH_RETRY_AFTER);
        let mailbox = Mailbox::new(Delivery::new(SpoolHead { payload: None }, backoff));
        let transport = Arc::new(transport);
        let sender = Sender { mailbox: mailbox.clone(), transport: transport.clone() };
        let timeout = settings.timeout;
        let run = move |mailbox: &Mailbox<Delivery<SpoolHead>>| {
            // The closure's second argument is the time left until the shutdown deadline. It is not
            // needed, because at that deadline the `Sender` is dropped, which aborts the attempt.
            delivery::run(mailbox, |payload, _| {
                on_finished(make_attempt(&transport, &payload, timeout));
            });
        };
        // The thread is not joined, because connecting cannot be interrupted.
        Worker::spawn("tachometer-send", "start the thread of a push target", mailbox, run)
            .map_err(spawn_error)?;
        Ok(sender)
    }
}

fn make_attempt(transport: &Transport, payload: &Arc<Payload>, timeout: Duration) -> Attempt {
    let started_at = Instant::now();
    let _cpu_timer = CpuGuard::begin(Work::Pushes);
    let mut datagram_bytes_sent = 0;
    let send = AssertUnwindSafe(|| transport.send(payload, timeout, &mut datagram_bytes_sent));
    let result = catch_unwind(send)
        .unwrap_or_else(|_| Err(Outcome::failed(Reason::Panic, "the client panicked")));
    Attempt { result, datagram_bytes_sent, started_at, duration: started_at.elapsed() }
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.mailbox.stop();
        self.transport.abort();
    }
}
