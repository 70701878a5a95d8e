//! Measures the CPU time of the engine's threads by kind of work, and throttles work to fit a
//! [`Budget`](crate::Budget). All values are process-wide.

use super::plan::{Plan, Task};
use crate::LabelEnum as _;
use std::array::from_fn;
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;
use tachometer_kernel::sync::Ordering;
use tachometer_kernel::sync::fork_lock::ForkLock;
use tachometer_kernel::sync::reentrancy::BusyMutexGuard;
use tachometer_kernel::thread_time;
use tachometer_kernel::time::Instant;
use tachometer_support::sync::Mutex;

crate::labels! {
    /// A kind of work that the engine's own threads do.
    pub enum Work("work") {
        /// Making snapshots.
        Snapshots = "cuts",
        /// Appending snapshots to histories.
        History = "history",
        /// Evaluating rules.
        Rules = "rules",
        /// Evaluating queries that came over HTTP.
        Queries = "queries",
        /// Serving all other HTTP requests.
        Responses = "pages",
        /// Encoding and sending to push targets.
        Pushes = "pushes",
    }
}

/// The number of kinds of work.
pub(crate) const WORK_KINDS: usize = Work::ALL.len();

/// How often the throttling plan is recomputed.
const PLAN_PERIOD: Duration = Duration::from_secs(1);
/// The time constant of the moving averages.
const AVERAGING_SECONDS: f64 = 5.0;
/// Queries draw their CPU time from a token bucket. An empty bucket fills in this many seconds.
const BURST_SECONDS: f64 = 10.0;

/// The CPU time of each kind of work, in nanoseconds. Accesses to this and the next two counters
/// are `Relaxed`, because the counters are independent.
static SPENT_NS: [AtomicU64; WORK_KINDS] = [const { AtomicU64::new(0) }; WORK_KINDS];
/// How many runs of each kind of work have started.
static RUNS_STARTED: [AtomicU64; WORK_KINDS] = [const { AtomicU64::new(0) }; WORK_KINDS];
/// How many runs of each kind of work were due, including those that throttling skipped.
static RUNS_REQUESTED: [AtomicU64; WORK_KINDS] = [const { AtomicU64::new(0) }; WORK_KINDS];
static PLANNER: ForkLock<Planner> = ForkLock::new(Planner::new());
/// Whether a budget is set, so that queries need not lock [`PLANNER`] if there is none. Relaxed: a
/// thread that misses a change sees it soon afterwards.
static HAS_BUDGET: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// This thread's current kind of work, and the thread's CPU time when it was last added to
    /// [`SPENT_NS`].
    static CURRENT_WORK: Cell<Option<(Work, Duration)>> = const { Cell::new(None) };
    /// Whether this thread is taking the final snapshot, which must not be throttled.
    static IS_FINAL_SNAPSHOT: Cell<bool> = const { Cell::new(false) };
}

/// Charges this thread's CPU time since the last switch to its current work, and switches to
/// `next`. Returns the previous work.
fn switch_to(next: Option<Work>) -> Option<Work> {
    let now = thread_time();
    let (work, start) = CURRENT_WORK.replace(next.map(|next| (next, now)))?;
    let spent = now.saturating_sub(start);
    SPENT_NS[work as usize].fetch_add(spent.as_nanos() as u64, Ordering::Relaxed);
    if work == Work::Queries && HAS_BUDGET.load(Ordering::Relaxed) {
        planner().tokens -= spent.as_secs_f64();
    }
    Some(work)
}

/// A guard that charges this thread's CPU time to one kind of work. Dropping it restores the
/// previous kind.
#[derive(Debug)]
pub struct CpuGuard(Option<Work>);

impl CpuGuard {
    /// Starts charging this thread's CPU time to `work`.
    pub fn begin(work: Work) -> CpuGuard {
        RUNS_STARTED[work as usize].fetch_add(1, Ordering::Relaxed);
        CpuGuard(switch_to(Some(work)))
    }
}

impl Drop for CpuGuard {
    fn drop(&mut self) {
        switch_to(self.0);
    }
}

