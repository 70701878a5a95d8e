//! [`Evaluator`], which evaluates the rules of a [`RuleManager`](super::RuleManager).

use super::clock::EvaluationClock;
use super::conditions::Conditions;
use super::deferral::Deferral;
use super::inputs::{self, is_at_least_critical};
use super::mailbox::{Mailbox, Message};
use super::metrics::Manager as ManagerMetrics;
use super::state_file::{LoadResult, StateFile};
use crate::rules::evaluate::duration_to_ms;
use crate::rules::max_age::beyond_retention;
use crate::rules::recorded::Recorded;
use crate::rules::rule_state::GroupState;
use crate::rules::{AlertState, Evaluation, RuleObserver, Rules};
use arc_swap::ArcSwap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tachometer_engine::resources::CpuUsage;
use tachometer_engine::runtime::{
    ActiveAlerts, EngineHandle, EngineStatus, Subscriber, Urgency, spawn_error,
};
use tachometer_engine::{Counter, Error, Snapshot};
use tachometer_history::History;
use tachometer_history::rules::{
    PriorityGuard, latest_snapshot_ms, losses, prioritize, record, retention_ms, starved_purpose,
};
use tachometer_query::Source;
use tachometer_support::sync::{Mutex, MutexGuard};
use tachometer_support::worker::Worker;

/// One evaluation, as an [`EvaluationSubscriber`] receives it.
#[derive(Debug)]
#[non_exhaustive]
pub struct EvaluationEvent<'a> {
    /// The generation (sequence number) of the evaluated snapshot, or `None` if none arrived.
    pub generation: Option<u64>,
    /// The time of the evaluation, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// The result of the evaluation.
    pub evaluation: &'a Evaluation,
}

/// Receives each evaluation for as long as the subscriber is alive. Unlike a [`RuleObserver`], a
/// subscriber can be added to a running manager. It is called with the rules locked, so it must be
/// quick.
pub trait EvaluationSubscriber: Send + Sync {
    /// Called after each evaluation.
    fn on_evaluation(&self, event: &EvaluationEvent<'_>);
}

/// Evaluates the rules of a [`RuleManager`](super::RuleManager). It is shared by the manager, the
/// manager's thread, and readers such as the HTTP API.
pub struct Evaluator {
    /// The source that rules query.
    pub(super) source: Arc<dyn Source>,
    /// The engine's history, if `source` is that history. It provides the time of each snapshot.
    pub(super) history: Option<History>,
    pub(super) engine: EngineHandle,
    /// Locked for as long as an evaluation takes.
    pub(super) rules: Mutex<Rules>,
    pub(super) recorded: Recorded,
    /// A copy of the state after the last evaluation, which can be read without locking `rules`.
    pub(super) view: ArcSwap<Vec<GroupState>>,
    pub(super) observers: Vec<Arc<dyn RuleObserver>>,
    pub(super) subscribers: Mutex<Vec<Weak<dyn EvaluationSubscriber>>>,
    pub(super) mailbox: Mailbox,
    /// The time of the last snapshot in milliseconds since the Unix epoch, and the monotonic time
    /// at which it arrived.
    pub(super) last_snapshot: Mutex<Option<(i64, Duration)>>,
    /// The manager's self-monitoring metrics, or `None` if self-monitoring is disabled.
    pub(super) metrics: Option<ManagerMetrics>,
    pub(super) state_file: Option<StateFile>,
    pub(super) conditions: Conditions,
    /// While this guard exists, the history prioritizes the series that the rules select.
    pub(super) priority: Mutex<Option<PriorityGuard>>,
}

impl fmt::Debug for Evaluator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rules").field("interval", &self.engine.interval()).finish_non_exhaustive()
    }
}

