//! Degraded monitoring: data that is being dropped, or rules that cannot be evaluated.
//!
//! Every part of tachometer reports such a problem through a [`Condition`] of its engine. One line
//! is logged when the problem starts and one when it ends. In between,
//! [`EngineHandle::degradations`](crate::runtime::EngineHandle::degradations) lists the problem for
//! health reports, and `tachometer_degradations` counts it.
//!
//! A problem's description is served to clients. Text from a command, a server or the application's
//! errors can contain secrets, so it belongs only in the line that [`Condition::raise_with_log`]
//! logs.
//!
//! A problem that returns soon after it ended is flapping. Such a problem ends only after it has
//! been absent for a while, and the required absence doubles each time the problem returns. This
//! keeps the log and the health status from changing with every oscillation.

use crate::limits::{DEFAULT_INTERVAL, DEGRADATION_QUIET, DEGRADATION_RELAPSE};
use crate::logging::{Level, log_message};
use crate::registry::attached::attached;
use crate::time::engine_clock::{Clock as _, EngineClock, Moment};
use crate::{LabelEnum as _, Registry};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::locks;
use tachometer_support::sync::Mutex;

crate::labels! {
    /// The part of tachometer that is degraded.
    pub enum Part("part") {
        /// Recording, snapshots and budgets.
        Engine = "engine",
        /// A history.
        History = "history",
        /// Rule evaluation.
        Rules = "rules",
        /// A push target.
        Push = "push",
        /// Alert notifications.
        Notify = "notify",
        /// A polled source.
        Source = "source",
        /// The HTTP endpoints.
        Http = "http",
    }
}

impl Part {
    /// Returns the name used in labels and JSON.
    pub fn as_str(self) -> &'static str {
        Part::VALUES[self.index()]
    }
}

/// A problem that currently degrades monitoring.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Degradation {
    /// The affected part.
    pub part: Part,
    /// The latest description of the problem.
    pub what: String,
    /// When the problem started.
    pub since: Moment,
}

/// Reports one kind of problem. Dropping the condition removes the problem without logging, because
/// the affected component no longer exists.
#[derive(Debug)]
pub struct Condition {
    conditions: Arc<Conditions>,
    /// The key of this condition's [`Entry`].
    id: u64,
}

/// The conditions of one engine, or of a registry.
#[derive(Debug)]
pub(crate) struct Conditions {
    clock: Arc<EngineClock>,
    /// How long after its last [event](Condition::occurred) a problem ends.
    quiet_period: Duration,
    /// The value of [`locks::forks`] at creation. A forked child must not use `state`, because a
    /// thread that no longer exists may hold its lock.
    fork_generation: u64,
    /// For an engine, the conditions of its registry.
    registry: Option<Arc<Conditions>>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<u64, Entry>,
    next_id: u64,
}

/// The state of one [`Condition`]. Points in time are elapsed times of the engine's clock.
#[derive(Debug)]
struct Entry {
    part: Part,
    /// The line that is logged when the problem ends.
    recovery: String,
    active: Option<ActiveProblem>,
    /// A problem that [`Condition::raise_after`] has scheduled: its start time and description.
    scheduled: Option<(Duration, String)>,
    /// When the problem last ended.
    ended_at: Option<Duration>,
    /// How long the problem must be absent before it ends. Zero unless the problem is flapping.
    required_absence: Duration,
    /// When the problem was last logged, and its description then.
    logged: Option<(Duration, String)>,
    /// Whether an active problem stays listed after its condition is dropped.
    is_persistent: bool,
    /// Whether the condition was dropped while its problem persists.
    is_orphan: bool,
}

#[derive(Debug)]
struct ActiveProblem {
    description: String,
    since: Moment,
    /// When the problem ends unless it is reported again. `None` for a raised problem that has not
    /// been cleared.
    ends_at: Option<Duration>,
}

/// Lines to log once the lock is released.
type LogLines = Vec<(Level, String)>;

impl Entry {
    /// Starts or continues the problem. If `quiet_period` is set, the problem ends by itself once
    /// it has not been reported for that long. Returns `true` if this call started the problem.
    fn raise(&mut self, description: String, now: Moment, quiet_period: Option<Duration>) -> bool {
        let since = self.active.as_ref().map(|active| active.since);
        if since.is_none() {
            // The problem is starting. If it ended only recently, it is flapping.
            let is_recent = |ended| now.elapsed.saturating_sub(ended) < DEGRADATION_RELAPSE;
            self.required_absence = if self.ended_at.is_some_and(is_recent) {
                (self.required_absence * 2).clamp(DEGRADATION_QUIET * 2, DEGRADATION_RELAPSE)
            } else {
                Duration::ZERO
            };
        }
        let ends_at = quiet_period
            .map(|period| now.elapsed.saturating_add(period.max(self.required_absence)));
        self.active = Some(ActiveProblem { description, since: since.unwrap_or(now), ends_at });
        since.is_none()
    }

