//! Pushes a known load to a real receiver that is down for a third of the snapshots. The receiver
//! must end up with exactly the recorded samples, at their original times.

use crate::loopback::wait;
use crate::push::real::Real;
use crate::push::steps::{Steps, delivered, eager};
use std::time::Duration;
use tachometer::{Counter, Family, Gauge, Pusher, Target};

/// The number of snapshots in the load. The receiver is down during the middle third.
pub const SNAPSHOTS: u64 = 30;
/// The number of peers. Before each snapshot, the series of the next peer in turn is updated and
/// then removed.
pub const PEERS: u64 = 10;
/// A removed peer may remain in this many further snapshots.
pub const LEAVING: u64 = 3;

/// Values with their Unix times in milliseconds, in order.
pub type Samples = Vec<(f64, u64)>;
/// The expected value of a series, given the snapshot's number.
type Value = fn(u64) -> f64;

/// A counter, a histogram of 1 ms to 100 ms, a gauge that falls below zero, and a counter by peer.
pub struct Load {
    pub steps: Steps,
    balance: Gauge,
    peers: Family<Counter, 1>,
}

impl Load {
    pub fn new() -> Load {
        Load::of(Steps::new())
    }

    /// Creates a load with one snapshot per `every`.
    pub fn every(every: Duration) -> Load {
        Load::of(Steps::every(every))
    }

    fn of(steps: Steps) -> Load {
        let balance = steps.registry.gauge("raft_balance", "Falls below zero.").unwrap();
        let peers = steps.registry.metric("peers_total", "By peer.").family(["peer"]).unwrap();
        Load { steps, balance, peers }
    }

    /// Records the values for snapshot `at` (one-based), except those that [`Steps::work`] records.
    pub fn record(&self, at: u64) {
        self.balance.set(balance(at));
        for ms in 2..=100 {
            self.steps.latency.record(ms * 1_000_000);
        }
        // The handle is dropped at once, so that the series is removed.
        self.peers.member([&(at % PEERS).to_string()]).add(at);
    }

    /// Records and pushes the given snapshots, one payload each.
    pub fn step(&self, pusher: &Pusher, snapshots: std::ops::RangeInclusive<u64>) {
        for at in snapshots {
            self.record(at);
            self.steps.step(pusher);
        }
    }

    /// Pushes the whole load to `target` and asserts that it arrives. `start` starts the receiver.
    /// `samples` queries the receiver by metric name and peer. The peer is empty for metrics
    /// without that label.
    pub fn assert_delivered_across_restart(
        &self,
        target: Target,
        start: impl Fn() -> Real,
        samples: impl Fn(&str, &str) -> Samples,
    ) -> Real {
        let server = start();
        let pusher = self.steps.push(eager(target));
        let third = SNAPSHOTS / 3;
        self.step(&pusher, 1..=third);
        delivered(&pusher);
        // Some receivers write asynchronously, and lose unwritten samples when they stop.
        wait(|| self.compare(third, &samples));
        drop(server);
        self.step(&pusher, third + 1..=2 * third);
        assert_eq!(pusher.status()[0].waiting as u64, third, "{:?}", pusher.status());
        let server = start();
        self.step(&pusher, 2 * third + 1..=SNAPSHOTS - 1);
        // Stopping the pusher takes and sends the last snapshot.
        self.record(SNAPSHOTS);
        self.steps.work();
        let flush = pusher.stop();
        assert!(flush.is_complete(), "{flush:?}");
        assert_eq!((flush.targets[0].dropped, flush.targets[0].rejected), (0, 0), "{flush:?}");
        wait(|| self.compare(SNAPSHOTS, &samples));
        server
    }

    /// Checks that `samples` returns exactly the first `upto` snapshots.
    ///
    /// # Errors
    ///
    /// Describes the first series that differs.
    fn compare(&self, upto: u64, samples: impl Fn(&str, &str) -> Samples) -> Result<(), String> {
        let value_of: [(&str, Value); 4] = [
            ("raft_commits_total", |at| at as f64),
            ("raft_balance", balance),
            ("raft_commit_latency_seconds_count", |at| (100 * at) as f64),
            ("raft_commit_latency_seconds_sum", sum),
        ];
        for (name, value) in value_of {
            let found = samples(name, "");
            let is_same = |(&(found, time), at): (&(f64, u64), u64)| {
                is_near(found, value(at)) && time == self.steps.time(at)
            };
            if found.len() as u64 != upto || !found.iter().zip(1..).all(is_same) {
                return Err(format!("{name} after {upto} snapshots is {found:?}"));
            }
        }
        for peer in 0..PEERS {
            let found = samples("peers_total", &peer.to_string());
            let mut rest = found.iter().copied().peekable();
            // A peer's counter restarts from zero each time it is added.
            let additions = (1..=upto).filter(|at| at % PEERS == peer);
            let is_same = additions.into_iter().all(|at| {
                let was_added = rest.next() == Some((at as f64, self.steps.time(at)));
                let removed_by = self.steps.time(at + LEAVING);
                while rest.next_if(|last| last.0 == at as f64 && last.1 <= removed_by).is_some() {}
                was_added
            });
            if !is_same || rest.next().is_some() {
                return Err(format!("peer {peer} after {upto} snapshots has {found:?}"));
            }
        }
        Ok(())
    }
}

/// The expected value of the gauge in snapshot `at`.
pub fn balance(at: u64) -> f64 {
    1.5 - at as f64
}

/// The expected sum of the histogram in snapshot `at`, in seconds.
pub fn sum(at: u64) -> f64 {
    // Each snapshot adds 1 + 2 + … + 100 ms.
    5.05 * at as f64
}

/// Compares two floats, allowing for decimal rounding.
pub fn is_near(found: f64, wanted: f64) -> bool {
    (found - wanted).abs() <= 1e-9 * wanted.abs()
}
