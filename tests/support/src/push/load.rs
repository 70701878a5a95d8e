//! Pushes a known load to a real receiver that is down for a third of the snapshots. The receiver
//! must end up with exactly the recorded samples, at their original times.

use crate::loopback::wait;
use crate::push::fixture::{PushFixture, wait_until_delivered, with_short_intervals};
use crate::push::real::RealServer;
use std::time::Duration;
use tachometer::{Counter, FamilyOf, Gauge};
use tachometer_push::{Pusher, Target};

/// The number of snapshots in the load. The receiver is down during the middle third.
pub const SNAPSHOTS: u64 = 30;
/// The number of peers. Before each snapshot, the series of the next peer in turn is updated and
/// then removed.
pub const PEERS: u64 = 10;
/// The number of further snapshots in which a peer's series may remain after its removal.
pub const REMOVAL_DELAY_SNAPSHOTS: u64 = 3;

/// Values with their Unix times in milliseconds, oldest first.
pub type Samples = Vec<(f64, u64)>;
/// The expected value of a series, given the snapshot's number.
type ExpectedValue = fn(u64) -> f64;

/// The metrics of the load: a counter, a histogram of 1 ms to 100 ms, a gauge that falls below
/// zero, and a counter for each peer. The first two metrics are fields of [`PushFixture`].
pub struct Load {
    pub fixture: PushFixture,
    balance: Gauge,
    peers: FamilyOf<Counter, [String; 1]>,
}

impl Load {
    pub fn new() -> Load {
        Load::from_fixture(PushFixture::new())
    }

    /// Creates a load with one snapshot per `interval`.
    pub fn with_interval(interval: Duration) -> Load {
        Load::from_fixture(PushFixture::with_interval(interval))
    }

    fn from_fixture(fixture: PushFixture) -> Load {
        let balance = fixture.registry.gauge("raft_balance", "Falls below zero.").unwrap();
        let peers =
            fixture.registry.metric("peers_total", "By peer.").keys(["peer"]).family_of().unwrap();
        Load { fixture, balance, peers }
    }

    /// Records the values for snapshot `number`, which counts from 1.
    /// [`PushFixture::record_and_advance`] records the rest: the counter's increment and the
    /// latency of 1 ms.
    pub fn record(&self, number: u64) {
        self.balance.set(expected_balance(number));
        for ms in 2..=100 {
            self.fixture.latency.record(ms * 1_000_000);
        }
        // The handle is dropped at once, so that the series is removed.
        self.peers.member([&(number % PEERS).to_string()]).add(number);
    }

    /// Records and pushes the given snapshots, one payload each.
    pub fn step(&self, pusher: &Pusher, snapshots: std::ops::RangeInclusive<u64>) {
        for number in snapshots {
            self.record(number);
            self.fixture.step(pusher);
        }
    }

    /// Pushes the whole load to `target`, and asserts that it arrives although the receiver is down
    /// for a while. Returns the running receiver.
    ///
    /// `start` starts the receiver. `samples` queries the receiver by metric name and peer. The
    /// peer is empty for metrics without that label.
    pub fn assert_delivered_across_restart(
        &self,
        target: Target,
        start: impl Fn() -> RealServer,
        samples: impl Fn(&str, &str) -> Samples,
    ) -> RealServer {
        let server = start();
        let pusher = self.fixture.start_pusher(with_short_intervals(target));
        let third = SNAPSHOTS / 3;
        self.step(&pusher, 1..=third);
        wait_until_delivered(&pusher);
        // Wait until the samples can be queried. Some receivers write asynchronously, and would
        // lose unwritten samples when they stop.
        wait(|| self.compare(third, &samples));
        drop(server);
        self.step(&pusher, third + 1..=2 * third);
        assert_eq!(pusher.status()[0].waiting as u64, third, "{:?}", pusher.status());
        let server = start();
        self.step(&pusher, 2 * third + 1..=SNAPSHOTS - 1);
        // Stopping the pusher takes and sends the last snapshot.
        self.record(SNAPSHOTS);
        self.fixture.record_and_advance();
        let flush = pusher.stop();
        assert!(flush.is_complete(), "{flush:?}");
        assert_eq!((flush.targets[0].dropped, flush.targets[0].rejected), (0, 0), "{flush:?}");
        wait(|| self.compare(SNAPSHOTS, &samples));
        server
    }

    /// Checks that `samples` returns exactly the first `count` snapshots.
    ///
    /// # Errors
    ///
    /// Describes the first series that differs.
    fn compare(&self, count: u64, samples: impl Fn(&str, &str) -> Samples) -> Result<(), String> {
        let expected_series: [(&str, ExpectedValue); 4] = [
            ("raft_commits_total", |number| number as f64),
            ("raft_balance", expected_balance),
            ("raft_commit_latency_seconds_count", |number| (100 * number) as f64),
            ("raft_commit_latency_seconds_sum", expected_sum),
        ];
        for (name, value) in expected_series {
            let actual = samples(name, "");
            let is_same = |(&(actual, time), number): (&(f64, u64), u64)| {
                is_near(actual, value(number)) && time == self.fixture.time(number)
            };
            if actual.len() as u64 != count || !actual.iter().zip(1..).all(is_same) {
                return Err(format!("{name} after {count} snapshots is {actual:?}"));
            }
        }
        for peer in 0..PEERS {
            let actual = samples("peers_total", &peer.to_string());
            let mut rest = actual.iter().copied().peekable();
            // A peer's counter restarts from zero each time it is added. Expect one sample for each
            // addition, and skip repeats of that sample until the series has been removed.
            let additions = (1..=count).filter(|number| number % PEERS == peer);
            let is_same = additions.into_iter().all(|number| {
                let was_added = rest.next() == Some((number as f64, self.fixture.time(number)));
                let removed_by = self.fixture.time(number + REMOVAL_DELAY_SNAPSHOTS);
                let is_repeat = |next: &(f64, u64)| next.0 == number as f64 && next.1 <= removed_by;
                while rest.next_if(is_repeat).is_some() {}
                was_added
            });
            if !is_same || rest.next().is_some() {
                return Err(format!("peer {peer} after {count} snapshots has {actual:?}"));
            }
        }
        Ok(())
    }
}

/// The expected value of the gauge in snapshot `number`.
pub fn expected_balance(number: u64) -> f64 {
    1.5 - number as f64
}

/// The expected sum of the histogram in snapshot `number`, in seconds.
pub fn expected_sum(number: u64) -> f64 {
    // Each snapshot adds 1 + 2 + … + 100 ms.
    5.05 * number as f64
}

/// Compares two floats, allowing for decimal rounding.
pub fn is_near(actual: f64, expected: f64) -> bool {
    (actual - expected).abs() <= 1e-9 * expected.abs()
}
