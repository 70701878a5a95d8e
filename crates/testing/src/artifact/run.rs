//! The artifact (the JSON report file) of a test run in progress.
//!
//! Adding data updates the contents and wakes a writer thread, so the disk never delays a thread
//! whose latency is measured. The writer limits how often it writes, but always writes the latest
//! change eventually. The final status and panics are written by the calling thread.
//!
//! There are two locks: `contents`, held briefly, and `write_lock`, held while the file is written.
//! `write_lock` is acquired before the contents are rendered, so that older contents never replace
//! newer ones.

use super::contents::{Contents, Fact, Status};
use super::{file, panics};
use crate::limits::ARTIFACT_PERIOD;
use crate::{ProcessMemory, SoakReport};
use crossbeam_channel::{Receiver, Sender, bounded, select};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::ThreadId;
use std::time::{Duration, Instant};
use tachometer_engine::diagnostics::{Part, WriteStatus};
use tachometer_engine::runtime::{EngineHandle, SystemClock, spawn_error};
use tachometer_engine::{Clock, Error, Snapshot};
use tachometer_records::is_transient;
use tachometer_support::sync::{Mutex, MutexGuard};
use tachometer_support::worker::{Mailbox, Worker};

/// A run in progress and its report file. See the [module documentation](super) for an example.
///
/// Adding data does not wait for the disk and never fails. The data is written within
/// [`ARTIFACT_PERIOD`], or immediately by [`Artifact::flush`]. A failed write is counted and
/// retried, and [`Artifact::last_error`] returns its error.
///
/// If the artifact is dropped without a call to [`pass`](Artifact::pass), [`fail`](Artifact::fail)
/// or [`stop`](Artifact::stop), the run fails. If the thread that created it panics, the run fails
/// immediately with the panic message, even if the panic is caught. For panics on other threads,
/// see [`ArtifactBuilder::watch_process`].
///
/// The file belongs to the process that created the artifact. In a forked child, neither a drop nor
/// a panic writes to it.
#[derive(Debug)]
#[must_use = "the run ends when the artifact is dropped"]
pub struct Artifact {
    shared: Arc<LiveRun>,
    writer: Worker,
    /// Dropping this sender stops the writer. It is `None` once the writer has been stopped.
    stop: Option<Sender<()>>,
}

/// A builder for an [`Artifact`].
#[derive(Clone, Debug)]
#[must_use = "the file is not written until `create` is called"]
pub struct ArtifactBuilder {
    name: String,
    run_id: Option<String>,
    seed: Option<u64>,
    facts: Vec<(String, Fact)>,
    clock: Option<Arc<dyn Clock>>,
    /// See [`ArtifactBuilder::watch_process`].
    watches_process: bool,
}

/// The state that an artifact shares with its writer thread and the panic hook.
#[derive(Debug)]
pub(super) struct LiveRun {
    path: PathBuf,
    clock: Arc<dyn Clock>,
    /// The ID of the process that created the artifact.
    process_id: u32,
    /// The thread whose panic fails the run.
    owner_thread: ThreadId,
    /// Whether panics of other threads are reported too.
    watches_process: bool,
    contents: Mutex<Contents>,
    /// Wakes the writer thread. The channel holds a message while there are unwritten changes.
    write_requests: Sender<()>,
    write_lock: Mutex<()>,
    last_error: Mutex<Option<Error>>,
    /// Logs when writes start to fail and when they recover.
    write_status: Arc<WriteStatus>,
}

impl ArtifactBuilder {
    /// Records the run's random seed.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Sets the run's unique ID. The default is random.
    pub fn run_id(mut self, id: impl Into<String>) -> Self {
        self.run_id = Some(id.into());
        self
    }

    /// Records a setting of the run.
    pub fn fact(mut self, name: impl Into<String>, fact: impl Into<Fact>) -> Self {
        self.facts.push((name.into(), fact.into()));
        self
    }

    /// Uses `clock` instead of the system clock.
    pub fn clock(mut self, clock: impl Clock + 'static) -> Self {
        self.clock = Some(Arc::new(clock));
        self
    }

    /// Counts panics on all threads of the process and records them as events.
    ///
    /// Use this only if the process performs a single run. In a test binary, the artifact would
    /// also report the panics of other tests.
    pub fn watch_process(mut self) -> Self {
        self.watches_process = true;
        self
    }