impl Subscriber for Evaluator {
    fn published(&self, snapshot: &Snapshot) {
        // The history subscribed first, so it has already stored this snapshot, and its latest time
        // is the time of this snapshot.
        let now_ms = match &self.history {
            Some(history) => latest_snapshot_ms(history),
            None => Some(duration_to_ms(snapshot.unix_time())),
        };
        let Some(now_ms) = now_ms else { return };
        if self.mailbox.is_stopping() {
            return;
        }
        if self.engine.current_status() == EngineStatus::Stopped {
            self.mailbox.mark_engine_stopping();
        }

        *self.last_snapshot.lock() = Some((now_ms, snapshot.elapsed()));
        if self.engine.is_manual() {
            self.evaluate(Some(snapshot.generation()), now_ms, now_ms);
            return;
        }
        let has_skipped = self.mailbox.post(snapshot.generation(), now_ms);
        if has_skipped {
            self.increment(|metrics| &metrics.skipped);
        }
        self.conditions.on_snapshot(now_ms, has_skipped);
    }

    fn finish(&self, timeout: Duration) -> bool {
        let started = Instant::now();
        // Observers must have the result of the final snapshot before they finish.
        self.mailbox.stop();
        self.mailbox.wait_until_idle(timeout);
        self.retry_notifications();
        self.save_state();
        let mut is_delivered = true;
        for observer in &self.observers {
            let finish = || observer.finish(timeout.saturating_sub(started.elapsed()));
            if catch_unwind(AssertUnwindSafe(finish)).is_err() {
                self.increment(|metrics| &metrics.panics);
                is_delivered = false;
            }
            is_delivered &= !observer.has_lost_notifications();
        }
        let Some(file) = &self.state_file else { return is_delivered };
        // Record what the notifiers have just delivered.
        if file.is_out_of_date() {
            self.save_state();
        }
        is_delivered && file.write_status.last_error().is_none()
    }
}

impl ActiveAlerts for Evaluator {
    fn visit(&self, label: &str, visit: &mut dyn FnMut(&str, Urgency)) {
        let groups = self.view();
        let rules = groups.iter().flat_map(|group| &group.rules);
        for alert in rules.flat_map(|rule| rule.alerts.values()) {
            let urgency = match (alert.state, alert.labels.get("severity")) {
                (AlertState::Firing, Some(severity)) if is_at_least_critical(severity) => {
                    Urgency::Critical
                }
                (AlertState::Firing, _) => Urgency::Firing,
                (AlertState::Pending, _) => Urgency::Pending,
                _ => continue,
            };
            if let Some(value) = alert.labels.get(label) {
                visit(value, urgency);
            }
        }
    }
}

impl Evaluator {
    pub(super) fn spawn(self: Arc<Self>) -> Result<Worker, Error> {
        let operation = "start the thread that evaluates rules";
        Worker::spawn("tachometer-rules", operation, Default::default(), move |_| self.run())
            .map_err(spawn_error)
    }

    fn increment(&self, counter: fn(&ManagerMetrics) -> &Counter) {
        if let Some(metrics) = &self.metrics {
            counter(metrics).inc();
        }
    }

    fn report_panic(&self) {
        self.increment(|metrics| &metrics.panics);
        self.conditions.report_panic();
    }

    /// Takes a snapshot and waits at most `timeout` until all rule groups have been evaluated
    /// against it. Call this just before the engine stops.
    ///
    /// The history stores the results of an evaluation only when the next snapshot arrives, so the
    /// results for the engine's final snapshot are never stored. This method evaluates the rules
    /// just before the final snapshot, so that the history still receives up-to-date results.
    ///
    /// Does nothing in a forked child process.
    pub fn flush(&self, timeout: Duration) {
        if !self.engine.is_inherited() {
            self.mailbox.mark_engine_stopping();
            self.engine.refresh();
            self.mailbox.wait_until_idle(timeout);
        }
    }

    /// Queues the reports that a handler has missed, unless an evaluation is in progress.
    pub fn retry_notifications(&self) {
        if let Some(rules) = self.rules.try_lock() {
            self.observers.iter().for_each(|observer| observer.retry_now(&rules));
        }
    }