    /// Ends the problem if it has been absent for long enough.
    fn expire(&mut self, now: Duration, lines: &mut LogLines) {
        let is_over = |active: &mut ActiveProblem| active.ends_at.is_some_and(|end| end <= now);
        if let Some(active) = self.active.take_if(is_over) {
            self.ended_at = active.ends_at;
            lines.push((Level::Info, self.recovery.clone()));
        }
    }
}

impl Conditions {
    pub(crate) fn new(
        clock: Arc<EngineClock>,
        interval: Duration,
        registry: Option<&Registry>,
    ) -> Conditions {
        // Wait for at least two intervals, because some events are only detected once per snapshot.
        let quiet_period = DEGRADATION_QUIET.max(interval.saturating_mul(2));
        let registry = registry.map(Registry::conditions);
        let fork_generation = locks::forks();
        Conditions { clock, quiet_period, fork_generation, registry, state: Mutex::default() }
    }

    /// Calls `change` under the lock, and then logs the lines that it added. Does nothing in a
    /// forked child.
    fn with_state<T: Default>(&self, change: impl FnOnce(&mut State, &mut LogLines) -> T) -> T {
        if self.fork_generation != locks::forks() {
            return T::default();
        }
        let mut lines = LogLines::new();
        let mut state = self.state.lock();
        let result = change(&mut state, &mut lines);
        // Unlock before logging, so that a blocked write to stderr cannot block health reports.
        drop(state);
        for (level, line) in lines {
            log_message(level, line);
        }
        result
    }

    /// Adds a condition that logs `recovery` when its problem ends.
    ///
    /// A dropped condition may have left a [persisting](Condition::persist) problem behind. That
    /// problem ends now if it has the same `part` and `recovery`.
    pub(crate) fn add(self: &Arc<Self>, part: Part, recovery: String) -> Condition {
        let id = self.with_state(|state, lines| {
            state.entries.retain(|_, old| {
                let is_replaced = old.is_orphan && old.part == part && old.recovery == recovery;
                if is_replaced && old.active.is_some() {
                    lines.push((Level::Info, recovery.clone()));
                }
                !is_replaced
            });
            state.next_id += 1;
            let entry = Entry {
                part,
                recovery,
                active: None,
                scheduled: None,
                ended_at: None,
                required_absence: Duration::ZERO,
                logged: None,
                is_persistent: false,
                is_orphan: false,
            };
            state.entries.insert(state.next_id, entry);
            state.next_id
        });
        Condition { conditions: self.clone(), id }
    }

    /// Ends the problems that are over, and starts the scheduled problems that are due. Then
    /// returns the active problems, oldest first.
    pub(crate) fn current(&self) -> Vec<Degradation> {
        let moment = self.clock.now();
        let now = moment.elapsed;
        let mut problems: Vec<_> = self.with_state(|state, lines| {
            let active = state.entries.values_mut().filter_map(|entry| {
                entry.expire(now, lines);
                if let Some((_, description)) = entry.scheduled.take_if(|(start, _)| *start <= now)
                    && entry.raise(description.clone(), moment, None)
                {
                    lines.push((Level::Warn, description));
                }
                let ActiveProblem { description, since, .. } = entry.active.as_ref()?;
                Some(Degradation { part: entry.part, what: description.clone(), since: *since })
            });
            active.collect()
        });
        problems.extend(self.registry.iter().flat_map(|registry| registry.current()));
        problems.sort_by_key(|problem| problem.since.unix);
        problems
    }
}

impl Registry {
    fn conditions(&self) -> Arc<Conditions> {
        let new = || Conditions::new(Arc::new(EngineClock::new(None)), DEFAULT_INTERVAL, None);
        // The key includes the fork generation, so that a forked child gets its own conditions.
        attached(&self.without_scope(), &locks::forks().to_string(), new)
    }
}

/// Returns a new condition for code that has no engine. The condition uses the system's clock, and
/// any engine of `registry` lists its problem. `recovery` is logged when the problem ends.
pub fn registry_condition(
    registry: &Registry,
    part: Part,
    recovery: impl Into<String>,
) -> Condition {
    registry.conditions().add(part, recovery.into())
}

