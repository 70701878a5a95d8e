//! [`RuleManagerBuilder`]: configures and starts a manager.

use super::RuleManager;
use super::conditions::Conditions;
use super::evaluator::Evaluator;
use super::mailbox::Mailbox;
use super::metrics::Manager as ManagerMetrics;
use super::state_file::{LoadResult, SavedState, StateFile};
use crate::rules::evaluate::duration_to_ms;
use crate::rules::{RuleFile, RuleObserver, RuleSettings, Rules};
use arc_swap::ArcSwap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::runtime::{EngineExt as _, register_self_metrics};
use tachometer_engine::{Engine, Error};
use tachometer_history::History;
use tachometer_query::{Labels, Source};
use tachometer_support::sync::Mutex;
use tachometer_support::worker::Worker;

/// How long the end of the process waits for the last evaluation and its notifications.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A builder for a [`RuleManager`].
#[derive(Default)]
#[must_use = "rules are not evaluated until `start` is called"]
pub struct RuleManagerBuilder {
    files: Vec<RuleFile>,
    settings: RuleSettings,
    observers: Vec<Arc<dyn RuleObserver>>,
    state_file: Option<PathBuf>,
}

tachometer_engine::debug! { RuleManagerBuilder { files, settings, state_file } }

impl RuleManagerBuilder {
    /// Sets [`RuleSettings::external_labels`] in the current settings. Empty values are skipped.
    pub fn external_labels(
        mut self,
        labels: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Self {
        let labels = labels.into_iter().filter(|(_, value)| !value.as_ref().is_empty());
        self.settings.external_labels = Labels::new(labels);
        self
    }

    /// Adds the rules of a file. Files are evaluated in the order in which they were added.
    pub fn file(mut self, file: RuleFile) -> Self {
        self.files.push(file);
        self
    }

    /// Adds the rules of several files.
    pub fn files(mut self, files: impl IntoIterator<Item = RuleFile>) -> Self {
        self.files.extend(files);
        self
    }

    tachometer_engine::setters! {
        /// Sets the evaluation settings and limits. Defaults to the default [`RuleSettings`].
        settings(settings: RuleSettings) => settings;
    }

    /// Adds an observer. Observers are called in the order in which they were added.
    ///
    /// A panic in an observer is caught and counted in `tachometer_rule_panics_total`, and the
    /// other observers are still called.
    pub fn observer(mut self, observer: Arc<dyn RuleObserver>) -> Self {
        self.observers.push(observer);
        self
    }

    /// Persists alerts and silences in a file so that they survive a restart. See
    /// [`Rules::restore`] for how a restart affects `for`.
    ///
    /// The evaluation thread writes the file to `PATH.new` and then renames it. The file is
    /// written:
    ///
    /// - when an alert or a silence has changed, at most once per second;
    /// - every 15 seconds while any alert is pending or firing, so that the downtime can be
    ///   determined after a restart;
    /// - when the manager stops.
    ///
    /// Only one manager can use a file, and `PATH.lock` contains that manager's process ID. If the
    /// file is locked, or the disk is full, read-only or unavailable, the manager continues in
    /// memory and retries. The problem is reported on standard error and at `/stats`, and counted
    /// in `tachometer_rule_state_failures_total`. Once the manager acquires the file, it restores
    /// the alerts and silences stored there.
    pub fn state_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.state_file = Some(path.into());
        self
    }

    /// Starts evaluating rules, beginning with the next snapshot of `engine`. `history` must belong
    /// to that engine.
    ///
    /// Rules do not wait for a persisted history that takes long to load. A rule whose range is not
    /// loaded yet fails, and keeps its alerts.
    ///
    /// A corrupt state file does not prevent startup. It is renamed to `PATH.damaged`, and
    /// [`RuleManager::saved_state`] reports it.
    ///
    /// # Errors
    ///
    /// Returns an error if:
    ///
    /// - the engine is not running;
    /// - the history belongs to another engine;
    /// - the state file was not written by a rule manager, or was written by a later version;
    /// - one of the manager's metrics is already registered with a different definition;
    /// - the thread cannot be spawned.
    pub fn start(self, engine: &Engine, history: &History) -> Result<RuleManager, Error> {
        // The history must belong to this engine. It then receives each snapshot before the manager
        // does, because it subscribed first, so the snapshot is stored before the rules read it.
        if engine.is_running() && !tachometer_history::rules::stores_snapshots_of(history, engine) {
            return Err(Error::InvalidSetting {
                setting: "history",
                reason: "the history belongs to another engine; start a history on this engine"
                    .to_owned(),
            });
        }
        let source = tachometer_history::rules::without_waiting(history);
        self.start_with(engine, Arc::new(source), Some(history.clone()))
    }

    /// Like [`start`](Self::start), but evaluates rules against series that do not come from this
    /// engine, such as those in one or more [opened history
    /// directories](tachometer_history::HistoryBuilder::open).
    ///
    /// Rules are still evaluated after each of the engine's snapshots, at the time of the engine's
    /// clock.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`start`](Self::start).
    pub fn start_over(
        self,
        engine: &Engine,
        source: Arc<dyn Source>,
    ) -> Result<RuleManager, Error> {
        self.start_with(engine, source, None)
    }

    fn start_with(
        self,
        engine: &Engine,
        source: Arc<dyn Source>,
        history: Option<History>,
    ) -> Result<RuleManager, Error> {
        if !engine.is_running() {
            return Err(Error::NotRunning(
                "rules would never be evaluated; start an engine, a history, then the rules",
            ));
        }

        let handle = engine.handle();
        let metrics = register_self_metrics(engine.registry(), ManagerMetrics::register)?;
        let mut rules = Rules::new(self.files, self.settings);
        rules.registry = Some(engine.registry().downgrade());
        let now_ms = duration_to_ms(handle.now().unix);
        let state_file = match self.state_file {
            None => None,
            Some(path) => {
                let mut file = StateFile::new(path, &handle);
                rules.ledgers = file.ledgers.clone();
                let LoadResult { state, damaged } = file.acquire()?;
                let restored = state.map(|state| rules.restore(state, now_ms)).unwrap_or_default();
                // Write immediately, so that a problem with the file is detected at startup.
                let is_written = file.write(&rules.state(now_ms), now_ms);
                if let Some(metrics) = &metrics
                    && (damaged.is_some() || !is_written)
                {
                    metrics.state_failures.inc();
                }
                file.state_at_startup = SavedState { restored, damaged };
                Some(file)
            }
        };

        let evaluator = Arc::new(Evaluator {
            source,
            history,
            engine: handle.clone(),
            recorded: rules.recorded.clone(),
            view: ArcSwap::from_pointee(rules.groups.clone()),
            rules: Mutex::new(rules),
            observers: self.observers,
            subscribers: Mutex::default(),
            mailbox: Mailbox::new(engine.interval()),
            last_snapshot: Mutex::default(),
            metrics,
            conditions: Conditions::new(&handle),
            priority: Mutex::default(),
            state_file,
        });
        evaluator.configure_history(&mut evaluator.rules.lock());

        let thread = if handle.is_manual() {
            Worker::without_thread()
        } else {
            evaluator.clone().spawn()?
        };
        let subscriber = Arc::downgrade(&evaluator);
        // With `export_worst`, the engine exports only the worst values of a label, such as the
        // worst Raft groups. Give it the active alerts, which it uses to rank those values.
        handle.rank_by_alerts(subscriber.clone());
        handle.finish_at_exit(subscriber.clone(), EXIT_TIMEOUT);
        handle.subscribe(subscriber, |_, _| {});
        Ok(RuleManager { evaluator, thread })
    }
}
