//! The threads that handle calls, so that the listener thread never blocks on one. Each [`Lane`]
//! has its own threads, so queries cannot delay alerts or the dashboard.
//!
//! The listener thread submits jobs, and collects the results when it is woken. That thread also
//! limits the number of jobs, so the channels can be unbounded. A job is cancelled soon after its
//! client disconnects or the listener stops.
//!
//! Once the pool is dropped, each thread exits after its current call. The threads are not joined,
//! because a source that hangs must not block stopping the listener.

use super::{Call, Calls, Lane, panicked};
use crate::service::Reply;
use crossbeam_channel::{Receiver, Sender, unbounded};
use mio::Waker;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::Instant;
use tachometer_engine::resources::{Work, Working};
use tachometer_engine::runtime::spawn_thread;
use tachometer_support::limits::HTTP_LIVE_GAP;

/// A call, and the `mio` token of the connection that made it. `requester` can no longer be
/// upgraded once the client stops waiting.
pub(crate) struct Job {
    pub(crate) connection: usize,
    pub(crate) call: Call,
    pub(crate) requester: Weak<()>,
}

pub(crate) struct Pool {
    queries: Sender<Job>,
    status: Sender<Job>,
    live: Sender<Job>,
    done: Receiver<(Job, Option<Reply>)>,
}

/// The state that all threads of a pool share.
struct Shared {
    calls: Arc<Calls>,
    /// Finished jobs. The reply is `None` for a tick (dashboard update) that must be retried on the
    /// query threads.
    done: Sender<(Job, Option<Reply>)>,
    waker: Arc<Waker>,
}

impl Pool {
    /// Starts the threads. The live lane has threads only if the dashboard is enabled.
    pub(crate) fn start(
        calls: Arc<Calls>,
        has_dashboard: bool,
        waker: Arc<Waker>,
    ) -> io::Result<Pool> {
        let (results, done) = unbounded();
        let shared = Arc::new(Shared { calls, done: results, waker });
        // If spawning fails, dropping the senders stops the threads that already started.
        let start = |name: &str, lane, enabled: bool| {
            let (jobs, receiver) = unbounded();
            for _ in 0..if enabled { shared.calls.threads(lane) } else { 0 } {
                let (shared, receiver) = (shared.clone(), receiver.clone());
                spawn_thread(name, move || shared.run(lane, &receiver))?;
            }
            io::Result::Ok(jobs)
        };
        Ok(Pool {
            queries: start("tachometer-query", Lane::Queries, true)?,
            status: start("tachometer-known", Lane::Status, true)?,
            live: start("tachometer-live", Lane::Live, has_dashboard)?,
            done,
        })
    }

    pub(crate) fn submit(&self, job: Job) {
        let jobs = match job.call.lane() {
            Lane::Queries => &self.queries,
            Lane::Status => &self.status,
            Lane::Live => &self.live,
        };
        // This cannot fail: the threads hold the receivers and outlive the pool.
        let _ = jobs.send(job);
    }

    /// Returns the jobs that finished since the last call, and resubmits slow ticks to the query
    /// threads.
    pub(crate) fn take_finished(&self) -> Vec<(Job, Reply)> {
        let mut finished = Vec::new();
        for (job, reply) in self.done.try_iter() {
            match reply {
                Some(reply) => finished.push((job, reply)),
                None => self.submit(job),
            }
        }
        finished
    }
}

impl Shared {
    /// Runs one thread of a lane, until the pool is dropped.
    fn run(&self, lane: Lane, jobs: &Receiver<Job>) {
        for mut job in jobs {
            if job.requester.strong_count() == 0 {
                continue;
            }
            let _working = Working::begin(match lane {
                Lane::Queries => Work::Queries,
                Lane::Status | Lane::Live => Work::Pages,
            });
            let (started, timeout) = (Instant::now(), self.calls.timeout(lane, &job.call));
            // Sources are application code and may panic. The panic hook reports it.
            let answer = AssertUnwindSafe(|| {
                self.calls.answer(&job.call, Some(job.requester.clone()), timeout)
            });
            let reply = catch_unwind(answer).unwrap_or_else(|_| panicked());
            let was_slow = job.call.is_slow;
            job.call.is_slow = job.call.is_repeated()
                && !self.calls.uses_backend()
                && started.elapsed() >= HTTP_LIVE_GAP;
            // A tick that has just turned out to be slow may have hit the short timeout of the live
            // lane, so discard the reply and retry the tick on the query threads.
            let reply = (was_slow || !job.call.is_slow).then_some(reply);
            // Sending and waking fail only if the listener has stopped.
            let _ = self.done.send((job, reply));
            let _ = self.waker.wake();
        }
    }
}
