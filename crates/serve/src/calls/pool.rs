//! The threads that answer calls, so that the one that serves goes on meanwhile. Each [`Lane`] has its own: nobody's alerts or live page wait
//! for others' queries.
//!
//! The worker sends jobs and takes what is done when it is woken; it bounds how many there are at once, so that channels need
//! not. A job ends soon once its client has left, also by the listener's end. Then the threads end, too: each after the call that it is at.
//! They are not joined: a source that does not return must not hold up whoever stops the listener.

use super::{Call, Calls, Lane, panicked};
use crate::site::Reply;
use crossbeam_channel::{Receiver, Sender, unbounded};
use mio::Waker;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::Instant;
use tachometer_engine::resources::{Work, Working};
use tachometer_limits::HTTP_LIVE_GAP;

/// A call, and whose it is: a connection, by its token, and what is gone once it does not wait any more.
pub(crate) struct Job {
    pub(crate) connection: usize,
    pub(crate) call: Call,
    pub(crate) asker: Weak<()>,
}

pub(crate) struct Pool {
    queries: Sender<Job>,
    known: Sender<Job>,
    live: Sender<Job>,
    done: Receiver<(Job, Option<Reply>)>,
}

/// What all threads of a pool have.
struct Answering {
    calls: Arc<Calls>,
    /// Answers; none to a tick that turned out to be slow.
    done: Sender<(Job, Option<Reply>)>,
    waker: Arc<Waker>,
}

impl Pool {
    /// Starts the threads; those for ticks only if there is a live page.
    pub(crate) fn start(calls: Arc<Calls>, has_page: bool, waker: Arc<Waker>) -> io::Result<Pool> {
        let (answers, done) = unbounded();
        let shared = Arc::new(Answering { calls, done: answers, waker });
        // If the system gives no thread, dropping the senders ends those before.
        let start = |name: &str, lane, wanted: bool| {
            let (jobs, waiting) = unbounded();
            for _ in 0..if wanted { shared.calls.threads(lane) } else { 0 } {
                let (shared, waiting) = (shared.clone(), waiting.clone());
                let thread = std::thread::Builder::new().name(name.to_owned());
                thread.spawn(move || shared.run(lane, &waiting))?;
            }
            io::Result::Ok(jobs)
        };
        Ok(Pool {
            queries: start("tachometer-query", Lane::Queries, true)?,
            known: start("tachometer-known", Lane::Known, true)?,
            live: start("tachometer-live", Lane::Live, has_page)?,
            done,
        })
    }

    pub(crate) fn submit(&self, job: Job) {
        let jobs = match job.call.lane() {
            Lane::Queries => &self.queries,
            Lane::Known => &self.known,
            Lane::Live => &self.live,
        };
        // The receivers live as long as their threads, which end after the pool.
        let _ = jobs.send(job);
    }

    /// What was answered since the last time. Ticks that turned out to be slow go on among queries.
    pub(crate) fn done(&self) -> Vec<(Job, Reply)> {
        let answered = self.done.try_iter().filter_map(|(job, reply)| match reply {
            Some(reply) => Some((job, reply)),
            None => {
                self.submit(job);
                None
            }
        });
        answered.collect()
    }
}

impl Answering {
    /// Runs one thread of a lane, until the pool is dropped.
    fn run(&self, lane: Lane, jobs: &Receiver<Job>) {
        for mut job in jobs {
            if job.asker.strong_count() == 0 {
                continue;
            }
            let _working = Working::begin(match lane {
                Lane::Queries => Work::Queries,
                Lane::Known | Lane::Live => Work::Pages,
            });
            let (began, patience) = (Instant::now(), self.calls.patience(lane, &job.call));
            // A source is the host's own code. The panic hook has shown the panic.
            let answer = AssertUnwindSafe(|| {
                self.calls.answer(&job.call, Some(job.asker.clone()), patience)
            });
            let reply = catch_unwind(answer).unwrap_or_else(|_| panicked());
            let was_slow = job.call.is_slow;
            job.call.is_slow = job.call.is_repeated()
                && !self.calls.is_elsewhere()
                && began.elapsed() >= HTTP_LIVE_GAP;
            let reply = (was_slow || !job.call.is_slow).then_some(reply);
            // Both fail only if the listener is gone.
            let _ = self.done.send((job, reply));
            let _ = self.waker.wake();
        }
    }
}
