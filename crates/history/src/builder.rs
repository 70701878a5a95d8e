//! [`HistoryBuilder`], which validates the settings of a history and starts it.

use crate::conditions::Conditions;
use crate::ending::Ending;
use crate::limits::{
    DEFAULT_HISTORY_BYTES, DEFAULT_HISTORY_DISK_BYTES, DEFAULT_HISTORY_TIERS, EXIT_TIMEOUT,
    HISTORY_PATIENCE, LOADING_GRACE, MAX_HISTORY_SPAN, MAX_HISTORY_TIERS, MIN_HISTORY_BYTES,
    MIN_HISTORY_DISK_BYTES, MIN_HISTORY_STEP,
};
use crate::log::{Directory, LogSettings, LogThread, Queue, load_read_only};
use crate::metrics::SelfMetrics;
use crate::owner::{Backlog, StoreOwner};
use crate::store::Store;
use crate::store::feed::{StartState, StartTime};
use crate::store::timeline::millis;
use crate::{History, SharedStore, panic_hook};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
#[cfg(feature = "promql")]
use tachometer_engine::external::request_scrape_times;
use tachometer_engine::resources::{Claim, MemoryPart, Throttle, Work, within_cgroup};
use tachometer_engine::runtime::{EngineExt as _, registry_age, registry_id};
use tachometer_engine::{Engine, Error};

/// A builder for a [`History`].
#[derive(Clone, Debug)]
#[must_use = "no history is kept until `start` is called"]
pub struct HistoryBuilder {
    /// The step and span of each tier, finest first.
    tiers: Vec<(Duration, Duration)>,
    max_bytes: usize,
    directory: Option<PathBuf>,
    disk_bytes: u64,
}

impl HistoryBuilder {
    pub(crate) fn new() -> Self {
        HistoryBuilder {
            tiers: Vec::new(),
            max_bytes: within_cgroup(DEFAULT_HISTORY_BYTES).max(MIN_HISTORY_BYTES),
            directory: None,
            disk_bytes: DEFAULT_HISTORY_DISK_BYTES,
        }
    }

    /// Adds a tier that stores one row per `step` and retains it for `span`. Add tiers from finest
    /// to coarsest.
    ///
    /// The finest tier stores every snapshot; its step is only the expected snapshot interval. A
    /// coarser tier stores the last snapshot of each step.
    ///
    /// If no tier is added, the history uses
    /// [`DEFAULT_HISTORY_TIERS`](crate::limits::DEFAULT_HISTORY_TIERS): one second for
    /// 15 minutes, and 15 seconds for 24 hours.
    pub fn tier(mut self, step: Duration, span: Duration) -> Self {
        self.tiers.push((step, span));
        self
    }

    /// Sets the memory limit, in bytes. Defaults to
    /// [`DEFAULT_HISTORY_BYTES`](crate::limits::DEFAULT_HISTORY_BYTES), or to a
    /// quarter of the memory limit of the process's control group if that is less.
    ///
    /// Without a directory, a coarser tier that had to be emptied at this limit pauses for half of
    /// the finer tier's retention. The slowest operations get an eighth of the limit, which is
    /// divided equally among the tiers.
    pub fn max_bytes(mut self, bytes: usize) -> Self {
        self.max_bytes = bytes;
        self
    }

    /// Also stores the history in a directory, so that it survives a restart. See "On disk"
    /// in the documentation of `tachometer::history`.
    ///
    /// The directory is created if it does not exist. Only one history can use it at a time.
    ///
    /// It is loaded in the background. New samples are written once its newest files are loaded, and
    /// dropping the history waits for that. A read of a range that is not loaded waits up to a
    /// minute. Rules and queries of `RuleManager::source` wait only during the first half second,
    /// unless the engine has a manual clock.
    pub fn directory(mut self, path: impl Into<PathBuf>) -> Self {
        self.directory = Some(path.into());
        self
    }

    /// Sets the size limit of the directory, in bytes. Defaults to
    /// [`DEFAULT_HISTORY_DISK_BYTES`](crate::limits::DEFAULT_HISTORY_DISK_BYTES).
    pub fn disk_bytes(mut self, bytes: u64) -> Self {
        self.disk_bytes = bytes;
        self
    }

