//! A workload that tests the engine itself. Short-lived threads record to counters, histograms and
//! labelled families, and the resulting snapshots are verified.
//!
//! An operation is a batch of updates. Every second, a check verifies that the count of finished
//! batches does not exceed the count of started ones, and that no group (updates that must appear
//! together) is partly visible. At the end, counters and histograms must equal the threads' own
//! tallies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use tachometer::testing::artifact::Fact;
use tachometer::testing::{Random, Values};
use tachometer::{
    Counter, Engine, Error, FamilyOf, Histogram, Registry, Snapshot, UpDownCounter, group,
};
use tachometer_support::sync::Mutex;

use super::args::SoakArgs;
use super::operations::Operations;
use super::schedule::Schedule;
use super::workload::{Settings, Workload};

const DEFAULT_THREADS: u32 = 2;

/// The number of histogram values, and of counter pairs, that one operation records.
const BATCH_SIZE: u64 = 64;

/// The mean lifetime of a recording thread. When a thread exits, its shard (the storage into which
/// it recorded) is reused by a later thread.
const MEAN_LIFETIME: Duration = Duration::from_millis(1_500);

/// The number of distinct values of the `peer` label. The `by_peer` family has capacity for only
/// half of them, so that its overflow handling is exercised.
const PEERS: u64 = 64;

/// The longest that a thread sleeps before it checks whether the run has ended.
const MAX_SLEEP: Duration = Duration::from_millis(20);

/// The handles that the threads record through.
#[derive(Clone, Debug)]
struct Handles {
    started: Counter,
    finished: Counter,
    /// Two counters that are always incremented in one group, so they must be equal.
    pairs: [Counter; 2],
    /// Each batch adds its payload to this counter and subtracts it again.
    balance: UpDownCounter,
    sizes: Histogram,
    by_peer: FamilyOf<Counter, [String; 1]>,
}

/// The totals that the threads count independently of the engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Tally {
    batches: u64,
    pairs: u64,
    sizes: u64,
    size_sum: u128,
    by_peer: u64,
}

impl Handles {
    fn register(registry: &Registry) -> Result<Self, Error> {
        let counter = |name: &str, help: &str| registry.counter(name, help);
        let by_peer =
            registry.metric("soak_by_peer_total", "Updates, by peer.").limit(PEERS as usize / 2);
        Ok(Self {
            started: counter("soak_batches_started_total", "Batches started.")?,
            finished: counter("soak_batches_finished_total", "Batches finished.")?,
            pairs: [
                counter(
                    "soak_first_of_pair_total",
                    "The first of two counters that are updated in one group.",
                )?,
                counter(
                    "soak_second_of_pair_total",
                    "The second of two counters that are updated in one group.",
                )?,
            ],
            balance: registry.up_down_counter(
                "soak_balance",
                "A balance that returns to zero after each batch.",
            )?,
            sizes: registry
                .histogram("soak_size", "Sizes drawn from a log-normal distribution.")?,
            by_peer: by_peer.keys(["peer"]).family_of()?,
        })
    }

    fn record_batch(&self, payload: u64, random: &mut Random, sizes: &Values, tally: &mut Tally) {
        self.started.inc();
        self.balance.add(payload as i64);
        for number in 0..BATCH_SIZE {
            let size = sizes.draw(random, number);
            self.sizes.record(size);
            tally.sizes += 1;
            tally.size_sum += u128::from(size);
            let guard = group();
            guard.add(&self.pairs[0], 1);
            guard.add(&self.pairs[1], 1);
        }
        let peer = (payload % PEERS).to_string();
        self.by_peer.at([peer.as_str()]).add(BATCH_SIZE);
        self.balance.add(-(payload as i64));
        self.finished.inc();
        tally.batches += 1;
        tally.pairs += BATCH_SIZE;
        tally.by_peer += BATCH_SIZE;
    }
}

/// Checks that finished batches do not outnumber started ones, and that paired counters are equal.
fn check_invariants(snapshot: &Snapshot) -> anyhow::Result<()> {
    let count = |name: &str| snapshot.counter(name).unwrap_or(0);
    let started = count("soak_batches_started_total");
    let finished = count("soak_batches_finished_total");
    ensure!(
        finished <= started,
        "a snapshot shows {finished} batches finished of {started} started"
    );
    let (first, second) = (count("soak_first_of_pair_total"), count("soak_second_of_pair_total"));
    ensure!(
        first == second,
        "a snapshot shows half a group: {first} of the first, {second} of the second"
    );
    Ok(())
}

/// The running workload.
#[derive(Debug)]
pub struct RecordWorkload {
    engine: Arc<Engine>,
    is_stopped: Arc<AtomicBool>,
    clients: Vec<JoinHandle<anyhow::Result<()>>>,
    tally: Arc<Mutex<Tally>>,
}

impl Workload for RecordWorkload {
    const NAME: &'static str = "record";

    fn facts(args: &SoakArgs) -> Vec<(&'static str, Fact)> {
        vec![("clients", args.clients.unwrap_or(DEFAULT_THREADS).into())]
    }

