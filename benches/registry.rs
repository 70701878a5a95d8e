//! The cost of many Raft groups in one registry: registration, memory, and snapshots while groups
//! are added and removed.
//!
//! Each group has two peers, and registers `RaftMetrics` with its own `group` label. Each case runs
//! in a fresh process. Times are CPU time.
//!
//! `cargo bench --bench registry`

use bench_workloads::fresh::{self, resident_bytes};
use std::collections::VecDeque;
use std::error::Error;
use std::time::Duration;
use tachometer::Unregister as _;
use tachometer::catalogue::raft::{PeerMetrics, RaftMetrics, Rpc};
use tachometer::{Engine, ManualClock, Registry};
use test_support::process::cpu_time;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

struct Group {
    raft: RaftMetrics,
    peers: [PeerMetrics; 2],
}

impl Group {
    fn register(registry: &Registry, id: usize) -> Result<Group> {
        let raft = RaftMetrics::register(&registry.scope([("group", format!("orders/{id}"))])?)?;
        Ok(Group { peers: ["2", "3"].map(|peer| raft.peer(peer)), raft })
    }

    /// Records the metrics of one write on a leader.
    fn record_write(&self) {
        let raft = &self.raft;
        raft.commit_index.add(1.0);
        raft.entries_committed.inc();
        raft.commit_batch.record(1);
        raft.commit_latency.record(900_000);
        raft.apply_duration.record(20_000);
        raft.log_append_duration.record(400_000);
        raft.rpc_duration.at(Rpc::AppendEntries).record(300_000);
        for peer in self.peers.iter() {
            peer.append_entries_sent.inc();
        }
    }
}

fn with_cpu_time<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let start = cpu_time();
    (work(), cpu_time() - start)
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}

fn start_engine(registry: &Registry, instance: &str) -> Result<Engine> {
    let builder = Engine::builder().registry(registry).label("instance", instance);
    Ok(builder.manual(&ManualClock::at(Duration::ZERO)).start()?)
}

/// Registers `count` groups, and then adds and removes one group at a time. `instance` is the
/// engine's `instance` label, which is omitted if empty.
fn measure_groups(count: usize, instance: &str) -> Result<()> {
    let registry = Registry::new();
    let engine = start_engine(&registry, instance)?;
    let initial_bytes = resident_bytes();
    let register =
        || (0..count).map(|id| Group::register(&registry, id)).collect::<Result<Vec<_>>>();
    let (groups, registration) = with_cpu_time(register);
    let groups = groups?;
    let kb_per_group = || (resident_bytes() - initial_bytes) as f64 / count as f64 / 1e3;
    let registered_kb = kb_per_group();
    let (series, first_snapshot) = with_cpu_time(|| engine.refresh().len());
    for _ in 0..3 {
        drop(engine.refresh());
    }
    let idle_kb = kb_per_group();
    for _ in 0..3 {
        for group in &groups {
            group.record_write();
        }
        engine.refresh();
    }
    let active_kb = kb_per_group();

    let time_snapshot = || with_cpu_time(|| drop(engine.refresh())).1;
    // The times of a snapshot with no change, with a group added and with that group removed, and
    // the times of unregistering the group.
    let (mut unchanged, mut added, mut removed, mut unregistration) =
        (vec![], vec![], vec![], vec![]);
    for id in count..count + 5 {
        for _ in 0..3 {
            drop(engine.refresh());
        }
        unchanged.push(time_snapshot());
        let group = Group::register(&registry, id)?;
        added.push(time_snapshot());
        unregistration.push(with_cpu_time(|| group.raft.unregister()).1);
        engine.refresh();
        removed.push(time_snapshot());
        assert_eq!(engine.snapshot().len(), series);
    }
    let [unchanged, added, removed, unregistration] =
        [unchanged, added, removed, unregistration].map(median);
    let label = if instance.is_empty() { "" } else { ", with a constant label on the engine" };
    println!("{count} groups, {series} series{label}");
    println!("  registration: {registration:.2?}; unregistering one group: {unregistration:.1?}");
    println!(
        "  resident KB per group: {registered_kb:.1} registered, {idle_kb:.1} with snapshots, {active_kb:.1} with writes"
    );
    println!(
        "  snapshot: {first_snapshot:.1?} first, {unchanged:.1?} unchanged, {added:.1?} one group added, {removed:.1?} one removed"
    );
    Ok(())
}

/// Keeps 1,000 groups, and replaces 100 of them before each snapshot.
fn measure_churn() -> Result<()> {
    let registry = Registry::new();
    let engine = start_engine(&registry, "")?;
    let mut groups = VecDeque::new();
    println!("1000 groups at a time");
    for id in 1..=101_000_usize {
        let group = Group::register(&registry, id)?;
        group.record_write();
        groups.push_back(group);
        if groups.len() > 1_000 {
            groups.pop_front().inspect(|oldest| oldest.raft.unregister());
        }
        if id.is_multiple_of(100) {
            engine.refresh();
        }
        if let removed_count @ (5_000 | 10_000 | 50_000 | 100_000) = id.saturating_sub(1_000) {
            println!(
                "  resident after {removed_count} have gone: {:.1} MB",
                resident_bytes() as f64 / 1e6
            );
        }
    }
    Ok(())
}

fn main() -> Result<()> {
    match fresh::case().as_deref() {
        Some("churn") => measure_churn(),
        Some("labelled") => measure_groups(1_000, "node-1"),
        Some(count) => measure_groups(count.parse()?, ""),
        None => Ok(["1000", "labelled", "10000", "20000", "churn"]
            .into_iter()
            .try_for_each(fresh::run)?),
    }
}