    /// Starts storing the snapshots of `engine`, beginning with its latest one.
    ///
    /// Any history in the [directory](Self::directory) is loaded in the background; see
    /// [`History::loaded`].
    ///
    /// # Errors
    ///
    /// Returns an error if:
    ///
    /// - a setting is out of range;
    /// - the engine's registry has a conflicting metric with a name that the history needs;
    /// - the directory is inaccessible, is in use by another process, or contains unrelated files
    ///   or a segment from another version.
    ///
    /// A full or read-only disk is not an error. The history continues in memory, and starts
    /// writing as soon as it can.
    pub fn start(self, engine: &Engine) -> Result<History, Error> {
        let tiers = self.validated_tiers()?;
        // The process's memory budget may grant less than `max_bytes`.
        let claim = Claim::new(MemoryPart::History, self.max_bytes);
        let store = Store::new(&tiers, claim.limit());
        #[cfg(feature = "promql")]
        request_scrape_times(engine.registry());

        // Each registry has a random ID, which is stored with its rows. Comparing the IDs shows
        // whether the last rows in the directory came from this registry.
        let handle = engine.handle();
        let registry_id = registry_id(engine.registry());
        // `Directory::open` returns a nested `Result`. The inner error is a temporary failure, such
        // as a full disk, and does not keep the history from starting.
        let directory = self.directory.as_deref().map(Directory::open).transpose()?;
        let open_directory = directory.as_ref().and_then(|directory| directory.as_ref().ok());
        let is_same_registry =
            open_directory.is_some_and(|directory| directory.registry_id() == Some(registry_id));
        let conditions = Conditions::new(&handle, self.disk_bytes);
        if let Some(Err(reason)) = &directory {
            conditions.report_open_failure(reason);
        }

        // All series were zero when the registry was created. A manual clock cannot measure how
        // long ago that was, so the engine's start is used instead.
        let start_time = if handle.is_manual() {
            StartTime::EngineStart
        } else {
            StartTime::At(millis(handle.now().unix.saturating_sub(registry_age(engine.registry()))))
        };
        let shared = Arc::new(SharedStore {
            conditions: Some(conditions),
            owner: Arc::new(StoreOwner::new(store)),
            metrics: SelfMetrics::register(engine.registry(), directory.is_some())?,
            _ending: if directory.is_some() { Ending::register(engine)? } else { None },
            log: OnceLock::new(),
            is_manual: handle.is_manual(),
            claim,
            throttle: Throttle::new(Work::History),
        });

        // A peak (a recent extreme of a gauge or histogram) appears in snapshots only for a limited
        // time. Each tier stores one snapshot per step, so consecutive rows are less than two steps
        // apart. A peak that is kept for twice the coarsest step therefore reaches every tier.
        let coarsest_step_ms = tiers.last().map_or(0, |(step, _)| step.unsigned_abs());
        handle.keep_peaks_for(Duration::from_millis(2 * coarsest_step_ms));

        // With a manual clock, results must not depend on the speed of loading. A new directory
        // has no rows that a read could miss.
        let has_rows = open_directory.is_some_and(|directory| directory.registry_id().is_some());
        let grace = if has_rows && !handle.is_manual() { LOADING_GRACE } else { HISTORY_PATIENCE };
        let grace_end = Instant::now() + grace;

        let subscriber = Arc::downgrade(&shared);
        handle.subscribe(subscriber, |latest, is_first_engine| {
            let latest = latest.map(|_| handle.latest());
            let now = handle.now();
            let start = StartState { now, latest, is_first_engine, start_time, is_same_registry };
            let mut store = shared.owner.lock();
            store.store_mut().attach_to_engine(&start);
            let engine = handle.clone();
            // The directory is loaded into a separate store. The backlog keeps the snapshots that
            // arrive in the meantime, so that they can be added to that store too.
            store.backlog =
                open_directory.map(|_| Backlog { engine, start, grace_end, items: Vec::new() });
        });

        if let Some((path, directory)) = self.directory.zip(directory) {
            let queue = Arc::new(Queue::new(tiers.len()));
            // The writer must still find its files if the working directory changes.
            let path = std::path::absolute(&path).unwrap_or(path);
            let settings = LogSettings { path, disk_bytes: self.disk_bytes, registry_id, queue };
            let _ = shared.log.set(LogThread::start(shared.owner.clone(), settings, directory)?);
            let subscriber = Arc::downgrade(&shared);
            handle.finish_at_exit(subscriber, EXIT_TIMEOUT);
            // The panic hook takes a snapshot, but with a manual clock only the application may
            // take snapshots.
            if !handle.is_manual() {
                panic_hook::watch(handle, &shared);
            }
        }
        Ok(History { shared, is_patient: true })
    }

