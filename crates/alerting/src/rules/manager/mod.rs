//! [`RuleManager`]: evaluates rules after each snapshot of an engine, and preserves their state
//! across restarts.
//!
//! The engine publishes a snapshot to its subscribers in order: the history, then the manager
//! ([`evaluator`]). The engine's thread does not evaluate the rules itself. It only posts the
//! snapshot to a [`mailbox`], which the manager's thread reads.

mod builder;
mod clock;
mod conditions;
mod deferral;
mod evaluator;
mod inputs;
mod mailbox;
mod metrics;
mod state_file;

pub use builder::RuleManagerBuilder;
pub use evaluator::{EvaluationEvent, EvaluationSubscriber, Evaluator};
pub use metrics::self_monitoring_declarations;
pub use state_file::SavedState;

use super::recorded::Layers;
use super::{RuleFile, Rules, Silence};
use std::sync::Arc;
use tachometer_query::{QueryError, Source};
use tachometer_support::worker::Worker;

/// Evaluates rules against an engine's history after each snapshot. Requires the `rules` and
/// `history` features.
///
/// Groups with no interval, or with an interval that does not exceed the engine's, are evaluated
/// after every snapshot, at that snapshot's timestamp in the history. Other groups are evaluated
/// once per interval. [Observers](super::RuleObserver) are called immediately after each
/// evaluation.
///
/// All groups are evaluated after the engine's final snapshot.
///
/// Dropping the manager stops it. If the engine keeps running and has no other manager, the drop is
/// logged and shown in health reports, unless [`stop`](RuleManager::stop) was called first. A rule
/// is reported in the same way if it fails, reaches its alert limit, reads further back than the
/// history's retention, or is evaluated late.
///
/// The series that the rules select have priority in the history.
///
/// # Threads
///
/// Rules are evaluated on one thread, `tachometer-rules`. Recording threads and the engine's thread
/// never wait for it. If several snapshots arrive during an evaluation, the latest is evaluated
/// next and the others are counted in `tachometer_rule_skipped_generations_total`.
///
/// Snapshots stop arriving if the engine's thread hangs, dies or is stopped. After
/// [`RULE_OVERDUE_INTERVALS`](crate::rules::limits::RULE_OVERDUE_INTERVALS) intervals without
/// a snapshot, the rules are evaluated once per interval at the current time, so that alerts about
/// stale data can fire. To avoid such alerts at shutdown, stop the manager before the engine.
///
/// If the engine has a manual clock, the manager has no thread.
/// [`Engine::refresh`](tachometer_engine::Engine::refresh) evaluates the rules before it returns,
/// so the same updates and times produce the same alerts in every run. In that mode, observers must
/// not request a fresh snapshot.
///
/// # Metrics
///
/// If self-monitoring is enabled, the manager adds `tachometer_rule_…` metrics. They cover
/// evaluations, their failures and duration, skipped and overdue evaluations, alerts by state,
/// observer panics, dropped samples and failed state writes.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use tachometer::rules::{AlertState, RuleFile, RuleManager};
/// use tachometer::{Engine, History, ManualClock, Registry};
/// let registry = Registry::new();
/// let leaders = registry.gauge("raft_has_leader", "1 while there is a leader.")?;
/// let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let history = History::builder().start(&engine)?;
/// let file = RuleFile::parse("raft.yml", "
/// groups:
/// - name: raft
///   rules:
///   - {alert: NoLeader, expr: raft_has_leader == 0, for: 10s}
/// ")?;
/// let manager = RuleManager::builder().file(file).start(&engine, &history)?;
/// leaders.set(0.0);
/// for _ in 0..=10 {
///     clock.advance(Duration::from_secs(1));
///     engine.refresh();
/// }
/// assert_eq!(manager.read(|rules| rules.count(AlertState::Firing)), 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[must_use = "rules are no longer evaluated when the manager is dropped"]
pub struct RuleManager {
    pub(crate) evaluator: Arc<Evaluator>,
    /// There is no thread if the engine has a manual clock.
    thread: Worker,
}

