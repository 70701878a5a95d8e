//! An engine that makes a snapshot when the test says so, at a time of the test's choice, and counts one more in each.

use crate::push::fake::{PATIENCE, wait_until};
use std::time::Duration;
use tachometer::push::TargetStatus;
use tachometer::{Counter, Engine, Histogram, ManualClock, Pusher, Registry, Target, Unit};

pub struct Steps {
    pub registry: Registry,
    pub clock: ManualClock,
    pub engine: Engine,
    pub commits: Counter,
    pub latency: Histogram,
    /// When it began.
    pub began: Duration,
    /// From one snapshot to the next.
    every: Duration,
}

impl Steps {
    pub fn new() -> Steps {
        Steps::with(false, Duration::from_secs(1))
    }

    /// With the engine's own metrics, and the pusher's.
    pub fn with_own_metrics() -> Steps {
        Steps::with(true, Duration::from_secs(1))
    }

    /// One snapshot in `every`, each at a whole multiple of it: for receivers that keep no more.
    pub fn every(every: Duration) -> Steps {
        Steps::with(false, every)
    }

    fn with(own_metrics: bool, every: Duration) -> Steps {
        let registry = Registry::new();
        let commits = registry.counter("raft_commits_total", "Log entries committed.").unwrap();
        let latency = registry.metric("raft_commit_latency_seconds", "From proposal to commit.");
        let latency = latency.unit(Unit::Nanoseconds).histogram().unwrap();
        // A while ago, so that a sample with another time than its snapshot's would show.
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
        let began = every * ((now.as_secs() / every.as_secs()) as u32 - 600);
        let clock = ManualClock::at(began);
        let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(own_metrics);
        let engine = engine.cut_timeout(PATIENCE).start().unwrap();
        Steps { registry, clock, engine, commits, latency, began, every }
    }

    /// Commits once more, and lets the time pass until the next snapshot.
    pub fn work(&self) {
        self.commits.inc();
        self.latency.record(1_000_000);
        self.clock.advance(self.every);
    }

    /// Works, and makes a snapshot, which each target gets as a payload.
    pub fn step(&self, pusher: &Pusher) {
        let seen = |status: &TargetStatus| status.waiting as u64 + status.sent + status.dropped;
        let before: Vec<u64> = pusher.status().iter().map(seen).collect();
        self.work();
        self.engine.refresh();
        wait_until("the payloads of a snapshot", || {
            pusher.status().iter().zip(&before).all(|(status, before)| seen(status) > *before)
        });
    }

    /// The count and the time in ms of each snapshot up to the one with so many commits.
    pub fn samples(&self, upto: u64) -> Vec<(u64, u64)> {
        (1..=upto).map(|at| (at, self.time(at))).collect()
    }

    /// In ms, the time of the snapshot with so many commits.
    pub fn time(&self, at: u64) -> u64 {
        (self.began + self.every * at as u32).as_millis() as u64
    }

    pub fn push(&self, target: Target) -> Pusher {
        Pusher::builder(&self.engine).target("t", target).flush_within(PATIENCE).start().unwrap()
    }
}

/// Returns how many payloads the first target has sent or is about to send.
pub fn accepted(pusher: &Pusher) -> u64 {
    // One reading, because a payload can move from `waiting` to `sent` between two.
    let status = pusher.status().remove(0);
    status.waiting as u64 + status.sent
}

/// Waits until nothing waits any more.
pub fn delivered(pusher: &Pusher) {
    wait_until("delivery", || pusher.status().iter().all(|status| status.waiting == 0));
}

/// A target that is pushed to, and tried again, as often as a test can wish.
pub fn eager(target: Target) -> Target {
    let soon = Duration::from_millis(10);
    target.every(soon).retry(soon * 2, soon * 20)
}
