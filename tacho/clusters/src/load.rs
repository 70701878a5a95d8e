//! Generates load. Each client sends its next operation either as soon as the previous one has
//! completed, or at a fixed rate.
//!
//! Each client counts its operations in its own counters rather than in metrics, so that throughput
//! is measured in the same way in runs with and without metrics.

use std::fmt;
use std::future::Future;
use std::num::NonZeroU32;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, Interval, interval_at};

/// How long clients may take to finish their in-flight operations when the load stops.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

/// An operation is late if it is acknowledged this long after it was due. The alerts expect the
/// same latency by default.
pub const LATE_AFTER: Duration = Duration::from_millis(250);

/// The number of operations by outcome, and the number of retries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    pub acknowledged: u64,
    pub failed: u64,
    /// The number of retries. An operation that is retried twice counts twice.
    pub retried: u64,
    /// The acknowledged operations that were [late](LATE_AFTER). Only a load with a fixed rate
    /// counts them, because the others measure throughput, and so must not read the clock.
    pub late: u64,
}

/// An operation that missed its deadline. It may still have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedOut {
    /// How long the client kept trying.
    pub timeout: Duration,
    pub retries: u64,
}

impl fmt::Display for TimedOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { timeout, retries } = self;
        write!(f, "not acknowledged within {timeout:?}, after {retries} retries")
    }
}

impl std::error::Error for TimedOut {}

/// The task of one client.
pub type ClientTask = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A system that clients send load to.
pub trait Target {
    /// Returns the task of one client, which runs until `worker` is stopped.
    fn client_task(&self, worker: Worker) -> ClientTask;
}

/// One client's totals, padded to avoid false sharing. Only that client writes them.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Counters {
    acknowledged: AtomicU64,
    failed: AtomicU64,
    retried: AtomicU64,
    late: AtomicU64,
}

/// Adds without an atomic read-modify-write, so `cell` must have a single writer.
fn add(cell: &AtomicU64, amount: u64) {
    // Relaxed: the count publishes nothing else, and its only writer sees its own last store.
    cell.store(cell.load(Ordering::Relaxed) + amount, Ordering::Relaxed);
}

/// One client's schedule and counters.
#[derive(Debug)]
pub struct Worker {
    number: usize,
    /// The counters of all clients, indexed by `number`.
    all_counters: Arc<[Counters]>,
    is_stopped: Arc<AtomicBool>,
    /// Ticks when an operation is due, if the load has a fixed rate.
    schedule: Option<Interval>,
    /// When the latency of the current operation began, if the load has a fixed rate.
    began_at: Option<Instant>,
}

impl Worker {
    /// Returns the client's zero-based index.
    pub fn number(&self) -> u64 {
        self.number as u64
    }

    /// Returns the number of clients.
    pub fn client_count(&self) -> u64 {
        self.all_counters.len() as u64
    }

    /// Returns whether the client should exit.
    pub fn is_stopped(&self) -> bool {
        // Relaxed: see `Load::stop`.
        self.is_stopped.load(Ordering::Relaxed)
    }

    /// Waits until the next operation is due. If the client is behind schedule, returns at once, with
    /// the time since then. The lateness of the timer itself does not count.
    pub async fn wait_until_due(&mut self) -> Duration {
        let Some(schedule) = &mut self.schedule else { return Duration::ZERO };
        let ready = Instant::now();
        let overdue = ready.saturating_duration_since(schedule.tick().await);
        self.began_at = Some(Instant::now() - overdue);
        overdue
    }

    /// Like [`Worker::wait_until_due`], for an operation whose latency begins when it is sent.
    pub(crate) async fn wait_until_due_and_forget_delay(&mut self) {
        let overdue = self.wait_until_due().await;
        self.began_at = self.began_at.map(|due_at| due_at + overdue);
    }

    /// Counts an operation's outcome. `Ok` holds the number of retries.
    pub fn count_outcome(&mut self, outcome: Result<u64, TimedOut>) {
        let counters = &self.all_counters[self.number];
        let (count, retries) = match outcome {
            Ok(retries) => (&counters.acknowledged, retries),
            Err(timed_out) => (&counters.failed, timed_out.retries),
        };
        add(count, 1);
        if retries > 0 {
            add(&counters.retried, retries);
        }
        if outcome.is_ok() && self.began_at.is_some_and(|at| at.elapsed() > LATE_AFTER) {
            add(&counters.late, 1);
        }
    }
}

