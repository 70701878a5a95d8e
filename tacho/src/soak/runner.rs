//! Runs a workload on threads of its own, so that the caller can give up on it if it hangs.
//!
//! A timeout around the workload's futures would not do. Dropping them closes the nodes' logs,
//! which waits for the disk, and blocked workers fire no timers.

use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Context;
use tokio::sync::oneshot;

use super::workload::{Settings, Workload};
use crate::run::{block_on, runtime, sleep_excluding_pauses};

/// The interval between checks of the workload.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A handle to a running workload.
#[derive(Debug)]
pub struct Runner {
    thread: JoinHandle<()>,
    started: oneshot::Receiver<()>,
    /// The error of a failed check. It is known even if the workload then fails to stop.
    failure: Arc<OnceLock<String>>,
    stop: oneshot::Sender<()>,
    finished: oneshot::Receiver<anyhow::Result<()>>,
}

impl Runner {
    /// Starts the workload on a new runtime with `workers` threads, without waiting for it.
    pub fn spawn<W: Workload>(settings: Settings, workers: u16) -> anyhow::Result<Self> {
        let (report_start, started) = oneshot::channel();
        let (stop, stopped) = oneshot::channel();
        let (report_finish, finished) = oneshot::channel();
        let failure = Arc::new(OnceLock::new());
        let thread_failure = failure.clone();
        let run = move || {
            let workload = drive::<W>(&settings, report_start, stopped, &thread_failure);
            let result = runtime(workers).and_then(|runtime| block_on(&runtime, workload));
            // Sending only fails if the caller has given up.
            let _ = report_finish.send(result);
        };
        let thread = thread::Builder::new().name("soak-workload".to_owned()).spawn(run);
        let thread = thread.context("cannot start a thread")?;
        Ok(Self { thread, started, failure, stop, finished })
    }

    /// Returns whether the workload has started. If not, [`Runner::stop`] returns the reason. Call
    /// this only once.
    pub async fn wait_for_start(&mut self) -> bool {
        (&mut self.started).await.is_ok()
    }

    /// Returns whether the workload has failed a check or ended by itself.
    pub fn has_failed(&self) -> bool {
        self.failure.get().is_some() || self.thread.is_finished()
    }

    /// Stops the workload, and returns a message for each of its failures. After `timeout`, its
    /// threads are left to end with the process.
    pub async fn stop(self, timeout: Duration) -> Vec<String> {
        let Self { failure, stop, finished, .. } = self;
        // Sending only fails if the workload is already stopping.
        let _ = stop.send(());
        let stop_error = tokio::select! {
            result = finished => match result {
                Ok(Ok(())) => None,
                Ok(Err(error)) => Some(format!("{error:#}")),
                Err(_) => Some("the workload panicked".to_owned()),
            },
            () = sleep_excluding_pauses(timeout) => Some(format!(
                "the workload did not stop within {timeout:?}, so its temporary files may remain"
            )),
        };
        failure.get().cloned().into_iter().chain(stop_error).collect()
    }
}

/// Starts the workload, checks it until a check fails or it is told to stop, and stops it.
async fn drive<W: Workload>(
    settings: &Settings,
    report_start: oneshot::Sender<()>,
    stopped: oneshot::Receiver<()>,
    failure: &OnceLock<String>,
) -> anyhow::Result<()> {
    let mut workload = W::start(settings).await?;
    // Sending only fails if the caller has given up.
    let _ = report_start.send(());
    tokio::select! {
        _ = stopped => {}
        error = check_until_failure(&mut workload) => {
            failure.get_or_init(|| format!("{error:#}"));
        }
    }
    workload.stop().await
}

async fn check_until_failure(workload: &mut impl Workload) -> anyhow::Error {
    loop {
        if let Err(error) = workload.check().await {
            return error;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