    /// Starts the run and writes its file before returning. An existing artifact at `path` is
    /// replaced.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written, `path` holds something other than an
    /// artifact, or the writer thread cannot be started. A full or read-only disk is not an error:
    /// the run continues, and the file is written as soon as possible.
    pub fn create(self, path: impl AsRef<Path>) -> Result<Artifact, Error> {
        let path = path.as_ref().to_owned();
        file::check_replaceable(&path)?;

        let clock = self.clock.unwrap_or_else(|| Arc::new(SystemClock::new()));
        let run_id = self.run_id.unwrap_or_else(random_id);
        let mut contents = Contents::new(self.name, run_id, self.seed, clock.now());
        for (name, fact) in self.facts {
            contents.set_fact(name, fact);
        }

        // A run belongs to no engine. With the default `EngineHandle`, failed writes are only
        // logged.
        let write_status =
            WriteStatus::new("the artifact", &path, &EngineHandle::default(), Part::Engine);
        let (write_requests, requests) = bounded(1);
        let shared = Arc::new(LiveRun {
            path,
            clock,
            process_id: std::process::id(),
            owner_thread: std::thread::current().id(),
            watches_process: self.watches_process,
            contents: Mutex::new(contents),
            write_requests,
            write_lock: Mutex::default(),
            last_error: Mutex::default(),
            write_status,
        });

        match shared.write() {
            Err(Error::Io { kind, .. }) if is_transient(kind) => shared.request_write(),
            result => result?,
        }
        panics::register(&shared);

        let writer_shared = shared.clone();
        let (stop, stopped) = bounded(0);
        let run = move |_: &Mailbox| writer_shared.run_writer(&requests, &stopped);
        let attempt = "start the artifact writer thread";
        let writer = Worker::spawn("tachometer-artifact", attempt, Mailbox::default(), run)
            .map_err(spawn_error)?;
        Ok(Artifact { shared, writer, stop: Some(stop) })
    }
}

/// Returns 128 random bits in hexadecimal.
fn random_id() -> String {
    use std::hash::{BuildHasher as _, RandomState};
    let random_u64 = || RandomState::new().hash_one((std::process::id(), Instant::now()));
    format!("{:016x}{:016x}", random_u64(), random_u64())
}

impl Artifact {
    /// Returns a builder for a run with the given name.
    pub fn builder(name: impl Into<String>) -> ArtifactBuilder {
        ArtifactBuilder {
            name: name.into(),
            run_id: None,
            seed: None,
            facts: Vec::new(),
            clock: None,
            watches_process: false,
        }
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.shared.path
    }

    /// Records a measurement or setting of the run, replacing any earlier one with the same name.
    pub fn fact(&self, name: impl Into<String>, fact: impl Into<Fact>) {
        self.shared.update(|contents, _| contents.set_fact(name.into(), fact.into()));
    }

    /// Adds an event at the current time.
    pub fn event(&self, name: impl Into<String>, text: impl Into<String>) {
        self.shared
            .update(|contents, elapsed| contents.add_event(elapsed, name.into(), text.into()));
    }

    /// Adds a memory reading at the current time.
    pub fn memory(&self, memory: ProcessMemory) {
        self.shared.update(|contents, elapsed| contents.add_reading(elapsed, memory));
    }

    /// Sets the run's metrics, replacing the previous snapshot.
    pub fn metrics(&self, snapshot: &Arc<Snapshot>) {
        self.shared.update(|contents, _| contents.metrics = Some(snapshot.clone()));
    }

    /// Stores the windows of a soak test, replacing earlier ones, and its
    /// [figures](SoakReport::figures) as facts such as `soak_memory_growth`. This does not change the
    /// status of the run. [`Run::read_with_windows`](super::Run::read_with_windows) reads them back.
    pub fn windows(&self, report: &SoakReport) {
        self.shared.update(|contents, _| {
            contents.windows = report.windows().to_vec();
            for (name, value) in report.figures() {
                let name = format!("soak_{}", name.replace([' ', '-'], "_"));
                contents.set_fact(name, Fact::Text(value.clone()));
            }
        });
    }

    /// Returns the number of panics, including caught ones, on the creating thread since the run
    /// started. With [`ArtifactBuilder::watch_process`], this covers all threads.
    pub fn panics(&self) -> u64 {
        self.shared.contents.lock().panics
    }

    /// Returns the duration of the run so far.
    pub fn elapsed(&self) -> Duration {
        let started = self.shared.contents.lock().started.elapsed;
        self.shared.clock.now().elapsed.saturating_sub(started)
    }

    /// Returns the error of the last write, if it failed.
    pub fn last_error(&self) -> Option<Error> {
        self.shared.last_error.lock().clone()
    }

    /// Writes the file immediately.
    ///
    /// # Errors
    /// Returns an error if the write fails. The previous file is left intact.
    pub fn flush(&self) -> Result<(), Error> {
        self.shared.write()
    }

    /// Ends the run as passed. If the thread that created the artifact has panicked, the run has
    /// already failed, and keeps that status.
    ///
    /// # Errors
    /// Returns an error if the write fails. The previous file is left intact, with its old status.
    pub fn pass(self) -> Result<(), Error> {
        self.end(Status::Passed, None)
    }

    /// Ends the run as failed.
    ///
    /// # Errors
    /// See [`Artifact::pass`].
    pub fn fail(self, error: impl Into<String>) -> Result<(), Error> {
        self.end(Status::Failed, Some(error.into()))
    }

