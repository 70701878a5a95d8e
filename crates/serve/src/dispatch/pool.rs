//! The threads that handle API calls, so that the listener thread never blocks. Each kind of call
//! has a separate [`Queue`] and threads, so queries cannot delay alerts or the dashboard.
//!
//! The listener thread submits jobs, and collects the results when it is woken. That thread also
//! limits the number of jobs, so the queues can be unbounded. A job is cancelled soon after its
//! client disconnects or the listener stops.
//!
//! Once the pool is dropped, each thread exits after its current call. The threads are not joined,
//! because a data source that hangs must not block stopping the listener.

use super::{ApiCall, ApiError, Dispatcher, Queue};
use crate::limits::{
    HTTP_BACKEND_THREADS, HTTP_LIVE_GAP, HTTP_LIVE_TIME_LIMIT, HTTP_QUERY_THREADS,
};
use crate::reply::Reply;
use mio::Waker;
use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::Instant;
use tachometer_engine::resources::{CpuGuard, Work};
use tachometer_engine::runtime::spawn_thread;
use tachometer_support::sync::Mutex;
use tachometer_support::worker::Mailbox;

/// A call that has been submitted to the pool.
pub(crate) struct Job {
    pub(crate) connection_id: usize,
    pub(crate) call: ApiCall,
    /// Can be upgraded only while the client is waiting for the response.
    pub(crate) cancel_token: Weak<()>,
}

/// Jobs and their replies. The reply is `None` for a dashboard update that must be retried on the
/// query threads.
type FinishedJobs = VecDeque<(Job, Option<Reply>)>;

/// The jobs that wait for the threads of one [`Queue`]. A channel would be many times more code.
type Backlog = Mailbox<VecDeque<Job>>;

/// Waits for the next job. Returns `None` once `backlog` is stopped and empty.
fn next_job(backlog: &Backlog) -> Option<Job> {
    let is_idle = |jobs: &VecDeque<Job>| jobs.is_empty() && !backlog.is_stopping();
    backlog.wait_while(backlog.lock(), None, is_idle).pop_front()
}

/// Stops a [`Backlog`] when dropped.
#[derive(Default)]
struct Sender(Backlog);

impl Drop for Sender {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// A sender for each [`Queue`], and the list in which all threads return their results.
pub(crate) struct Pool {
    queries: Sender,
    status: Sender,
    dashboard: Sender,
    finished_jobs: Arc<Mutex<FinishedJobs>>,
}

impl Pool {
    /// Starts the threads. The dashboard queue has a thread only if the dashboard is enabled.
    pub(crate) fn start(
        dispatcher: &Arc<Dispatcher>,
        has_dashboard: bool,
        waker: &Arc<Waker>,
    ) -> io::Result<Pool> {
        let finished_jobs = Arc::new(Mutex::new(FinishedJobs::new()));
        // If spawning fails, dropping the senders stops the threads that already started.
        let start_queue = |name: &str, threads: usize| {
            let sender = Sender::default();
            for _ in 0..threads {
                let (dispatcher, backlog) = (dispatcher.clone(), sender.0.clone());
                let (results, waker) = (finished_jobs.clone(), waker.clone());
                spawn_thread(name, move || {
                    while let Some(mut job) = next_job(&backlog) {
                        if job.cancel_token.strong_count() == 0 {
                            continue;
                        }
                        let reply = job.run(&dispatcher);
                        results.lock().push_back((job, reply));
                        // Waking fails only if the listener has stopped.
                        let _ = waker.wake();
                    }
                })?;
            }
            io::Result::Ok(sender)
        };

        // Forwarding queries to a remote server (a backend) needs more threads, because each thread
        // spends most of its time waiting. The status queue gets a second thread, because a request
        // for the backend's alerts can block too.
        let (query_threads, status_threads) = if dispatcher.has_backend {
            (HTTP_BACKEND_THREADS, 2)
        } else {
            (HTTP_QUERY_THREADS, 1)
        };

        Ok(Pool {
            queries: start_queue("tachometer-query", query_threads)?,
            status: start_queue("tachometer-known", status_threads)?,
            dashboard: start_queue("tachometer-live", usize::from(has_dashboard))?,
            finished_jobs,
        })
    }

    pub(crate) fn submit(&self, job: Job) {
        let Sender(backlog) = match job.call.queue() {
            Queue::Queries => &self.queries,
            Queue::Status => &self.status,
            Queue::Dashboard => &self.dashboard,
        };
        backlog.update(|jobs| jobs.push_back(job));
    }

    /// Returns a finished job if there is one. Dashboard updates that were too slow for the
    /// dashboard's thread are resubmitted to the query threads instead.
    pub(crate) fn next_finished(&self) -> Option<(Job, Reply)> {
        loop {
            let finished = self.finished_jobs.lock().pop_front()?;
            match finished {
                (job, Some(reply)) => return Some((job, reply)),
                (job, None) => self.submit(job),
            }
        }
    }
}

impl Job {
    /// Handles the call. Returns `None` if it must be retried on the query threads.
    fn run(&mut self, dispatcher: &Dispatcher) -> Option<Reply> {
        let queue = self.call.queue();
        // Attribute this thread's CPU time to queries or to other HTTP requests (`Responses`).
        let _cpu_guard = CpuGuard::begin(match queue {
            Queue::Queries => Work::Queries,
            Queue::Status | Queue::Dashboard => Work::Responses,
        });

        // All dashboards share the dashboard queue's thread, so no update may occupy it for long.
        // An update that is evaluated locally times out after `HTTP_LIVE_GAP`, the minimum interval
        // between updates.
        let has_short_timeout = queue == Queue::Dashboard && !dispatcher.has_backend;
        let update_timeout = if has_short_timeout { HTTP_LIVE_GAP } else { HTTP_LIVE_TIME_LIMIT };
        let started = Instant::now();

        // Data sources are application code and may panic. The panic hook reports the panic.
        let handle =
            || dispatcher.handle(&self.call, Some(self.cancel_token.clone()), update_timeout);
        let reply = catch_unwind(AssertUnwindSafe(handle)).unwrap_or_else(|_| {
            let reason =
                "the evaluation panicked; see the panic message on the server's standard error";
            ApiError::new("internal", reason).into_reply()
        });

        self.call.is_slow = self.call.is_dashboard_update()
            && !dispatcher.has_backend
            && started.elapsed() >= HTTP_LIVE_GAP;
        // A slow update may have hit the short timeout, so discard the reply and retry the update.
        if has_short_timeout && self.call.is_slow { None } else { Some(reply) }
    }
}
