//! The log's thread: opens the directory as soon as the disk allows, loads it, and then writes
//! rows.

use super::directory::Directory;
use super::queue::Queue;
use super::reading::load_directory;
use crate::held::Held;
use crate::store::Store;
use std::path::PathBuf;
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_engine::runtime::OwnThread;

/// The location and settings of a log. `run` is the ID of the registry.
#[derive(Debug)]
pub(crate) struct LogSettings {
    pub(crate) path: PathBuf,
    pub(crate) disk_bytes: u64,
    pub(crate) run: u64,
    pub(crate) queue: Arc<Queue>,
}

/// The handle of the log's thread. Dropping it writes and syncs all queued rows.
#[derive(Debug)]
pub(crate) struct OnDisk {
    pub(crate) queue: Arc<Queue>,
    thread: OwnThread,
}

impl OnDisk {
    /// Starts the thread, which loads the directory into `held` and then writes to it. If
    /// `directory` is an error, the thread retries opening it.
    pub(crate) fn start(
        held: Arc<Held>,
        place: LogSettings,
        directory: Result<Directory, String>,
    ) -> Result<OnDisk, Error> {
        if let Err(reason) = &directory {
            place.queue.lock().refused = Some(reason.clone());
        }
        let queue = place.queue.clone();
        let run = move || run(held, &place, directory);
        let thread = OwnThread::spawn("tachometer-history", "start the history thread", run)?;
        Ok(OnDisk { queue, thread })
    }
}

impl Drop for OnDisk {
    fn drop(&mut self) {
        self.thread.stop(|| {
            self.queue.lock().stop = true;
            self.queue.work.notify_one();
        });
    }
}

fn run(held: Arc<Held>, place: &LogSettings, mut directory: Result<Directory, String>) {
    let directory = loop {
        match directory {
            Ok(directory) => break directory,
            Err(reason) => {
                if !place.queue.wait_to_retry(reason) {
                    return;
                }
                let opened = Directory::open(&place.path);
                directory = opened.unwrap_or_else(|error| Err(error.to_string()));
            }
        }
    };
    let mut loaded = {
        let store = held.lock();
        let tiers: Vec<_> = store.tiers.iter().map(|tier| (tier.step, tier.span)).collect();
        Store::new(&tiers, store.max_bytes)
    };
    let is_cancelled = || place.queue.lock().stop && held.is_idle();
    let Some((opened, writer)) = load_directory(&mut loaded, directory, place, &is_cancelled)
    else {
        return;
    };
    held.adopt(loaded, opened);
    drop(held);
    writer.run();
}