    /// Waits at most `timeout` until the latest snapshot has been evaluated. Returns whether it has.
    pub fn wait_until_idle(&self, timeout: Duration) -> bool {
        self.mailbox.wait_until_idle(timeout)
    }

    /// Passes the selectors of `rules` to the history and to the table of recorded series. The
    /// history prioritizes the selected series and those that the diagnosis of the alerts reads, and
    /// the table may drop samples that no rule reads. Also reports the rules that read further back
    /// than the history's retention.
    pub(super) fn configure_history(&self, rules: &mut Rules) {
        let Some(history) = &self.history else { return };
        let retention = Duration::from_millis(retention_ms(history).unsigned_abs());
        for GroupState { group, rules, .. } in &mut rules.groups {
            for (rule, state) in group.rules.iter().zip(rules) {
                state.beyond_retention = beyond_retention(group, rule, retention).map(Arc::from);
            }
        }
        self.conditions.on_retention_checked(rules);

        inputs::mark_pages(rules);
        let selectors =
            Vec::from_iter(rules.iter().flat_map(|(group, rule, _)| inputs::read_by(group, rule)));
        let priority = prioritize(history, inputs::selectors(rules));
        *self.priority.lock() = Some(priority);
        self.recorded.write().mark_stored_in_history(&selectors);
    }

    /// The main loop of the manager's thread.
    fn run(&self) {
        let mut clock = EvaluationClock::default();
        let mut snapshot_ms = i64::MIN;
        let mut deferral = Deferral::default();
        loop {
            match self.mailbox.receive() {
                Message::Snapshot(generation, now_ms) => {
                    snapshot_ms = now_ms;
                    let is_throttled = !CpuUsage::now().rules_step.is_zero();
                    self.rules.lock().defers_explanations = deferral.defers(now_ms, is_throttled);
                    self.evaluate(Some(generation), clock.with_snapshot(now_ms), snapshot_ms);
                }
                Message::Overdue => {
                    self.increment(|metrics| &metrics.overdue);
                    self.evaluate(None, clock.without_snapshot(self.clock_ms()), snapshot_ms);
                }
                Message::Stop => return self.save_state(),
            }
        }
    }

    /// Returns the later of two times: the engine's time, and the time of the last snapshot plus
    /// the monotonic time since then.
    pub(super) fn clock_ms(&self) -> i64 {
        let now = self.engine.now();
        let last = *self.last_snapshot.lock();
        let advanced_by_elapsed = |(snapshot_ms, arrived_at): (i64, Duration)| {
            snapshot_ms.saturating_add(duration_to_ms(now.elapsed.saturating_sub(arrived_at)))
        };
        duration_to_ms(now.unix).max(last.map_or(i64::MIN, advanced_by_elapsed))
    }

