//! Calls the application's gauge callbacks and collectors (`before_snapshots` callbacks) in such a
//! way that a blocked callback cannot stop snapshots.
//!
//! A helper thread runs the callbacks in order while the thread that takes the snapshot waits. If a
//! call times out, its helper is abandoned and a new helper continues with the next callback. The
//! blocked callback is skipped until it returns. An engine with a manual clock has no threads and
//! calls the callbacks directly.

use super::heartbeat::Heartbeat;
use super::losses::format_names;
use super::periodic::{IS_PERIODIC, is_periodic_snapshot};
use crate::budget::cpu::{CpuGuard, Work};
use crate::degraded::{Condition, Conditions, Part};
use crate::limits::{CALLBACK_TIMEOUT, MAX_BLOCKED_CALLBACKS};
use crate::logging::Level;
use crate::registry::{Callback, CollectorOutput, SharedHooks};
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::time::Instant;
use tachometer_kernel::{census, prefetch};
use tachometer_support::worker::{Mailbox, Worker};

/// [`CALLBACK_TIMEOUT`] is split into this many short waits. If the whole process is suspended,
/// that uses up only one wait, instead of causing a timeout.
const WAITS_PER_TIMEOUT: u32 = 20;
/// The number of waits before a timeout, once another call has timed out in the current snapshot.
/// It is lower than [`WAITS_PER_TIMEOUT`] because callbacks often block on the same lock, so
/// further timeouts are likely.
const WAITS_AFTER_TIMEOUT: u32 = 4;
/// After this many calls of a snapshot have timed out, the timeout is a single wait.
const MANY_TIMEOUTS: usize = 16;
/// Once this many callbacks of one metric are blocked, its other callbacks are skipped. One metric
/// then cannot use up the limit of [`MAX_BLOCKED_CALLBACKS`].
const MAX_BLOCKED_PER_METRIC: usize = 4;

thread_local! {
    /// On a helper thread, the address of its engine's heartbeat, which identifies the engine. Zero
    /// on other threads.
    static ENGINE_ADDRESS: Cell<usize> = const { Cell::new(0) };
}

/// Returns `true` if the calling thread runs callbacks for the engine that owns `heartbeat`.
pub(super) fn is_helper_of(heartbeat: &Arc<Heartbeat>) -> bool {
    ENGINE_ADDRESS.get() == Arc::as_ptr(heartbeat).addr()
}

/// The number of callbacks by which prefetching runs ahead of the calls.
const PREFETCH_DISTANCE: usize = 4;

/// The callbacks of one step of a snapshot.
#[derive(Debug)]
enum CallbackList {
    Collectors(SharedHooks),
    Gauges(Vec<Callback>),
}

impl CallbackList {
    fn get(&self, index: usize) -> Option<&Callback> {
        match self {
            CallbackList::Collectors(hooks) => Some(&hooks.get(index)?.callback),
            CallbackList::Gauges(callbacks) => callbacks.get(index),
        }
    }

    /// Returns the series that the collector at `index` publishes itself, if any.
    fn output(&self, index: usize) -> Option<&dyn CollectorOutput> {
        match self {
            CallbackList::Collectors(hooks) => hooks.get(index)?.output.as_deref(),
            CallbackList::Gauges(_) => None,
        }
    }

    /// Prefetches a closure that is called soon after the one at `index`.
    fn prefetch_after(&self, index: usize) {
        match self.get(index + PREFETCH_DISTANCE) {
            Some(Callback::Gauge(_, read)) => prefetch::shared(read),
            Some(Callback::Collector(_, collect)) => prefetch::shared(collect),
            None => {}
        }
    }
}

impl Callback {
    /// Returns the callback's value, or `None` if it panics. A collector has no value, and returns
    /// zero.
    fn call(&self) -> Option<f64> {
        let call = || match self {
            Callback::Gauge(_, read) => (read.0)(),
            Callback::Collector(_, collect) => {
                collect();
                0.0
            }
        };
        catch_unwind(AssertUnwindSafe(call)).ok()
    }

    /// Returns the address of the closure, which identifies the callback across snapshots.
    fn address(&self) -> usize {
        match self {
            Callback::Gauge(_, read) => Arc::as_ptr(read).addr(),
            Callback::Collector(_, collect) => Arc::as_ptr(collect).addr(),
        }
    }

    /// Returns the name of the gauge, or the name that was given to the collector.
    fn name(&self) -> Option<&str> {
        match self {
            Callback::Gauge(definition, _) => Some(&definition.name),
            Callback::Collector(name, _) => name.as_deref(),
        }
    }
}

/// The callback results for one snapshot.
#[derive(Debug, Default)]
pub(super) struct Results {
    /// One value per callback. It is NaN if the callback panicked, timed out or was skipped.
    pub(super) values: Vec<f64>,
    pub(super) panics: u64,
}

impl Results {
    /// Adds the result of one call. `None` means that the callback panicked.
    fn push(&mut self, value: Option<f64>) {
        self.panics += u64::from(value.is_none());
        self.values.push(value.unwrap_or(f64::NAN));
    }
}

