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
//! are sums over all runtimes that were registered with the same labels. To tell runtimes apart, give
//! each a [scope](Registry::scope) with its own labels. A runtime leaves the sums when the last scope
//! through which it was registered is [unregistered](Registry::unregister), even if it keeps running.
//!
//! A runtime that has shut down leaves the gauges and is released, and the counters keep what it has
//! added. tokio does not report a shutdown, so each snapshot spawns an empty task on a runtime that has
//! no tasks, to see whether it is accepted.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use tachometer_engine::adapter::{attached, copied_counter, forks, had_snapshot, shared};
use tachometer_engine::{Counter, Error, Registry, Unit, WeakRegistry};
use tachometer_support::sync::ForkLock;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// The label of the scope that has a runtime's [`Claim`]. No series has it.
const CLAIM_LABEL: &str = "tachometer_tokio_runtime";

/// Registers the metrics of the runtime that `handle` belongs to. Registering it again in the same
/// scope does nothing.
///
/// # Errors
/// Returns an error if one of the metrics is already registered with a different definition, or if
/// there are too many series.
pub fn register(registry: &Registry, handle: &Handle) -> Result<(), Error> {
    let claim_scope = registry.scope([(CLAIM_LABEL, handle.id().to_string())])?;
    let claim = Arc::downgrade(&attached(&claim_scope, "", || Claim));
    // `shared` returns the one value of this type that the registry's scope stores.
    let (registered, registry) = &shared(registry, "", |_| RegisteredRuntimes::default());
    let mut has_collector = registered.has_collector.lock();
    let is_same = |runtime: &&mut Runtime| runtime.handle.id() == handle.id();
    if let Some(runtime) = registered.runtimes.lock().iter_mut().find(is_same) {
        runtime.claim = claim;
        return Ok(());
    }
    if !*has_collector {
        add_collector(registry, registered.runtimes.clone())?;
        *has_collector = true;
    }
    let runtime = Runtime::register(registry, handle, claim, claim_scope.downgrade())?;
    // Without an engine, no snapshot would release the runtimes that have ended.
    read_all(&registered.runtimes);
    registered.runtimes.lock().push(runtime);
    Ok(())
}

/// Exists while a scope that has registered a runtime remains, because the registry keeps an attached
/// value for that long. Each runtime's claim is in a nested scope, so that it can be removed alone.
struct Claim;

/// The runtimes that are read for one scope of a registry.
#[derive(Default)]
struct RegisteredRuntimes {
    /// Its lock is held for a whole registration.
    has_collector: ForkLock<bool>,
    /// Has its own lock, so that a snapshot does not wait for a registration.
    runtimes: Arc<ForkLock<Vec<Runtime>>>,
}

/// Registers the gauges, and a callback that reads `runtimes` before each snapshot.
fn add_collector(registry: &Registry, runtimes: Arc<ForkLock<Vec<Runtime>>>) -> Result<(), Error> {
    let workers = registry.gauge("tokio_workers", "Worker threads.")?;
    let tasks =
        registry.gauge("tokio_alive_tasks", "Tasks that were spawned and have not finished.")?;
    let queued = registry
        .gauge("tokio_global_queue_depth", "Tasks waiting in the queue that all workers share.")?;
    registry.before_snapshots(move || {
        let total = read_all(&runtimes);
        workers.set(total.workers as f64);
        tasks.set(total.tasks as f64);
        queued.set(total.queued as f64);
    });
    Ok(())
}

/// Updates the counters, releases the runtimes that have shut down, and returns the total load of the
/// claimed ones.
fn read_all(runtimes: &ForkLock<Vec<Runtime>>) -> Load {
    let mut total = Load::default();
    let ended = Vec::from_iter(runtimes.lock().extract_if(.., |runtime| {
        let Some(load) = runtime.read() else { return true };
        total.workers += load.workers;
        total.tasks += load.tasks;
        total.queued += load.queued;
        false
    }));
    for scope in ended.iter().filter_map(|runtime| runtime.claim_scope.upgrade()) {
        scope.unregister();
    }
    total
}