/// Returns how long the HTTP query on this thread must wait because queries have exhausted their
/// CPU budget, or `None` if it can continue.
pub fn query_wait() -> Option<Duration> {
    let is_query = CURRENT_WORK.get().is_some_and(|(work, _)| work == Work::Queries);
    if !is_query || !HAS_BUDGET.load(Ordering::Relaxed) {
        return None;
    }
    // Charge the CPU time that the query has used so far.
    switch_to(Some(Work::Queries));
    let mut planner = planner();
    planner.refill(Instant::now());
    if planner.tokens < 0.0 {
        planner.has_query_waited = true;
        return Duration::try_from_secs_f64(-planner.tokens / planner.plan.query_share).ok();
    }
    None
}

/// Throttles periodic work to keep it within the CPU budget.
#[derive(Debug)]
pub struct Throttle {
    work: Work,
    last_run: Mutex<Option<Instant>>,
}

impl Throttle {
    /// Creates a throttle for `work`, which is either rule evaluation or appending to a history.
    pub fn new(work: Work) -> Throttle {
        Throttle { work, last_run: Mutex::default() }
    }

    /// Records that a run is due, whether or not it is then throttled.
    pub fn record_due(&self) {
        RUNS_REQUESTED[self.work as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the time until the next run is allowed, which is usually zero.
    pub fn time_until_next_run(&self) -> Duration {
        let plan = planner().plan;
        let step = if self.work == Work::Rules { plan.rules_step } else { plan.rows_step };
        let last = *self.last_run.lock();
        match last {
            // `step` is the minimum time between runs. Allow a run an eighth of a step early,
            // because snapshots arrive with some jitter. Otherwise, a slightly early snapshot would
            // defer the run by a whole interval.
            Some(last) if !IS_FINAL_SNAPSHOT.get() => {
                (step - step / 8).saturating_sub(last.elapsed())
            }
            _ => Duration::ZERO,
        }
    }

    /// Starts a run.
    pub fn begin(&self) -> CpuGuard {
        *self.last_run.lock() = Some(Instant::now());
        CpuGuard::begin(self.work)
    }
}

/// Runs `take_snapshot`, which takes the final snapshot, with throttling disabled.
pub(crate) fn unthrottled<T>(take_snapshot: impl FnOnce() -> T) -> T {
    IS_FINAL_SNAPSHOT.set(true);
    let result = take_snapshot();
    IS_FINAL_SNAPSHOT.set(false);
    result
}

/// Keeps the moving averages of all costs, and the current [`Plan`].
pub(super) struct Planner {
    /// The CPU budget, as a fraction of one CPU.
    budget: Option<f64>,
    plan: Plan,
    /// The queries' token bucket, in CPU seconds. It is negative if queries have overspent.
    tokens: f64,
    last_refill: Option<Instant>,
    /// Whether a query has waited since the last plan.
    has_query_waited: bool,
    last_plan: Option<Instant>,
    /// [`SPENT_NS`], [`RUNS_STARTED`] and [`RUNS_REQUESTED`] at the last plan.
    last_counters: [[u64; WORK_KINDS]; 3],
    /// The moving average of the CPU fraction that each kind of work uses.
    load: [f64; WORK_KINDS],
    /// The moving average of the CPU seconds per run.
    cost: [f64; WORK_KINDS],
    /// The moving average of the runs requested per second.
    rate: [f64; WORK_KINDS],
    /// Whether anything was throttled at the last plan.
    is_throttling: bool,
}

fn planner() -> BusyMutexGuard<'static, Planner> {
    PLANNER.lock()
}

/// Sets the CPU budget, as a fraction of one CPU, and fills the token bucket.
pub(super) fn set_budget(budget: Option<f64>) {
    let mut planner = planner();
    planner.budget = budget;
    HAS_BUDGET.store(budget.is_some(), Ordering::Relaxed);
    planner.replan();
    planner.tokens = planner.plan.query_share * BURST_SECONDS;
}

/// Updates the costs and the plan, at most once per second.
pub(crate) fn update_plan() {
    planner().update(Instant::now());
}

/// Describes what is throttled to stay within the budget, if anything is.
pub(crate) fn describe_throttling() -> Option<String> {
    if !HAS_BUDGET.load(Ordering::Relaxed) {
        return None;
    }
    let Planner { budget: Some(budget), plan, is_throttling: true, .. } = *planner() else {
        return None;
    };
    let frequency = |step: Duration| {
        if step.is_zero() {
            "with each snapshot".to_owned()
        } else {
            format!("every {:.1} s", step.as_secs_f64())
        }
    };
    Some(format!(
        "monitoring has used up its CPU budget of {budget}: queries are delayed, rules are \
         evaluated {} and histories store a row {}; /stats shows what uses the most",
        frequency(plan.rules_step),
        frequency(plan.rows_step)
    ))
}

impl Planner {
    const fn new() -> Planner {
        Planner {
            budget: None,
            plan: Plan::UNTHROTTLED,
            tokens: 0.0,
            last_refill: None,
            has_query_waited: false,
            last_plan: None,
            last_counters: [[0; WORK_KINDS]; 3],
            load: [0.0; WORK_KINDS],
            cost: [0.0; WORK_KINDS],
            rate: [0.0; WORK_KINDS],
            is_throttling: false,
        }
    }

