//! The log's own thread: opens the directory once the disk allows it, reads what it has, and then writes.

use super::directory::Directory;
use super::queue::Queue;
use super::reading::read_all;
use crate::held::Held;
use crate::store::Store;
use std::path::PathBuf;
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_engine::runtime::OwnThread;

/// Where a log is, and whose counts it gets.
#[derive(Debug)]
pub(crate) struct Place {
    pub(crate) path: PathBuf,
    pub(crate) disk_bytes: u64,
    pub(crate) run: u64,
    pub(crate) queue: Arc<Queue>,
}

/// A history's log. When it is dropped, all that waits is written and synced.
#[derive(Debug)]
pub(crate) struct OnDisk {
    pub(crate) queue: Arc<Queue>,
    thread: OwnThread,
}

impl OnDisk {
    /// Reads the directory into `held`, and goes on writing there. If it could not be opened, tries again.
    pub(crate) fn start(
        held: Arc<Held>,
        place: Place,
        directory: Result<Directory, String>,
    ) -> Result<OnDisk, Error> {
        if let Err(why) = &directory {
            place.queue.lock().refused = Some(why.clone());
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

fn run(held: Arc<Held>, place: &Place, mut directory: Result<Directory, String>) {
    let directory = loop {
        match directory {
            Ok(directory) => break directory,
            Err(why) => {
                if !place.queue.put_off(why) {
                    return;
                }
                let opened = Directory::open(&place.path);
                directory = opened.unwrap_or_else(|error| Err(error.to_string()));
            }
        }
    };
    let mut past = {
        let store = held.lock();
        let tiers: Vec<_> = store.tiers.iter().map(|tier| (tier.step, tier.span)).collect();
        Store::new(&tiers, store.max_bytes)
    };
    let ended = || place.queue.lock().stop && held.is_idle();
    let Some((opened, writer)) = read_all(&mut past, directory, place, &ended) else { return };
    held.adopt(past, opened);
    drop(held);
    writer.run();
}