    async fn start(settings: &Settings) -> anyhow::Result<Self> {
        let handles = Handles::register(settings.registry()).context("cannot register metrics")?;
        let count = settings.clients.unwrap_or(DEFAULT_THREADS);
        let is_stopped = Arc::new(AtomicBool::new(false));
        let tally = Arc::new(Mutex::default());
        let mut clients = Vec::new();
        for number in 0..count {
            let payloads = Values::uniform(0, 1 << 20)?;
            let client = Client {
                seed: settings.seed,
                number: number.into(),
                client_count: count.into(),
                schedule: Schedule::new(
                    settings.seed,
                    number.into(),
                    count,
                    settings.rate,
                    payloads,
                )?,
                handles: handles.clone(),
                operations: settings.operations.clone(),
                is_stopped: is_stopped.clone(),
                tally: tally.clone(),
            };
            let thread = std::thread::Builder::new().name("soak-lane".to_owned());
            clients.push(thread.spawn(|| client.run()).context("cannot start a thread")?);
        }
        Ok(Self { engine: settings.engine.clone(), is_stopped, clients, tally })
    }

    async fn check(&mut self) -> anyhow::Result<()> {
        if let Some(index) = self.clients.iter().position(JoinHandle::is_finished) {
            let client = self.clients.swap_remove(index);
            join(client)?;
            bail!("a thread exited unexpectedly");
        }
        let snapshot = self.engine.refresh();
        // A snapshot is incomplete if the engine timed out waiting for a thread's update. The
        // invariants are not guaranteed in such a snapshot.
        if snapshot.is_complete() { check_invariants(&snapshot) } else { Ok(()) }
    }

    async fn stop(self) -> anyhow::Result<()> {
        // Relaxed: the flag publishes no other data.
        self.is_stopped.store(true, Ordering::Relaxed);
        let Self { clients, engine, tally, .. } = self;
        let join_task = tokio::task::spawn_blocking(move || clients.into_iter().try_for_each(join));
        join_task.await.context("cannot join the threads")??;
        let snapshot = engine.refresh();
        check_invariants(&snapshot)?;
        let expected = *tally.lock();
        let sizes = snapshot.histogram("soak_size")?;
        let actual = Tally {
            batches: snapshot.counter("soak_batches_finished_total")?,
            pairs: snapshot.counter("soak_first_of_pair_total")?,
            sizes: sizes.count(),
            size_sum: sizes.sum(),
            by_peer: snapshot.counter("soak_by_peer_total").unwrap_or(0),
        };
        ensure!(actual == expected, "the engine has {actual:?}, but {expected:?} was recorded");
        let balance = snapshot.up_down_counter("soak_balance")?;
        ensure!(balance == 0, "the balance is {balance} instead of 0");
        Ok(())
    }
}

fn join(client: JoinHandle<anyhow::Result<()>>) -> anyhow::Result<()> {
    client.join().map_err(|_| anyhow::anyhow!("a workload thread panicked"))?
}

/// One of the workload's `--clients`. Runs one recording thread after another until the run ends.
struct Client {
    seed: u64,
    number: u64,
    client_count: u64,
    schedule: Schedule,
    handles: Handles,
    operations: Operations,
    is_stopped: Arc<AtomicBool>,
    tally: Arc<Mutex<Tally>>,
}

impl Client {
    fn run(mut self) -> anyhow::Result<()> {
        let sizes = Values::log_normal(4_096.0, 1.5)?;
        let mut stream = self.number;
        while !self.is_stopped() {
            let mut random = Random::stream(self.seed, "record", stream);
            let lifetime = MEAN_LIFETIME.mul_f64(random.exponential());
            // Use a new thread, so that shards are released and reused.
            let tally = std::thread::scope(|scope| {
                let record_for = || self.record_for(lifetime, &mut random, &sizes);
                let worker = std::thread::Builder::new().name("soak-worker".to_owned());
                let worker =
                    worker.spawn_scoped(scope, record_for).context("cannot start a thread")?;
                worker.join().map_err(|_| anyhow::anyhow!("a recording thread panicked"))
            })?;
            let mut total = self.tally.lock();
            total.batches += tally.batches;
            total.pairs += tally.pairs;
            total.sizes += tally.sizes;
            total.size_sum += tally.size_sum;
            total.by_peer += tally.by_peer;
            // Step by the number of clients, so that no two threads share a random stream.
            stream += self.client_count;
        }
        Ok(())
    }

    /// Records batches until `lifetime` has elapsed or the run ends, and returns their totals.
    fn record_for(&mut self, lifetime: Duration, random: &mut Random, sizes: &Values) -> Tally {
        let spawned_at = Instant::now();
        let mut tally = Tally::default();
        while spawned_at.elapsed() < lifetime && !self.is_stopped() {
            let operation = self.schedule.next_operation();
            while let Some(due) = operation.due.filter(|due| *due > Instant::now()) {
                if self.is_stopped() {
                    return tally;
                }
                std::thread::sleep(due.saturating_duration_since(Instant::now()).min(MAX_SLEEP));
            }
            let started_at = operation.due.unwrap_or_else(Instant::now);
            self.handles.record_batch(operation.payload, random, sizes, &mut tally);
            self.operations.record_success(started_at.elapsed());
        }
        tally
    }

    fn is_stopped(&self) -> bool {
        // Relaxed: see `RecordWorkload::stop`.
        self.is_stopped.load(Ordering::Relaxed)
    }
}