    /// Refills the token bucket for the time since the last refill.
    fn refill(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.last_refill.replace(now).unwrap_or(now));
        let rate = self.plan.query_share;
        self.tokens = (self.tokens + rate * elapsed.as_secs_f64()).min(rate * BURST_SECONDS);
    }

    /// Folds the counters into the moving averages, and recomputes the plan.
    fn update(&mut self, now: Instant) {
        let elapsed = self.last_plan.map(|last| now.saturating_duration_since(last));
        if elapsed.is_some_and(|elapsed| elapsed < PLAN_PERIOD) {
            return;
        }
        self.last_plan = Some(now);
        let totals = [&SPENT_NS, &RUNS_STARTED, &RUNS_REQUESTED]
            .map(|counters| from_fn(|work| counters[work].load(Ordering::Relaxed)));
        let last_totals = std::mem::replace(&mut self.last_counters, totals);
        let Some(seconds) = elapsed.map(|elapsed| elapsed.as_secs_f64()) else { return };

        let weight = 1.0 - (-seconds / AVERAGING_SECONDS).exp();
        for work in 0..WORK_KINDS {
            let [spent_ns, started, requested] =
                from_fn(|counter| (totals[counter][work] - last_totals[counter][work]) as f64);
            self.load[work] += (spent_ns * 1e-9 / seconds - self.load[work]) * weight;
            self.rate[work] += (requested / seconds - self.rate[work]) * weight;
            // Runs may be far apart, so the cost uses a fixed weight of one half instead of a
            // weight that depends on the elapsed time.
            if started > 0.0 {
                self.cost[work] += (spent_ns * 1e-9 / started - self.cost[work]) / 2.0;
            }
        }

        self.replan();
        let Plan { rules_step, rows_step, .. } = self.plan;
        self.is_throttling = std::mem::take(&mut self.has_query_waited)
            || !rules_step.is_zero()
            || !rows_step.is_zero();
    }

    fn replan(&mut self) {
        let task =
            |work: Work| Task { cost: self.cost[work as usize], rate: self.rate[work as usize] };
        // The load of the work that is never throttled.
        let fixed =
            [Work::Snapshots, Work::Responses, Work::Pushes].map(|work| self.load[work as usize]);
        self.plan = self.budget.map_or(Plan::UNTHROTTLED, |budget| {
            Plan::new(budget, fixed.iter().sum(), task(Work::Rules), task(Work::History))
        });
    }
}

/// The CPU usage of the engine's threads, and the throttling in effect.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct CpuUsage {
    /// The CPU budget, as a fraction of one CPU.
    pub budget: Option<f64>,
    /// Each kind of work, with its total CPU time and its current load as a fraction of one CPU.
    pub work: [(Work, Duration, f64); WORK_KINDS],
    /// The minimum time between rule evaluations, or zero if they are not throttled.
    pub rules_step: Duration,
    /// The minimum time between history rows, or zero if they are not throttled.
    pub rows_step: Duration,
    /// Whether queries are being delayed.
    pub queries_wait: bool,
}

impl CpuUsage {
    /// Returns the current values.
    pub fn now() -> CpuUsage {
        let planner = planner();
        let spent =
            |work: Work| Duration::from_nanos(SPENT_NS[work as usize].load(Ordering::Relaxed));
        CpuUsage {
            budget: planner.budget,
            work: from_fn(|index| (Work::ALL[index], spent(Work::ALL[index]), planner.load[index])),
            rules_step: planner.plan.rules_step,
            rows_step: planner.plan.rows_step,
            queries_wait: planner.budget.is_some() && planner.tokens < 0.0,
        }
    }
}