impl Condition {
    /// Reports a problem that lasts until [`clear`](Condition::clear). Further calls update its
    /// description.
    pub fn raise(&self, level: Level, description: impl Display) {
        self.report(Some(level), description.to_string(), None, None);
    }

    /// Like [`raise`](Condition::raise), but logs `line`, which no health report shows. It is logged
    /// again if the description changes, at most once in
    /// [`DEGRADATION_QUIET`](crate::limits::DEGRADATION_QUIET).
    pub fn raise_with_log(&self, level: Level, description: impl Display, line: impl Display) {
        self.report(Some(level), description.to_string(), Some(line.to_string()), None);
    }

    /// Like [`raise`](Condition::raise), but the problem starts only after `delay`.
    pub fn raise_after(&self, delay: Duration, description: impl Display) {
        let scheduled =
            (self.conditions.clock.elapsed().saturating_add(delay), description.to_string());
        self.with_entry(|entry, _| entry.scheduled = Some(scheduled));
    }

    /// Reports an event, such as a dropped row. The problem ends once no event has occurred for
    /// [`DEGRADATION_QUIET`](crate::limits::DEGRADATION_QUIET).
    pub fn occurred(&self, level: Level, description: impl Display) {
        self.report(Some(level), description.to_string(), None, Some(self.conditions.quiet_period));
    }

    /// Like [`occurred`](Condition::occurred), but logs `line` as
    /// [`raise_with_log`](Condition::raise_with_log) does.
    pub fn occurred_with_log(&self, level: Level, description: impl Display, line: impl Display) {
        let quiet_period = Some(self.conditions.quiet_period);
        self.report(Some(level), description.to_string(), Some(line.to_string()), quiet_period);
    }

    /// Like [`raise`](Condition::raise), for a problem whose start is logged elsewhere.
    pub(crate) fn raise_without_logging(&self, description: String) {
        self.report(None, description, None, None);
    }

    /// Reports that a [raised](Condition::raise) problem is over, and cancels a
    /// [delayed](Condition::raise_after) one. Does nothing if there is no problem.
    pub fn clear(&self) {
        self.with_entry(|entry, lines| {
            entry.scheduled = None;
            if let Some(active) = &mut entry.active {
                let now = self.conditions.clock.elapsed();
                active.ends_at.get_or_insert(now.saturating_add(entry.required_absence));
                entry.expire(now, lines);
            }
        });
    }

    /// Keeps the problem listed after this condition is dropped, but only while the engine has no
    /// other condition with the same part and recovery message.
    pub fn persist(&self) {
        self.with_entry(|entry, _| entry.is_persistent = true);
    }

    /// Starts or continues the problem. Its start is logged at `level`, or not at all if that is
    /// `None`. `line` is logged instead of the description. See [`Entry::raise`] for `quiet_period`.
    fn report(
        &self,
        level: Option<Level>,
        description: String,
        line: Option<String>,
        quiet_period: Option<Duration>,
    ) {
        let now = self.conditions.clock.now();
        self.with_entry(|entry, lines| {
            entry.expire(now.elapsed, lines);
            let has_started = entry.raise(description.clone(), now, quiet_period);
            // Only the log has the details, so it must follow a problem whose cause changes.
            let is_outdated = entry.logged.as_ref().is_some_and(|(time, logged)| {
                *logged != description && now.elapsed.saturating_sub(*time) >= DEGRADATION_QUIET
            });
            if has_started || (line.is_some() && is_outdated) {
                entry.logged = Some((now.elapsed, description.clone()));
                lines.extend(level.map(|level| (level, line.unwrap_or(description))));
            }
        });
    }

    fn with_entry(&self, change: impl FnOnce(&mut Entry, &mut LogLines)) {
        self.conditions.with_state(|state, lines| {
            if let Some(entry) = state.entries.get_mut(&self.id) {
                change(entry, lines);
            }
        });
    }
}

impl Drop for Condition {
    fn drop(&mut self) {
        self.conditions.with_state(|state, _| {
            let Some(entry) = state.entries.remove(&self.id) else { return };
            let replaces =
                |other: &Entry| other.part == entry.part && other.recovery == entry.recovery;
            let has_problem = entry.active.is_some() || entry.scheduled.is_some();
            if entry.is_persistent && has_problem && !state.entries.values().any(replaces) {
                state.entries.insert(self.id, Entry { is_orphan: true, ..entry });
            }
        });
    }
}

// A panic cannot leave an entry in an inconsistent state.
impl std::panic::UnwindSafe for Condition {}
impl std::panic::RefUnwindSafe for Condition {}
