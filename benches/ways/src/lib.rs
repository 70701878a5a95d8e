//! Every public way to record, each defined once in `table.rs`. These programs use the table:
//!
//! - `benches/recording` times each way with criterion.
//! - `main.rs` runs them for `.ci/instructions`.
//! - `tests.rs` checks what each way records and how often it allocates.

mod table;
#[cfg(test)]
mod tests;

pub use table::ways;

use std::fmt;
use std::ops::Range;
use tachometer_engine::{Registry, Snapshot, Value};

/// The calls after which a way is in its steady state on a thread.
pub const WARM_UP_CALLS: u64 = 4_000;

/// Makes one call for each number of a range.
type Loop = Box<dyn FnMut(Range<u64>)>;

/// One way to record.
pub struct Way {
    /// Also the name of its row in `.ci/instructions.limits`.
    pub name: String,
    /// Where it records.
    pub registry: Registry,
    pub effect: Effect,
    /// The allocations of one call in the steady state.
    pub allocations: u64,
    new_loop: Box<dyn Fn() -> Loop + Sync>,
}

/// How the calls of a way show in a snapshot.
#[derive(Clone, Copy, Debug)]
pub enum Effect {
    /// Each call adds this much to the value of this metric, or to its count if it is a histogram.
    Adds(&'static str, i32),
    /// The calls change this metric, but not by a fixed amount each.
    Changes(&'static str),
    /// This is a baseline, which records nothing.
    Baseline,
}

impl Way {
    /// Returns a caller for the current thread. All callers of a way use the same handle, unless
    /// its methods take `&mut self`.
    pub fn caller(&self) -> Caller {
        Caller { run: (self.new_loop)(), calls: 0 }
    }

    /// Returns the value, or the count, of each series of the metric that this way records.
    pub fn values(&self, snapshot: &Snapshot) -> Vec<f64> {
        let (Effect::Adds(metric, _) | Effect::Changes(metric)) = self.effect else {
            return Vec::new();
        };
        let values = snapshot.select(metric, &[]).map(|series| match series.value {
            Value::Counter(value) => value as f64,
            Value::UpDownCounter(value) => value as f64,
            Value::Gauge(value) | Value::FloatCounter(value) => value,
            Value::Histogram(histogram) => histogram.count() as f64,
            other => panic!("{metric} has the unknown kind of value {other:?}"),
        });
        values.collect()
    }

    /// Checks that the calls between two snapshots all arrived, if each [adds](Effect::Adds) a
    /// fixed amount.
    pub fn check_total(
        &self,
        before: &Snapshot,
        after: &Snapshot,
        calls: u64,
    ) -> Result<(), String> {
        let Effect::Adds(metric, amount) = self.effect else { return Ok(()) };
        let total = |snapshot| self.values(snapshot).iter().sum::<f64>();
        let (added, expected) = (total(after) - total(before), calls as f64 * f64::from(amount));
        if added == expected {
            return Ok(());
        }
        Err(format!("{}: {calls} calls added {added} to {metric}, not {expected}", self.name))
    }
}

impl fmt::Debug for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Way").field(&self.name).finish()
    }
}

/// Calls one way on one thread. The calls are numbered from zero.
pub struct Caller {
    run: Loop,
    calls: u64,
}

impl Caller {
    /// Makes the next `count` calls.
    pub fn call(&mut self, count: u64) {
        (self.run)(self.calls..self.calls + count);
        self.calls += count;
    }
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller").field("calls", &self.calls).finish()
    }
}

/// Collects the ways. Each method adds one that does not allocate, and returns it.
struct Table {
    ways: Vec<Way>,
    /// The registry of the ways that are added next.
    registry: Registry,
}

impl Table {
    /// Adds a way without state. `call` gets the number of the call.
    fn add(
        &mut self,
        name: impl Into<String>,
        effect: Effect,
        call: impl Fn(u64) + Copy + Sync + 'static,
    ) -> &mut Way {
        self.add_loop(name, effect, move || Box::new(move |numbers| repeat(numbers, call)))
    }

    /// Adds a way with state. Each thread gets its closure from `new_call`.
    fn add_per_thread<F: FnMut(u64) + 'static>(
        &mut self,
        name: impl Into<String>,
        effect: Effect,
        new_call: impl Fn() -> F + Sync + 'static,
    ) -> &mut Way {
        self.add_loop(name, effect, move || {
            let mut call = new_call();
            Box::new(move |numbers| repeat(numbers, &mut call))
        })
    }

    /// Adds a way that has work to do around its loop.
    fn add_loop(
        &mut self,
        name: impl Into<String>,
        effect: Effect,
        new_loop: impl Fn() -> Loop + Sync + 'static,
    ) -> &mut Way {
        let (name, registry, new_loop) = (name.into(), self.registry.clone(), Box::new(new_loop));
        assert!(self.ways.iter().all(|way| way.name != name), "two ways are named {name}");
        self.ways.push(Way { name, registry, effect, allocations: 0, new_loop });
        self.ways.last_mut().expect("a way was just added")
    }

    /// Gives the next ways a registry of their own, and returns it.
    fn new_registry(&mut self) -> &'static Registry {
        self.registry = Registry::new();
        keep(self.registry.clone())
    }
}

/// Because this is generic, each way is inlined into a loop of its own.
#[inline(never)]
fn repeat(numbers: Range<u64>, call: impl FnMut(u64)) {
    numbers.for_each(call);
}

/// Keeps a handle for the rest of the process, so that the closures of the ways can be copied.
fn keep<T>(value: T) -> &'static T {
    Box::leak(Box::new(value))
}