/// The values of the gauges.
#[derive(Default)]
struct Load {
    workers: usize,
    tasks: usize,
    queued: usize,
}

struct Runtime {
    /// This keeps the runtime's descriptors open, even after its shutdown.
    handle: Handle,
    /// Without its claim, a runtime adds nothing. It is still read, so that no work is counted twice if
    /// it is registered again.
    claim: Weak<Claim>,
    claim_scope: WeakRegistry,
    /// The busy time and the parks of each worker.
    totals: Vec<[MirroredCounter; 2]>,
    /// An empty task that has not run yet. A shutdown cancels it.
    probe: Option<JoinHandle<()>>,
    /// The value of [`forks`] in the process that has registered the runtime.
    forks: u64,
}

impl Runtime {
    fn register(
        registry: &Registry,
        handle: &Handle,
        claim: Weak<Claim>,
        claim_scope: WeakRegistry,
    ) -> Result<Runtime, Error> {
        let metrics = handle.metrics();
        let is_late = had_snapshot(registry);
        let mut totals = Vec::new();
        for worker in 0..metrics.num_workers() {
            let metric =
                |name, help| registry.metric(name, help).label("worker", worker.to_string());
            let busy = metric(
                "tokio_worker_busy_seconds_total",
                "Time that a worker spent running tasks.",
            );
            let parks = metric("tokio_worker_parks_total", "Times that a worker parked.");
            let busy_ns = u64::try_from(metrics.worker_total_busy_duration(worker).as_nanos());
            let counters = [
                copied_counter(busy.unit(Unit::Nanoseconds), busy_ns.ok().filter(|_| is_late))?,
                copied_counter(parks, is_late.then(|| metrics.worker_park_count(worker)))?,
            ];
            totals.push(counters.map(|counter| MirroredCounter { counter, previous_total: 0 }));
        }
        Ok(Runtime {
            handle: handle.clone(),
            claim,
            claim_scope,
            totals,
            probe: None,
            forks: forks(),
        })
    }

    /// Updates the counters, and returns the load that counts, or `None` if it has shut down.
    fn read(&mut self) -> Option<Load> {
        let (metrics, is_claimed) = (self.handle.metrics(), self.claim.strong_count() > 0);
        for (worker, [busy, parks]) in self.totals.iter_mut().enumerate() {
            let nanoseconds = metrics.worker_total_busy_duration(worker).as_nanos();
            busy.advance_to(u64::try_from(nanoseconds).unwrap_or(u64::MAX), is_claimed);
            parks.advance_to(metrics.worker_park_count(worker), is_claimed);
        }
        if self.is_probe_cancelled() {
            return None;
        }
        let probes = usize::from(self.probe.is_some());
        let load = Load {
            workers: metrics.num_workers(),
            tasks: metrics.num_alive_tasks().saturating_sub(probes),
            queued: metrics.global_queue_depth().saturating_sub(probes),
        };
        // A task that never ends would tell of the shutdown too, but the application may be waiting for
        // its runtime to have no tasks. In a forked child, a lost thread may hold the runtime's locks.
        if load.tasks == 0 && self.probe.is_none() && self.forks == forks() {
            self.probe = Some(self.handle.spawn(async {}));
        }
        (!self.is_probe_cancelled()).then_some(if is_claimed { load } else { Load::default() })
    }

    /// Forgets the probe if it has ended, and returns whether a shutdown has cancelled it.
    fn is_probe_cancelled(&mut self) -> bool {
        let Some(probe) = &mut self.probe else { return false };
        let polled = Pin::new(probe).poll(&mut Context::from_waker(Waker::noop()));
        if polled.is_ready() {
            self.probe = None;
        }
        matches!(polled, Poll::Ready(Err(_)))
    }
}

/// A counter that mirrors a cumulative total that the runtime reports.
struct MirroredCounter {
    counter: Counter,
    /// The runtime's total at the previous reading.
    previous_total: u64,
}

impl MirroredCounter {
    fn advance_to(&mut self, total: u64, is_counted: bool) {
        if is_counted {
            self.counter.add(total.saturating_sub(self.previous_total));
        }
        self.previous_total = total;
    }
}