/// Runs the callbacks of one engine.
#[derive(Debug)]
pub(super) struct Callbacks {
    /// The engine's heartbeat, or `None` if the engine has no threads.
    pub(super) heartbeat: Option<Arc<Heartbeat>>,
    /// The helper for the next calls. It is started when it is first needed.
    helper: Option<Helper>,
    /// Calls that timed out, and the helpers that they block.
    blocked: Vec<(Callback, Helper)>,
    /// Calls that timed out in an earlier snapshot but have since returned, and their values.
    late_results: Vec<(Callback, f64)>,
    /// Reports monitoring as degraded while any callback is blocked.
    condition: Condition,
}

impl Callbacks {
    pub(super) fn new(
        heartbeat: Option<Arc<Heartbeat>>,
        conditions: &Arc<Conditions>,
    ) -> Callbacks {
        Callbacks {
            heartbeat,
            helper: None,
            blocked: Vec::new(),
            late_results: Vec::new(),
            condition: conditions
                .add(Part::Engine, "metric callbacks are no longer blocked".into()),
        }
    }

    /// Calls the collectors at the start of a snapshot, and returns how many panicked.
    pub(super) fn run_collectors(&mut self, collectors: SharedHooks) -> u64 {
        self.late_results.clear();
        // Move the blocked calls that have returned to `late_results`.
        self.blocked.retain(|(callback, helper)| {
            let value = helper.0.mailbox().lock().results.values.pop();
            self.late_results.extend(value.map(|value| (callback.clone(), value)));
            value.is_none()
        });
        let collectors = Arc::new(CallbackList::Collectors(collectors));
        let results = self.run(&collectors);
        for (index, value) in results.values.iter().enumerate() {
            // NaN means that the collector has no new result, neither in time nor late.
            if value.is_nan()
                && let Some(output) = collectors.output(index)
            {
                output.leave_out_if_old();
            }
        }
        results.panics
    }

    /// Calls the gauge callbacks at the end of a snapshot, and reports any callbacks that are
    /// blocked.
    pub(super) fn read_gauges(&mut self, gauges: Vec<Callback>) -> Results {
        let results = self.run(&Arc::new(CallbackList::Gauges(gauges)));
        self.late_results.clear();
        self.report_blocked();
        results
    }

    /// Ends the helper threads. Those that are blocked end when their callbacks return.
    pub(super) fn stop(&mut self) {
        self.blocked.clear();
        if let Some(helper) = self.helper.take() {
            helper.0.stop();
        }
    }

    /// Calls `callbacks` in order, and returns one value for each.
    fn run(&mut self, callbacks: &Arc<CallbackList>) -> Results {
        let mut results = Results::default();
        let mut max_waits = WAITS_PER_TIMEOUT;
        let blocked_before = self.blocked.len();
        // The callbacks that count open requests share one pass over the threads' references.
        let _census = census::share();
        while let Some(next) = callbacks.get(results.values.len()) {
            if self.should_skip(next) {
                results.values.push(f64::NAN);
                continue;
            }
            let helper = self.helper.take().or_else(|| Helper::start(self.heartbeat.as_ref()?));
            let (Some(helper), Some(heartbeat)) = (helper, &self.heartbeat) else {
                // There is no helper, so call the callback directly. Skip it if other callbacks are
                // blocked, because it could block too and stall the snapshot.
                callbacks.prefetch_after(results.values.len());
                results.push(if self.blocked.is_empty() { next.call() } else { Some(f64::NAN) });
                continue;
            };

            // Give the helper all callbacks up to the next one that must be skipped.
            let start = results.values.len();
            let rest = (start..).map_while(|index| callbacks.get(index));
            let len = rest.take_while(|next| !self.should_skip(next)).count();
            let is_periodic = is_periodic_snapshot();
            let batch = Batch { callbacks: callbacks.clone(), start, len, is_periodic };
            let batch_results = helper.run(batch, max_waits, heartbeat);
            results.panics += batch_results.panics;
            results.values.extend(&batch_results.values);
            if batch_results.values.len() == len {
                self.helper = Some(helper);
                continue;
            }

            // A call timed out. Use the late result of the callback's previous call, if any, so
            // that a callback that is always slow still has a value.
            let timed_out = callbacks.get(results.values.len()).expect("it is in the batch");
            let late_result = self
                .late_results
                .iter()
                .find(|(earlier, _)| earlier.address() == timed_out.address());
            results.values.push(late_result.map_or(f64::NAN, |(_, value)| *value));
            self.blocked.push((timed_out.clone(), helper));
            let timeouts = self.blocked.len() - blocked_before;
            max_waits = if timeouts < MANY_TIMEOUTS { WAITS_AFTER_TIMEOUT } else { 1 };
        }
        results
    }