/// A set of running clients.
#[derive(Debug)]
pub struct Load {
    all_counters: Arc<[Counters]>,
    is_stopped: Arc<AtomicBool>,
    clients: JoinSet<()>,
}

impl Load {
    /// Starts clients that each send an operation as soon as the previous one has completed.
    pub fn start(target: &dyn Target, clients: usize) -> Self {
        Self::start_with_rate(target, clients, None)
    }

    /// Like [`Load::start`]. If `rate` is set, the clients together send that many operations per
    /// second, evenly spaced.
    pub fn start_with_rate(target: &dyn Target, clients: usize, rate: Option<NonZeroU32>) -> Self {
        let all_counters: Arc<[Counters]> = (0..clients).map(|_| Counters::default()).collect();
        let is_stopped = Arc::new(AtomicBool::new(false));
        let mut tasks = JoinSet::new();
        let spacing = rate.map(|rate| Duration::from_secs(1) / rate.get());
        let start = Instant::now();
        for number in 0..clients {
            // The clients take turns, so that consecutive operations are `spacing` apart.
            let schedule = spacing.map(|spacing| {
                interval_at(start + spacing * number as u32, spacing * clients as u32)
            });
            let (all_counters, is_stopped) = (all_counters.clone(), is_stopped.clone());
            let worker = Worker { number, all_counters, is_stopped, schedule, began_at: None };
            tasks.spawn(target.client_task(worker));
        }
        Self { all_counters, is_stopped, clients: tasks }
    }

    /// Returns the totals so far, without pausing the clients.
    pub fn totals(&self) -> Totals {
        let mut totals = Totals::default();
        for counters in self.all_counters.iter() {
            // Relaxed: see `add`.
            totals.acknowledged += counters.acknowledged.load(Ordering::Relaxed);
            totals.failed += counters.failed.load(Ordering::Relaxed);
            totals.retried += counters.retried.load(Ordering::Relaxed);
            totals.late += counters.late.load(Ordering::Relaxed);
        }
        totals
    }

    /// Stops the clients, allowing a grace period for in-flight operations.
    pub async fn stop(self) {
        // Relaxed: the flag publishes nothing else.
        self.is_stopped.store(true, Ordering::Relaxed);
        join_or_abort(self.clients).await;
    }
}

/// Waits for `clients`, which must have been signalled to stop, and aborts them after a grace
/// period.
pub async fn join_or_abort(mut clients: JoinSet<()>) {
    let all_done = async { while clients.join_next().await.is_some() {} };
    if tokio::time::timeout(GRACE_PERIOD, all_done).await.is_err() {
        clients.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Stamp;

    #[tokio::test(start_paused = true)]
    async fn the_operations_after_a_stall_are_timed_from_when_they_were_due() {
        let schedule = Some(interval_at(Instant::now(), Duration::from_millis(10)));
        let (all_counters, is_stopped) = Default::default();
        let mut worker = Worker { number: 0, all_counters, is_stopped, schedule, began_at: None };
        tokio::time::advance(Duration::from_millis(25)).await;
        // The clock may have started just now.
        let sent = Stamp::from_bits(Stamp::now().to_bits() + (1 << 40));
        for expected_ms in [25.0, 15.0, 5.0, 0.0] {
            let overdue = worker.wait_until_due().await;
            assert_eq!((sent.ns_since(sent.earlier_by(overdue)) as f64 / 1e6).round(), expected_ms);
            assert_eq!(Stamp::NONE.earlier_by(overdue), Stamp::NONE);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_acknowledged_operation_is_late_from_when_it_was_due() {
        let schedule = Some(interval_at(Instant::now(), Duration::from_millis(100)));
        let (all_counters, is_stopped) = (Arc::from([Counters::default()]), Arc::default());
        let mut worker = Worker { number: 0, all_counters, is_stopped, schedule, began_at: None };
        worker.wait_until_due().await;
        tokio::time::advance(Duration::from_millis(500)).await;
        worker.count_outcome(Err(TimedOut { timeout: Duration::from_millis(500), retries: 0 }));
        // These are 400, 300, 200 and 100 ms overdue.
        for _ in 0..4 {
            worker.wait_until_due().await;
            worker.count_outcome(Ok(0));
        }
        assert_eq!(worker.all_counters[0].late.load(Ordering::Relaxed), 2);
    }
}
