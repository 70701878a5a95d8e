//! The log's thread: opens the directory, loads it, and writes rows. If the directory cannot
//! be opened, for example because the disk is full, the thread retries until it succeeds.

use super::directory::Directory;
use super::queue::Queue;
use super::startup::Startup;
use crate::limits::{
    MAX_SEGMENT_BYTES, MIN_SEGMENT_BYTES, RECENT_LOG_BYTES, SEGMENTS_PER_LOG, SMALL_LOG_BYTES,
};
use crate::owner::StoreOwner;
use std::path::PathBuf;
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_engine::runtime::spawn_error;
use tachometer_support::worker::{Mailbox, Worker};

/// The location and settings of a log.
#[derive(Debug)]
pub(crate) struct LogSettings {
    pub(crate) path: PathBuf,
    /// The limit on the total size of the files.
    pub(crate) disk_bytes: u64,
    /// The random ID of the registry whose snapshots are written.
    pub(crate) registry_id: u64,
    pub(crate) queue: Arc<Queue>,
}

impl LogSettings {
    /// The size at which a segment is full.
    pub(super) fn segment_bytes(&self) -> usize {
        ((self.disk_bytes / SEGMENTS_PER_LOG) as usize).clamp(MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES)
    }
}

/// The handle of the log's thread. When it is dropped, all queued rows are written and synced.
#[derive(Debug)]
pub(crate) struct LogThread {
    pub(crate) queue: Arc<Queue>,
    thread: Worker,
}

impl LogThread {
    /// Starts the thread, which loads the directory into `owner` and then writes new rows to disk.
    /// If `directory` is an error, the thread retries opening the directory.
    pub(crate) fn start(
        owner: Arc<StoreOwner>,
        settings: LogSettings,
        directory: Result<Directory, String>,
    ) -> Result<LogThread, Error> {
        if let Err(reason) = &directory {
            settings.queue.lock().last_error = Some(reason.clone());
        }
        let queue = settings.queue.clone();
        let body = move |_: &Mailbox| load_and_write(owner, settings, directory);
        let attempt = "start the history thread";
        let thread = Worker::spawn("tachometer-history", attempt, Mailbox::default(), body)
            .map_err(spawn_error)?;
        Ok(LogThread { queue, thread })
    }
}

impl Drop for LogThread {
    fn drop(&mut self) {
        // The thread does not exist in a forked child, so there is nothing to stop there.
        if !self.thread.is_forked() {
            self.queue.lock().should_stop = true;
            self.queue.work.notify_one();
            self.thread.join();
        }
    }
}

/// The body of the log's thread.
fn load_and_write(
    owner: Arc<StoreOwner>,
    settings: LogSettings,
    mut directory: Result<Directory, String>,
) {
    let queue = settings.queue.clone();
    let directory = loop {
        match directory {
            Ok(directory) => break directory,
            Err(reason) if !queue.wait_to_retry(&reason) => return,
            Err(_) => {}
        }
        // `open` returns a permanent failure as its outer error, and a temporary failure as its
        // inner error. The history is already running, so both kinds are retried.
        directory = Directory::open(&settings.path).unwrap_or_else(|error| Err(error.to_string()));
    };

    let mut startup = Startup::new(owner, directory, settings);
    startup.start_writing(SMALL_LOG_BYTES);
    startup.finish_killed_runs();
    startup.load_recent(RECENT_LOG_BYTES);
    if let Some(writer) = startup.load_all() {
        writer.run();
    }
}
