//! An engine with a manual clock, for push tests. Each step counts one commit, advances the clock
//! and takes a snapshot.

use crate::push::fake::{WAIT_TIMEOUT, wait_until};
use std::time::Duration;
use tachometer::{Counter, Engine, Histogram, ManualClock, Registry, Unit};
use tachometer_push::TargetStatus;
use tachometer_push::{Pusher, Target};

/// An engine with a counter of commits and a histogram of their latencies.
pub struct PushFixture {
    pub registry: Registry,
    pub clock: ManualClock,
    pub engine: Engine,
    pub commits: Counter,
    pub latency: Histogram,
    /// The Unix time at which the engine started.
    pub start_time: Duration,
    /// The interval between snapshots.
    interval: Duration,
}

impl PushFixture {
    pub fn new() -> PushFixture {
        PushFixture::start_with(false, Duration::from_secs(1))
    }

    /// Like `new`, but enables the self-monitoring metrics of the engine and the pusher.
    pub fn with_own_metrics() -> PushFixture {
        PushFixture::start_with(true, Duration::from_secs(1))
    }

    /// Aligns snapshots to multiples of `interval`, for receivers with that resolution.
    pub fn with_interval(interval: Duration) -> PushFixture {
        PushFixture::start_with(false, interval)
    }

    fn start_with(own_metrics: bool, interval: Duration) -> PushFixture {
        let registry = Registry::new();
        let commits = registry.counter("raft_commits_total", "Log entries committed.").unwrap();
        let latency = registry.metric("raft_commit_latency_seconds", "From proposal to commit.");
        let latency = latency.unit(Unit::Nanoseconds).histogram().unwrap();
        // Start 600 intervals in the past, so that tests notice if a sample gets the time of
        // sending instead of the time of its snapshot.
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
        let start_time = interval * ((now.as_secs() / interval.as_secs()) as u32 - 600);
        let clock = ManualClock::at(start_time);
        let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(own_metrics);
        let engine = engine.cut_timeout(WAIT_TIMEOUT).start().unwrap();
        PushFixture { registry, clock, engine, commits, latency, start_time, interval }
    }

    /// Records one commit with a latency of 1 ms, and advances the clock to the next snapshot.
    pub fn record_and_advance(&self) {
        self.commits.inc();
        self.latency.record(1_000_000);
        self.clock.advance(self.interval);
    }

    /// Records one commit, takes a snapshot, and waits until `pusher` has created a payload from it
    /// for every target.
    pub fn step(&self, pusher: &Pusher) {
        let payload_count =
            |status: &TargetStatus| status.waiting as u64 + status.sent + status.dropped;
        let before: Vec<u64> = pusher.status().iter().map(payload_count).collect();
        self.record_and_advance();
        self.engine.refresh();
        wait_until("the payloads of a snapshot", || {
            pusher
                .status()
                .iter()
                .zip(&before)
                .all(|(status, before)| payload_count(status) > *before)
        });
    }

    /// Returns the expected `(commits, Unix milliseconds)` for each of the first `count` snapshots.
    pub fn samples(&self, count: u64) -> Vec<(u64, u64)> {
        (1..=count).map(|number| (number, self.time(number))).collect()
    }

    /// Returns the time of snapshot `number`, which counts from 1, in Unix milliseconds.
    pub fn time(&self, number: u64) -> u64 {
        (self.start_time + self.interval * number as u32).as_millis() as u64
    }

    /// Starts a pusher that sends this engine's snapshots to `target`.
    pub fn start_pusher(&self, target: Target) -> Pusher {
        Pusher::builder(&self.engine)
            .target("t", target)
            .flush_within(WAIT_TIMEOUT)
            .start()
            .unwrap()
    }
}

/// Returns how many payloads the first target has sent or is about to send.
pub fn queued_or_sent(pusher: &Pusher) -> u64 {
    // Read the status once, because a payload can move from `waiting` to `sent` between two reads.
    let status = pusher.status().remove(0);
    status.waiting as u64 + status.sent
}

/// Waits until no target has a pending payload.
pub fn wait_until_delivered(pusher: &Pusher) {
    wait_until("delivery", || pusher.status().iter().all(|status| status.waiting == 0));
}

/// Gives a target very short push and retry intervals.
pub fn with_short_intervals(target: Target) -> Target {
    let interval = Duration::from_millis(10);
    target.every(interval).retry(interval * 2, interval * 20)
}