    /// Ends the run as stopped: it was interrupted on request, without having failed.
    ///
    /// # Errors
    /// See [`Artifact::pass`].
    pub fn stop(self) -> Result<(), Error> {
        self.end(Status::Stopped, None)
    }

    /// Stops the writer and writes the final status. An earlier failure is never overwritten.
    fn end(mut self, status: Status, error: Option<String>) -> Result<(), Error> {
        self.stop_writer();
        self.shared.update(|contents, _| match error {
            Some(error) => contents.fail(error),
            None if contents.status == Status::Running => contents.status = status,
            None => {}
        });
        self.shared.write()
    }

    /// Stops the writer thread and waits for it. Does nothing in a forked child, which does not
    /// inherit that thread.
    fn stop_writer(&mut self) {
        if !self.writer.is_forked() {
            self.stop = None;
            self.writer.join();
        }
    }
}

impl Drop for Artifact {
    fn drop(&mut self) {
        // If `stop` is `None`, `end` has already stopped the writer and written the final status.
        if self.stop.is_none() {
            return;
        }
        if self.shared.is_in_forked_child() {
            // Leak the sender. Dropping it would take the channel's lock, which never gets
            // released in the child if the writer held it at the time of the fork.
            std::mem::forget(self.stop.take());
            return;
        }
        self.stop_writer();
        {
            let mut contents = self.shared.contents.lock();
            if contents.status == Status::Running {
                let reason = if std::thread::panicking() {
                    "the thread that owned the artifact panicked"
                } else {
                    "the artifact was dropped without a verdict"
                };
                contents.fail(reason.to_owned());
            }
        }
        // A destructor cannot return the error.
        let _ = self.shared.write();
    }
}

impl LiveRun {
    fn is_in_forked_child(&self) -> bool {
        std::process::id() != self.process_id
    }

    /// Updates the contents and wakes the writer. `apply` receives the time since the run started.
    fn update(&self, apply: impl FnOnce(&mut Contents, Duration)) {
        let now = self.clock.now();
        let mut contents = self.contents.lock();
        let elapsed = now.elapsed.saturating_sub(contents.started.elapsed);
        apply(&mut contents, elapsed);
        drop(contents);
        self.request_write();
    }

    fn request_write(&self) {
        // A full channel already holds a request.
        let _ = self.write_requests.try_send(());
    }

    /// The writer thread's loop, which writes changes at most once per `ARTIFACT_PERIOD`.
    fn run_writer(&self, requests: &Receiver<()>, stop: &Receiver<()>) {
        let mut next_write = Instant::now();
        // Both closures block, and return `false` if the writer must stop.
        let wait_for_change = || select! { recv(requests) -> _ => true, recv(stop) -> _ => false };
        let wait_until = |time: Instant| stop.recv_deadline(time).is_err_and(|e| e.is_timeout());
        while wait_for_change() && wait_until(next_write) {
            // This write includes the changes made while waiting, so discard their request.
            let _ = requests.try_recv();
            if self.write().is_err() {
                self.request_write();
            }
            next_write = Instant::now() + ARTIFACT_PERIOD;
        }
    }

    fn write(&self) -> Result<(), Error> {
        let write_lock = self.write_lock.lock();
        let json = self.contents.lock().render(self.clock.now());
        self.write_file(&json, write_lock)
    }

    /// Replaces the file with `json`, and records the outcome. The guard shows that the caller
    /// holds `write_lock`.
    fn write_file(&self, json: &[u8], _write_lock: MutexGuard<'_, ()>) -> Result<(), Error> {
        let result = file::replace(&self.path, json);
        let result =
            result.map_err(|error| file::io_error("write the artifact", &self.path, &error));
        self.write_status.set(result.as_ref().err().map(Error::to_string));
        *self.last_error.lock() = result.clone().err();
        if result.is_err() {
            self.contents.lock().failed_writes += 1;
        }
        result
    }

    /// Records a panic, on the panicking thread. That thread may hold one of this artifact's locks,
    /// so the locks are acquired with a timeout.
    pub(super) fn record_panic(&self, thread: ThreadId, text: &str) {
        if self.is_in_forked_child() || (thread != self.owner_thread && !self.watches_process) {
            return;
        }
        let write_lock = panics::lock_with_timeout(&self.write_lock);
        let Some(mut contents) = panics::lock_with_timeout(&self.contents) else { return };
        let now = self.clock.now();
        let elapsed = now.elapsed.saturating_sub(contents.started.elapsed);
        contents.panics += 1;
        contents.add_event(elapsed, "panic".to_owned(), text.to_owned());
        if thread == self.owner_thread && contents.status == Status::Running {
            contents.fail(text.to_owned());
        }

        // If the write lock was not acquired, the panic reaches the file with the writer's next
        // write, or in `drop`.
        let Some(write_lock) = write_lock else { return };
        let json = contents.render(now);
        drop(contents);
        let _ = self.write_file(&json, write_lock);
    }
}
