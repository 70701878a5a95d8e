//! The processor time that the engine's own threads take, by what they do; and, within a [`Budget`](crate::Budget), who has to
//! wait. All numbers hold for the process.

use super::open;
use super::plan::{Plan, Turns};
use crate::LabelEnum as _;
use std::array::from_fn;
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tachometer_kernel::sync::Ordering;
use tachometer_kernel::sync::fork_lock::ForkLock;
use tachometer_kernel::sync::held::Held;
use tachometer_kernel::thread_time;

crate::labels! {
    /// A kind of work that the engine's own threads do.
    pub enum Work("work") {
        /// Making snapshots.
        Cuts = "cuts",
        /// Appending them to histories.
        History = "history",
        /// Evaluating rules.
        Rules = "rules",
        /// Evaluating queries that came over HTTP.
        Queries = "queries",
        /// Serving all other HTTP requests.
        Pages = "pages",
        /// Encoding and sending to push targets.
        Pushes = "pushes",
    }
}

/// How many there are.
pub(crate) const KINDS: usize = Work::ALL.len();

/// How often it is planned anew, and over about how long costs are averaged.
const PERIOD: Duration = Duration::from_secs(1);
const MEMORY: f64 = 5.0;
/// Queries may take at once what they have in so many seconds.
const BURST: f64 = 10.0;

/// Processor time, turns taken, and turns wanted. Each number stands for itself: relaxed.
static SPENT: [AtomicU64; KINDS] = [const { AtomicU64::new(0) }; KINDS];
static TAKEN: [AtomicU64; KINDS] = [const { AtomicU64::new(0) }; KINDS];
static WANTED: [AtomicU64; KINDS] = [const { AtomicU64::new(0) }; KINDS];
pub(super) static PLANNER: ForkLock<Planner> = ForkLock::new(Planner::new());
/// Whether there is a budget, so that queries need no lock where there is none. Relaxed: who has just missed it sees it soon.
static IS_BOUNDED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// What this thread is at, and its processor time when that was last counted.
    static AT: Cell<Option<(Work, Duration)>> = const { Cell::new(None) };
    /// The last snapshot is made, of which nothing may be left out.
    static IS_LAST: Cell<bool> = const { Cell::new(false) };
}

/// Counts this thread's time up to now, and from now on for `next`. Returns what it was at.
fn turn_to(next: Option<Work>) -> Option<Work> {
    let now = thread_time();
    let (work, since) = AT.replace(next.map(|next| (next, now)))?;
    let spent = now.saturating_sub(since);
    SPENT[work as usize].fetch_add(spent.as_nanos() as u64, Ordering::Relaxed);
    if work == Work::Queries && IS_BOUNDED.load(Ordering::Relaxed) {
        planner().purse -= spent.as_secs_f64();
    }
    Some(work)
}

/// A guard that charges this thread's CPU time to one kind of work. Dropping it restores the
/// previous kind.
#[derive(Debug)]
pub struct Working(Option<Work>);

impl Working {
    /// Starts charging this thread's CPU time to `work`.
    pub fn begin(work: Work) -> Working {
        TAKEN[work as usize].fetch_add(1, Ordering::Relaxed);
        Working(turn_to(Some(work)))
    }
}

impl Drop for Working {
    fn drop(&mut self) {
        turn_to(self.0);
    }
}

/// Returns how long the HTTP query on this thread must wait because queries have exhausted their
/// CPU budget, or `None` if it can continue.
pub fn query_wait() -> Option<Duration> {
    let is_query = AT.get().is_some_and(|(work, _)| work == Work::Queries);
    if !is_query || !IS_BOUNDED.load(Ordering::Relaxed) {
        return None;
    }
    turn_to(Some(Work::Queries));
    let mut planner = planner();
    planner.fill(Instant::now());
    let wait = (planner.purse < 0.0).then(|| -planner.purse / planner.plan.queries);
    planner.waited |= wait.is_some();
    wait.and_then(|wait| Duration::try_from_secs_f64(wait).ok())
}

/// Throttles periodic work to keep it within the CPU budget.
#[derive(Debug)]
pub struct Pace {
    work: Work,
    last: Mutex<Option<Instant>>,
}

impl Pace {
    /// Creates a throttle for `work`, which is either rule evaluation or appending to a history.
    pub fn new(work: Work) -> Pace {
        Pace { work, last: Mutex::default() }
    }

