//! The thread that writes changes to a node's journal, the files that store its Raft log.
//!
//! The thread takes all pending jobs, writes them with one call, syncs once, and then notifies
//! their waiters. After an error it stops writing: every later job fails with the same message, and
//! openraft stops the node.

use std::fmt;
use std::io;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};

use openraft::storage::LogFlushed;
use parking_lot::Mutex;
use tachometer::facade::openraft::Appending;
use tokio::sync::oneshot;

use super::journal::Journal;
use crate::profiler::profile_as_adapter;
use crate::raft::types::{Entry, LogId, Types, Vote};

/// The maximum number of jobs in one commit. openraft never has more than a few pending.
const MAX_JOBS_PER_COMMIT: usize = 64;

enum Change {
    Append(Vec<Entry>),
    SaveVote(Vote),
    Truncate(u64),
    Purge(LogId),
}

/// Receives the result of writing a change.
#[allow(
    clippy::large_enum_variant,
    reason = "nearly all waiters are appends, and boxing would allocate for each"
)]
enum Waiter {
    /// The guard that times the append for the metrics, and openraft's callback.
    Append(Appending, LogFlushed<Types>),
    Other(oneshot::Sender<io::Result<()>>),
}

impl Waiter {
    fn notify(self, result: io::Result<()>) {
        match self {
            Self::Append(appending, callback) => {
                if result.is_ok() {
                    profile_as_adapter(|| appending.durable());
                }
                callback.log_io_completed(result);
            }
            // The receiver is dropped when the node shuts down.
            Self::Other(sender) => {
                let _ = sender.send(result);
            }
        }
    }
}

type Job = (Change, Waiter);

/// A handle to the writer thread.
pub struct Writer {
    /// `None` once the writer is closed.
    jobs: Mutex<Option<Sender<Job>>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl fmt::Debug for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writer").field("is_open", &self.jobs.lock().is_some()).finish()
    }
}

impl Writer {
    pub fn start(journal: Journal) -> io::Result<Self> {
        let (sender, receiver) = mpsc::channel();
        let thread = thread::Builder::new()
            .name("tacho-log".to_owned())
            .spawn(move || write_until_closed(journal, &receiver))?;
        Ok(Self { jobs: Mutex::new(Some(sender)), thread: Mutex::new(Some(thread)) })
    }

    /// Completes the submitted jobs, and then stops the thread. Later jobs fail.
    pub fn close(&self) {
        self.jobs.lock().take();
        if let Some(thread) = self.thread.lock().take() {
            // Only a waiter's callback can panic, and that panic has already been reported.
            let _ = thread.join();
        }
    }

    /// Appends `entries`, and notifies `callback` when they are durable.
    pub fn append(&self, entries: Vec<Entry>, appending: Appending, callback: LogFlushed<Types>) {
        self.submit((Change::Append(entries), Waiter::Append(appending, callback)));
    }

    pub async fn save_vote(&self, vote: Vote) -> io::Result<()> {
        self.submit_and_wait(Change::SaveVote(vote)).await
    }

    pub async fn truncate(&self, from: u64) -> io::Result<()> {
        self.submit_and_wait(Change::Truncate(from)).await
    }

    pub async fn purge(&self, up_to: LogId) -> io::Result<()> {
        self.submit_and_wait(Change::Purge(up_to)).await
    }

    async fn submit_and_wait(&self, change: Change) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.submit((change, Waiter::Other(sender)));
        receiver.await.unwrap_or_else(|_| Err(closed_error()))
    }

    fn submit(&self, job: Job) {
        let unsent_job = match &*self.jobs.lock() {
            Some(jobs) => jobs.send(job).err().map(|error| error.0),
            None => Some(job),
        };
        if let Some((_, waiter)) = unsent_job {
            waiter.notify(Err(closed_error()));
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.close();
    }
}

fn closed_error() -> io::Error {
    io::Error::other("the log is closed")
}

fn write_until_closed(mut journal: Journal, jobs: &Receiver<Job>) {
    let mut waiters = Vec::new();
    let mut error_message: Option<String> = None;
    while let Ok(first) = jobs.recv() {
        let mut result = Ok(());
        let batch = std::iter::once(first).chain(jobs.try_iter()).take(MAX_JOBS_PER_COMMIT);
        for (change, waiter) in batch {
            waiters.push(waiter);
            if error_message.is_none() && result.is_ok() {
                result = add_to_journal(&mut journal, change);
            }
        }
        if error_message.is_none() {
            error_message =
                result.and_then(|()| journal.commit()).err().map(|error| error.to_string());
        }
        for waiter in waiters.drain(..) {
            waiter.notify(match &error_message {
                Some(message) => Err(io::Error::other(message.clone())),
                None => Ok(()),
            });
        }
    }
}

fn add_to_journal(journal: &mut Journal, change: Change) -> io::Result<()> {
    match change {
        Change::Append(entries) => journal.append(&entries),
        Change::SaveVote(vote) => journal.save_vote(vote),
        Change::Truncate(from) => journal.truncate(from),
        Change::Purge(up_to) => journal.purge(up_to),
    }
}