impl RuleManager {
    /// Returns a builder for a new manager.
    pub fn builder() -> RuleManagerBuilder {
        RuleManagerBuilder::default()
    }

    /// Calls `read` with the rules, alerts and silences. This waits for any evaluation in progress,
    /// and delays the next one until `read` returns.
    ///
    /// Must not be called from an observer, which receives the rules as an argument.
    pub fn read<R>(&self, read: impl FnOnce(&Rules) -> R) -> R {
        read(&self.evaluator.rules.lock())
    }

    /// Adds a silence and returns its ID. Blocks like [`RuleManager::read`].
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Rules::silence`].
    pub fn silence(&self, silence: Silence) -> Result<u64, QueryError> {
        let now_ms = self.evaluator.clock_ms();
        let id = self.evaluator.rules.lock().silence(silence, now_ms)?;
        self.evaluator.mark_state_changed();
        Ok(id)
    }

    /// Removes the silence with the given ID, and returns `true` if it existed. Blocks like
    /// [`RuleManager::read`].
    pub fn unsilence(&self, id: u64) -> bool {
        let existed = self.evaluator.rules.lock().unsilence(id);
        self.evaluator.mark_state_changed();
        existed
    }

    /// Replaces all rules with those in `files`; see [`Rules::replace`]. Blocks like
    /// [`RuleManager::read`].
    pub fn replace(&self, files: impl IntoIterator<Item = RuleFile>) {
        // Collect before locking, because the iterator may read files.
        let files: Vec<_> = files.into_iter().collect();
        let mut rules = self.evaluator.rules.lock();
        rules.replace(files);
        self.evaluator.configure_history(&mut rules);
        drop(rules);
        self.evaluator.mark_state_changed();
    }

    /// Returns a query source that combines the history with the recorded series, including
    /// `ALERTS` and `ALERTS_FOR_STATE`.
    ///
    /// The source is suitable for `ListenerBuilder::query`. It does not wait for evaluations, and
    /// remains usable after the manager is dropped.
    ///
    /// Recorded samples are visible in this source immediately. With the next snapshot they are
    /// also added to the history, which retains them like any other series: for a day by default,
    /// and across restarts if it has a directory. Recorded histograms are not added to the history.
    /// They are only available from this source, for
    /// [`RuleSettings::recorded_retention`](super::RuleSettings::recorded_retention).
    pub fn source(&self) -> Arc<dyn Source> {
        let base = self.evaluator.source.clone();
        Arc::new(Layers { recorded: self.evaluator.recorded.clone(), base })
    }

    /// Returns what was loaded from the state file at startup, or `None` if no state file is
    /// configured.
    pub fn saved_state(&self) -> Option<&SavedState> {
        self.evaluator.state_file.as_ref().map(|file| &file.state_at_startup)
    }

    /// Returns the reason why alerts and silences currently cannot be saved to the state file, or
    /// `None` if there is no such problem.
    pub fn state_trouble(&self) -> Option<String> {
        self.evaluator.state_file.as_ref()?.write_status.last_error()
    }

    /// Stops the manager: waits for any evaluation in progress, saves the state and joins the
    /// thread.
    ///
    /// Further calls have no effect. In a forked child process this does nothing.
    pub fn stop(&self) {
        if !self.thread.is_forked() {
            // If there is a thread, it saves the state when it exits.
            if self.evaluator.mailbox.stop() && !self.thread.has_thread() {
                self.evaluator.save_state();
            }
            self.thread.join();
        }
    }
}

impl Drop for RuleManager {
    fn drop(&mut self) {
        // Report a drop without a call to `stop`, except in a forked child process.
        if !self.evaluator.engine.is_inherited() && !self.evaluator.mailbox.is_stopping() {
            self.evaluator.conditions.report_dropped_manager();
        }
        self.stop();
    }
}