    /// Records that a run is due, whether or not it is then throttled.
    pub fn want(&self) {
        WANTED[self.work as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the time until the next run is allowed, which is usually zero.
    pub fn wait(&self) -> Duration {
        let plan = planner().plan;
        let step = if self.work == Work::Rules { plan.rules } else { plan.rows };
        let last = *self.last.lock().unwrap_or_else(PoisonError::into_inner);
        match last {
            // Snapshots come a little early or late, and one that comes early is not put off for another interval.
            Some(last) if !IS_LAST.get() => (step - step / 8).saturating_sub(last.elapsed()),
            _ => Duration::ZERO,
        }
    }

    /// Starts a run.
    pub fn begin(&self) -> Working {
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        Working::begin(self.work)
    }
}

/// Makes the last snapshot: no part that it is shown to leaves it out.
pub(crate) fn last<T>(make: impl FnOnce() -> T) -> T {
    IS_LAST.set(true);
    let made = make();
    IS_LAST.set(false);
    made
}

pub(super) struct Planner {
    budget: Option<f64>,
    plan: Plan,
    /// Processor time that queries may still take, in seconds; below zero, what they took too much.
    purse: f64,
    filled: Option<Instant>,
    /// Whether a query waited since it was last planned.
    waited: bool,
    planned: Option<Instant>,
    seen: [[u64; KINDS]; 3],
    /// Processors taken, seconds a turn, and turns wanted a second: averages.
    load: [f64; KINDS],
    cost: [f64; KINDS],
    rate: [f64; KINDS],
    /// Whether anything was throttled when it was last planned.
    is_tight: bool,
}

fn planner() -> Held<'static, Planner> {
    open(&PLANNER)
}

pub(super) fn set(budget: Option<f64>) {
    let mut planner = planner();
    planner.budget = budget;
    IS_BOUNDED.store(budget.is_some(), Ordering::Relaxed);
    planner.replan();
    planner.purse = planner.plan.queries * BURST;
}

/// Looks at what everything costs, each second or so.
pub(crate) fn plan() {
    planner().look(Instant::now());
}

/// Describes what is throttled to stay within the budget, if anything is.
pub(crate) fn throttling() -> Option<String> {
    if !IS_BOUNDED.load(Ordering::Relaxed) {
        return None;
    }
    let (budget, Plan { rules, rows, .. }) = {
        let planner = planner();
        (planner.budget.filter(|_| planner.is_tight)?, planner.plan)
    };
    let every = |step: Duration| match step.is_zero() {
        true => "with each snapshot".to_owned(),
        false => format!("every {:.1} s", step.as_secs_f64()),
    };
    Some(format!(
        "monitoring has used up its CPU budget of {budget}: queries are delayed, rules are evaluated {} and histories store a \
         row {}; /stats shows what uses the most",
        every(rules),
        every(rows)
    ))
}

impl Planner {
    const fn new() -> Planner {
        Planner {
            budget: None,
            plan: Plan { rules: Duration::ZERO, rows: Duration::ZERO, queries: f64::INFINITY },
            purse: 0.0,
            filled: None,
            waited: false,
            planned: None,
            seen: [[0; KINDS]; 3],
            load: [0.0; KINDS],
            cost: [0.0; KINDS],
            rate: [0.0; KINDS],
            is_tight: false,
        }
    }

    /// Gives queries what they have got since the last time.
    fn fill(&mut self, now: Instant) {
        let since = self.filled.replace(now).map_or(Duration::ZERO, |at| now - at);
        let rate = self.plan.queries;
        self.purse = (self.purse + rate * since.as_secs_f64()).min(rate * BURST);
    }

    /// Averages what was counted since the last time, and plans.
    fn look(&mut self, now: Instant) {
        let since = self.planned.map(|at| now - at);
        if since.is_some_and(|since| since < PERIOD) {
            return;
        }
        self.planned = Some(now);
        let counted =
            [&SPENT, &TAKEN, &WANTED].map(|all| from_fn(|at| all[at].load(Ordering::Relaxed)));
        let before = std::mem::replace(&mut self.seen, counted);
        let Some(seconds) = since.map(|since| since.as_secs_f64()) else { return };
        let weight = 1.0 - (-seconds / MEMORY).exp();
        for work in 0..KINDS {
            let [spent, taken, wanted] =
                from_fn(|of| (counted[of][work] - before[of][work]) as f64);
            self.load[work] += (spent * 1e-9 / seconds - self.load[work]) * weight;
            self.rate[work] += (wanted / seconds - self.rate[work]) * weight;
            // Turns may be far apart: what the last ones cost counts, however long ago they were.
            if taken > 0.0 {
                self.cost[work] += (spent * 1e-9 / taken - self.cost[work]) / 2.0;
            }
        }
        self.replan();
        let Plan { rules, rows, .. } = self.plan;
        self.is_tight = std::mem::take(&mut self.waited) || !rules.is_zero() || !rows.is_zero();
    }

    fn replan(&mut self) {
        let turns =
            |work: Work| Turns { cost: self.cost[work as usize], rate: self.rate[work as usize] };
        let fixed = [Work::Cuts, Work::Pages, Work::Pushes].map(|work| self.load[work as usize]);
        let without = Plan { queries: f64::INFINITY, ..Plan::default() };
        self.plan = self.budget.map_or(without, |budget| {
            Plan::new(budget, fixed.iter().sum(), turns(Work::Rules), turns(Work::History))
        });
    }
}

/// The CPU usage of the engine's threads, and the throttling in effect.
#[derive(Clone, Debug, PartialEq)]
pub struct Processor {
    /// The CPU budget, as a fraction of one CPU.
    pub budget: Option<f64>,
    /// Each kind of work, with its total CPU time and its current load as a fraction of one CPU.
    pub work: [(Work, Duration, f64); KINDS],
    /// The minimum time between rule evaluations, or zero if they are not throttled.
    pub rules_step: Duration,
    /// The minimum time between history rows, or zero if they are not throttled.
    pub rows_step: Duration,
    /// Whether queries are being delayed.
    pub queries_wait: bool,
}

impl Processor {
    /// Returns the current values.
    pub fn now() -> Processor {
        let planner = planner();
        let spent = |work: Work| Duration::from_nanos(SPENT[work as usize].load(Ordering::Relaxed));
        Processor {
            budget: planner.budget,
            work: from_fn(|at| (Work::ALL[at], spent(Work::ALL[at]), planner.load[at])),
            rules_step: planner.plan.rules,
            rows_step: planner.plan.rows,
            queries_wait: planner.budget.is_some() && planner.purse < 0.0,
        }
    }
}