    /// Evaluates the groups that are due, and calls observers and subscribers. `generation` is
    /// `None` if no snapshot arrived. `snapshot_ms` is the time of the latest snapshot.
    fn evaluate(&self, generation: Option<u64>, now_ms: i64, snapshot_ms: i64) {
        let started = Instant::now();
        // Counts this evaluation against the CPU budget until the guard is dropped.
        let _budget_guard = self.mailbox.throttle.begin();
        let mut rules = self.rules.lock();
        self.observers.iter().for_each(|observer| observer.evaluation_began());
        rules.advance_to(now_ms);
        if let Some(history) = &self.history {
            inputs::follow_shortage(starved_purpose(history), &mut rules);
            inputs::follow_losses(&losses(history), now_ms, &mut rules);
        }
        let evaluations_before = rules.evaluations;
        // If the engine is about to stop, there may be no later evaluation, so every group is due.
        let call_interval =
            if self.mailbox.is_engine_stopping() { Duration::MAX } else { self.engine.interval() };
        let source = &*self.source;
        let bind = self.source.as_bind();
        // Only the samples of the engine's history depend on its snapshots.
        let snapshot_ms = self.history.as_ref().map(|_| snapshot_ms);
        let is_fresh = generation.is_some();
        let evaluate =
            || rules.evaluate_due(call_interval, now_ms, source, bind, is_fresh, snapshot_ms);
        // After a panic, the remaining rules wait for the next snapshot. The panic payload is
        // discarded, because the panic hook has already printed it.
        let evaluation = catch_unwind(AssertUnwindSafe(evaluate)).unwrap_or_else(|_| {
            self.report_panic();
            Evaluation::default()
        });

        self.view.store(Arc::new(rules.groups.clone()));
        if let Some(history) = &self.history {
            record(history, &evaluation.recorded);
        }
        self.conditions.on_retention_checked(&rules);
        self.conditions.on_evaluation(&rules);
        for observer in &self.observers {
            let notify = || observer.evaluated(now_ms, &evaluation, &rules);
            if catch_unwind(AssertUnwindSafe(notify)).is_err() {
                self.report_panic();
            }
        }
        self.notify_subscribers(&EvaluationEvent { generation, now_ms, evaluation: &evaluation });
        if let Some(metrics) = &self.metrics {
            let count = rules.evaluations - evaluations_before;
            metrics.record_evaluation(&evaluation, &rules, count, started.elapsed());
        }

        let Some(file) = &self.state_file else { return };
        if !evaluation.transitions.is_empty() {
            file.mark_changed();
        }
        let has_active_alerts =
            rules.alerts().any(|(_, _, alert)| alert.state != AlertState::Resolved);
        // With a manual clock, `save_state` does not write while an evaluation holds the lock. If
        // the manager was stopped during this evaluation, the final write must happen here instead.
        let is_final = self.engine.is_manual() && self.mailbox.is_stopping();
        if is_final || file.is_due(now_ms, has_active_alerts) {
            self.write_state(file, rules, now_ms);
        }
    }

    fn notify_subscribers(&self, event: &EvaluationEvent<'_>) {
        let mut subscribers = self.subscribers.lock();
        subscribers.retain(|subscriber| subscriber.strong_count() > 0);
        let live_subscribers: Vec<_> = subscribers.iter().filter_map(Weak::upgrade).collect();
        drop(subscribers);
        for subscriber in &live_subscribers {
            subscriber.on_evaluation(event);
        }
    }

    /// Adds a subscriber, from the next evaluation on.
    pub fn subscribe(&self, subscriber: Weak<dyn EvaluationSubscriber>) {
        self.subscribers.lock().push(subscriber);
    }

    /// Returns the state of the rules after the last evaluation, without blocking.
    pub fn view(&self) -> Arc<Vec<GroupState>> {
        self.view.load_full()
    }

    /// Sets the base URL for links to the rules, unless the settings already have an external URL.
    pub fn set_default_external_url(&self, url: &str) {
        let mut rules = self.rules.lock();
        if rules.settings.external_url.is_empty() {
            url.clone_into(&mut rules.settings.external_url);
        }
    }

    /// Marks the state as changed, so that it will be written.
    pub(super) fn mark_state_changed(&self) {
        if let Some(file) = &self.state_file {
            file.mark_changed();
        }
    }

    fn write_state(&self, file: &StateFile, mut rules: MutexGuard<'_, Rules>, now_ms: i64) {
        // If this process has only now acquired the file, restore the state that the previous owner
        // left in it.
        if let Ok(LoadResult { state: Some(state), .. }) = file.acquire() {
            rules.restore(state, now_ms);
        }
        let state = rules.state(now_ms);
        drop(rules);
        if !file.write(&state, now_ms) {
            self.increment(|metrics| &metrics.state_failures);
        }
        if self.mailbox.is_stopping() {
            file.release();
        }
    }

    /// Writes the state. With a manual clock, this does nothing if an evaluation is in progress,
    /// because that evaluation writes the state when it ends.
    pub(super) fn save_state(&self) {
        let Some(file) = &self.state_file else { return };
        let rules = match self.rules.try_lock() {
            Some(rules) => rules,
            None if self.engine.is_manual() => return,
            None => self.rules.lock(),
        };
        self.write_state(file, rules, self.clock_ms());
    }
}