    /// Opens the history in the [directory](Self::directory) read-only.
    ///
    /// This does not lock, write or wait for anything, and no snapshots are added. The process that
    /// writes to the directory can be running, hung or dead. The result contains what that process
    /// had written at the time of this call, with the tiers that it used. Run queries at [the time
    /// of the last snapshot](History::kept).
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Engine, History, ManualClock, Registry};
    /// # let folder = std::env::temp_dir().join(format!("tachometer-doc-open-{}", std::process::id()));
    /// let registry = Registry::new();
    /// let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    /// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    /// let history = History::builder().directory(&folder).start(&engine)?;
    /// registry.counter("jobs_total", "Jobs.")?.add(5);
    /// clock.advance(Duration::from_secs(1));
    /// engine.refresh();
    /// history.flush(Duration::from_secs(5))?;
    /// // In another process, while the first one is running:
    /// let seen = History::builder().directory(&folder).open()?;
    /// assert_eq!(seen.window("jobs_total", &[], Duration::from_secs(60))?.increase()?, 5);
    /// # std::fs::remove_dir_all(folder)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error if no directory was set, or if the directory cannot be read, contains no
    /// history or contains a history from another version.
    pub fn open(self) -> Result<History, Error> {
        self.open_with_progress(|_, _| {})
    }

    /// Like [`open`](Self::open), and calls `progress` after each row with the number of bytes read
    /// so far and the total number of bytes.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`open`](Self::open).
    pub fn open_with_progress(self, mut progress: impl FnMut(u64, u64)) -> Result<History, Error> {
        let reason = "no directory is set; specify the history directory of a process".to_owned();
        let path = self.directory.ok_or(Error::InvalidSetting { setting: "directory", reason })?;
        let claim = Claim::new(MemoryPart::History, self.max_bytes);
        let (store, load_report) = load_read_only(&path, claim.limit(), &mut progress)?;
        claim.set_used(store.bytes());
        let history = History::detached(store, claim);
        let _ = history.shared.owner.load_report.set(load_report);
        Ok(history)
    }

    /// Validates the settings, and returns the step and span of each tier in milliseconds.
    fn validated_tiers(&self) -> Result<Vec<(i64, i64)>, Error> {
        let check = |is_valid: bool, setting, reason: String| {
            if is_valid { Ok(()) } else { Err(Error::InvalidSetting { setting, reason }) }
        };
        let (memory, disk) = (self.max_bytes, self.disk_bytes);
        let reason =
            format!("{memory} is below the minimum of {MIN_HISTORY_BYTES}: no series would fit");
        check(memory >= MIN_HISTORY_BYTES, "max_bytes", reason)?;
        let reason = format!("{disk} is below the minimum of {MIN_HISTORY_DISK_BYTES}");
        check(disk >= MIN_HISTORY_DISK_BYTES, "disk_bytes", reason)?;

        let tiers = if self.tiers.is_empty() { &DEFAULT_HISTORY_TIERS[..] } else { &self.tiers };
        let reason = format!("{} tiers exceed the limit of {MAX_HISTORY_TIERS}", tiers.len());
        check(tiers.len() <= MAX_HISTORY_TIERS, "tier", reason)?;
        for &(step, span) in tiers {
            let reason = format!("a step of {step:?} is below the minimum of {MIN_HISTORY_STEP:?}");
            check(step >= MIN_HISTORY_STEP, "tier", reason)?;
            let reason = format!(
                "a span of {span:?} is not between the step of {step:?} and {MAX_HISTORY_SPAN:?}"
            );
            check((step..=MAX_HISTORY_SPAN).contains(&span), "tier", reason)?;
        }

        for pair in tiers.windows(2) {
            let ((finer_step, span), (step, coarser_span)) = (pair[0], pair[1]);
            let reason = format!(
                "{step:?} for {coarser_span:?} comes after {finer_step:?} for {span:?}: steps \
                 and spans must increase from tier to tier"
            );
            check(step > finer_step && coarser_span > span, "tier", reason)?;
            let reason = format!(
                "a span of {span:?} before a step of {step:?} is too short: it must cover two \
                 steps of the next tier"
            );
            check(span >= 2 * step, "tier", reason)?;
        }
        Ok(tiers.iter().map(|&(step, span)| (millis(step), millis(span))).collect())
    }
}

/// Checks the settings of a builder without starting a history.
///
/// # Errors
///
/// Returns the error that [`HistoryBuilder::start`] would return for a setting that is out of
/// range.
pub fn check(builder: &HistoryBuilder) -> Result<(), Error> {
    builder.validated_tiers().map(drop)
}