    /// Returns `true` if `callback` is still blocked, or if too many callbacks are blocked, either
    /// in total or for the same metric.
    fn should_skip(&self, callback: &Callback) -> bool {
        let blocked = || self.blocked.iter().map(|(blocked, _)| blocked);
        let has_same_metric =
            |other: &&Callback| other.name().is_some() && other.name() == callback.name();
        self.blocked.len() >= MAX_BLOCKED_CALLBACKS
            || blocked().any(|other| other.address() == callback.address())
            || blocked().filter(has_same_metric).count() >= MAX_BLOCKED_PER_METRIC
    }

    /// Raises or clears the condition that names the blocked callbacks.
    fn report_blocked(&self) {
        if self.blocked.is_empty() {
            return self.condition.clear();
        }
        let names = self.blocked.iter().map(|(callback, _)| callback.name());
        let unnamed = "a built-in collector or a `before_snapshots` callback";
        let mut names = Vec::from_iter(names.map(|name| name.unwrap_or(unnamed)));
        names.sort();
        names.dedup();
        let limit_note = if self.blocked.len() >= MAX_BLOCKED_CALLBACKS {
            "; too many are blocked to call any other callback"
        } else {
            ""
        };
        let names = format_names(names.into_iter());
        let message = format!(
            "metrics are not updated because their callback is blocked or takes longer than \
             {CALLBACK_TIMEOUT:?}: {names}{limit_note}"
        );
        self.condition.raise(Level::Warn, message);
    }
}

/// A thread that calls callbacks. The thread exits once this value is dropped and the current call
/// returns.
#[derive(Debug)]
struct Helper(Worker<Calls>);

/// The callbacks that a helper is to call, and their results.
#[derive(Debug, Default)]
struct Calls {
    batch: Option<Batch>,
    results: Results,
    /// Whether the helper is inside a callback.
    is_calling: bool,
}

/// `len` consecutive callbacks, from the index `start`.
#[derive(Debug)]
struct Batch {
    callbacks: Arc<CallbackList>,
    start: usize,
    len: usize,
    /// Whether the calls are for a periodic snapshot, as opposed to a requested one.
    is_periodic: bool,
}

impl Helper {
    fn start(heartbeat: &Arc<Heartbeat>) -> Option<Helper> {
        let heartbeat = heartbeat.clone();
        let run = move |mailbox: &Mailbox<Calls>| {
            ENGINE_ADDRESS.set(Arc::as_ptr(&heartbeat).addr());
            helper_loop(mailbox);
        };
        let attempt = "start a thread for metric callbacks";
        Worker::spawn("tachometer-call", attempt, Mailbox::default(), run).ok().map(Helper)
    }

    /// Runs `batch` on the helper thread, and returns the results of the calls that finished. Gives
    /// up as soon as one call has been running for `max_waits` waits (see [`WAITS_PER_TIMEOUT`]).
    fn run(&self, batch: Batch, max_waits: u32, heartbeat: &Heartbeat) -> Results {
        const WAIT: Duration =
            CALLBACK_TIMEOUT.checked_div(WAITS_PER_TIMEOUT).expect("the divisor is not zero");
        let batch_len = batch.len;
        let mailbox = self.0.mailbox();
        let mut state = mailbox.lock();
        state.batch = Some(batch);
        mailbox.wake();

        let mut stalled_waits = 0;
        while state.results.values.len() < batch_len && stalled_waits < max_waits {
            let was_calling = state.is_calling;
            let finished_before = state.results.values.len();
            let wait_start = Instant::now();
            state = mailbox.wait_timeout(state, WAIT);
            // Count a wait only if it ran to its end and one call was in progress throughout.
            let is_same_call = was_calling && finished_before == state.results.values.len();
            stalled_waits = if is_same_call {
                stalled_waits + u32::from(wait_start.elapsed() >= WAIT)
            } else {
                0
            };
            // This wait is bounded, so it must not make the engine look stalled.
            heartbeat.beat();
        }
        state.batch = None;
        std::mem::take(&mut state.results)
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        if !self.0.is_forked() {
            self.0.mailbox().stop();
        }
    }
}

/// The main loop of a helper's thread.
fn helper_loop(mailbox: &Mailbox<Calls>) {
    let mut state = mailbox.lock();
    // While it is set, this guard charges the thread's CPU time to taking snapshots.
    let mut cpu_guard = None;
    // As in `Callbacks::run`. It ends with the batch.
    let mut census = None;
    while !mailbox.is_stopping() {
        let finished = state.results.values.len();
        let Some(batch) = state.batch.as_ref().filter(|batch| finished < batch.len) else {
            // No call is left. Wake the thread that waits for the results, and sleep.
            (cpu_guard, census) = (None, None);
            mailbox.wake();
            state = mailbox.wait(state, None);
            continue;
        };
        let index = batch.start + finished;
        batch.callbacks.prefetch_after(index);
        let callback = batch.callbacks.get(index).expect("it is in the batch").clone();
        IS_PERIODIC.set(batch.is_periodic);
        state.is_calling = true;
        drop(state);
        cpu_guard.get_or_insert_with(|| CpuGuard::begin(Work::Snapshots));
        census.get_or_insert_with(census::share);
        let value = callback.call();
        drop(callback);
        state = mailbox.lock();
        state.is_calling = false;
        state.results.push(value);
    }
}
