//! Records the metrics of a tokio runtime that are available without `tokio_unstable`.
//!
//! ```
//! use std::time::Duration;
//! use tachometer::{Engine, ManualClock, Registry, facade};
//! let runtime = tokio::runtime::Builder::new_current_thread().build()?;
//! let registry = Registry::new();
//! facade::tokio::register(&registry, runtime.handle())?;
//! let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
//! assert_eq!(engine.refresh().gauge("tokio_workers")?, 1.0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | Series | Meaning |
//! |---|---|
//! | `tokio_workers` | The number of worker threads |
//! | `tokio_alive_tasks` | Tasks that were spawned and have not finished |
//! | `tokio_global_queue_depth` | Tasks waiting in the queue that all workers share |
//! | `tokio_worker_busy_seconds_total{worker}` | The time a worker spent running tasks, recorded in nanoseconds |
//! | `tokio_worker_parks_total{worker}` | How often a worker parked because it had no work |
//!
//! The values are read once before each snapshot, which costs a few loads per worker. The series
//! are sums over all runtimes that were registered in one [scope](Registry::scope), including those
//! that have shut down. To tell runtimes apart, or to unregister one, give each its own scope.

use std::sync::Arc;
use tachometer_engine::adapter::{attached, copied_counter, had_snapshot};
use tachometer_engine::{Counter, Error, Registry, Unit};
use tachometer_support::sync::ForkLock;
use tokio::runtime::{Handle, Id, RuntimeMetrics};

/// Registers the metrics of the runtime that `handle` belongs to. Registering it again in the same
/// scope does nothing.
///
/// # Errors
/// Returns an error if one of the metrics is already registered with a different definition, or if
/// there are too many series.
pub fn register(registry: &Registry, handle: &Handle) -> Result<(), Error> {
    // `attached` returns the one value of this type that the registry's scope stores.
    let registered = attached(registry, "", RegisteredRuntimes::default);
    let mut ids = registered.ids.lock();
    if !ids.contains(&handle.id()) {
        add_collector(registry, handle, registered.metrics.clone())?;
        registered.metrics.lock().push(handle.metrics());
        ids.push(handle.id());
    }
    Ok(())
}

/// The runtimes that are read for one scope of a registry.
#[derive(Default)]
struct RegisteredRuntimes {
    ids: ForkLock<Vec<Id>>,
    /// Has its own lock, so that a snapshot does not wait for a registration.
    metrics: SharedMetrics,
}

type SharedMetrics = Arc<ForkLock<Vec<RuntimeMetrics>>>;

/// A counter that mirrors a cumulative total that the runtime reports.
struct MirroredCounter {
    counter: Counter,
    /// The runtime's total at the previous reading.
    previous_total: u64,
}

impl MirroredCounter {
    fn advance_to(&mut self, total: u64) {
        self.counter.add(total.saturating_sub(self.previous_total));
        self.previous_total = total;
    }
}

/// Registers the series, and a callback that updates them before each snapshot. The callback of the
/// first of the scope's `runtimes` sets the gauges for all of them.
fn add_collector(
    registry: &Registry,
    handle: &Handle,
    runtimes: SharedMetrics,
) -> Result<(), Error> {
    let workers = registry.gauge("tokio_workers", "Worker threads.")?;
    let tasks =
        registry.gauge("tokio_alive_tasks", "Tasks that were spawned and have not finished.")?;
    let queued = registry
        .gauge("tokio_global_queue_depth", "Tasks waiting in the queue that all workers share.")?;
    let metrics = handle.metrics();
    let is_late = had_snapshot(registry);
    let mut totals = Vec::new();
    for worker in 0..metrics.num_workers() {
        let metric = |name, help| registry.metric(name, help).label("worker", worker.to_string());
        let busy =
            metric("tokio_worker_busy_seconds_total", "Time that a worker spent running tasks.");
        let parks = metric("tokio_worker_parks_total", "Times that a worker parked.");
        let busy_ns = u64::try_from(metrics.worker_total_busy_duration(worker).as_nanos());
        let counters = [
            copied_counter(busy.unit(Unit::Nanoseconds), busy_ns.ok().filter(|_| is_late))?,
            copied_counter(parks, is_late.then(|| metrics.worker_park_count(worker)))?,
        ];
        totals.push(counters.map(|counter| MirroredCounter { counter, previous_total: 0 }));
    }
    let totals = ForkLock::new(totals);
    let is_first = runtimes.lock().is_empty();
    registry.before_snapshots(move || {
        if is_first {
            let runtimes = runtimes.lock();
            let sum = |read: fn(&RuntimeMetrics) -> usize| runtimes.iter().map(read).sum::<usize>();
            workers.set(sum(RuntimeMetrics::num_workers) as f64);
            tasks.set(sum(RuntimeMetrics::num_alive_tasks) as f64);
            queued.set(sum(RuntimeMetrics::global_queue_depth) as f64);
        }
        for (worker, [busy, parks]) in totals.lock().iter_mut().enumerate() {
            let nanoseconds = metrics.worker_total_busy_duration(worker).as_nanos();
            busy.advance_to(u64::try_from(nanoseconds).unwrap_or(u64::MAX));
            parks.advance_to(metrics.worker_park_count(worker));
        }
    });
    Ok(())
}
