//! Sampled timing, beside a probe with full timing that gets the same calls.

use std::sync::Arc;
use std::time::Duration;
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Node, Probe, Reads, Reply, Requests, Role, Writes};
use tachometer::{Clock as _, Engine, ManualClock, Registry, Snapshot, Value};
use test_support::random::Random;
use test_support::{manual_engine_with_clock, run_isolated};

const ESTIMATED: &str = "raft_estimated_observations_total";
const WRITES: &str = "raft_write_duration_seconds";

struct Leader {
    engine: Engine,
    node: Node,
    /// Without these, the writes are proposals.
    writes: Option<Writes>,
    reads: Reads,
    requests: Requests,
}

/// Two leaders, of which the second samples.
struct Pair {
    leaders: [Leader; 2],
    clock: ManualClock,
    random: Random,
    index: u64,
}

impl Pair {
    fn run(seed: u64, has_clients: bool, test: impl FnOnce(Pair)) {
        let clock = ManualClock::at(Duration::from_secs(1 << 30));
        clock.advance(Duration::from_secs(100 * seed));
        clock.drive_timers(|| {
            let leaders = [false, true].map(|is_sampled| {
                let registry = Registry::new();
                let probe = Probe::register(&registry).unwrap();
                // The setting applies to earlier handles too.
                let requests = probe.requests();
                let probe = if is_sampled { probe.sampled_timing() } else { probe };
                let mut node = probe.start(1);
                node.set_members(&[&[1, 2]], &[]);
                node.set_role(1, Role::Leader);
                let (writes, reads) = (has_clients.then(|| probe.writes()), probe.reads());
                Leader {
                    engine: manual_engine_with_clock(&registry, &clock),
                    node,
                    writes,
                    reads,
                    requests,
                }
            });
            test(Pair { leaders, clock: clock.clone(), random: Random::new(seed), index: 0 });
        });
    }

    fn each<T>(&mut self, call: impl FnMut(&mut Leader) -> T) -> [T; 2] {
        self.leaders.each_mut().map(call)
    }

    /// Waits for half of `mean_us`, and for an exponentially distributed time.
    fn wait(&mut self, mean_us: u64) {
        let tail = -((1 + self.random.below(1 << 20)) as f64 / f64::from(1 << 20)).ln();
        self.clock.advance(Duration::from_secs_f64(mean_us as f64 * 0.5e-6 * (1.0 + tail)));
    }

    /// Makes a write and a read of about 1 ms, and calls `in_log` during the append.
    fn write(&mut self, in_log: impl FnOnce(&mut Pair)) {
        self.index += 1;
        let index = self.index;
        let mut open = self.each(|it| {
            let clients = (
                it.requests.start_write(),
                it.writes.as_ref().map(Writes::start),
                it.reads.start(),
            );
            it.node.proposed(index..index + 1, Duration::ZERO);
            let sent = it.node.sent(2, Rpc::AppendEntries, 10);
            it.node.append_began(index..index + 1, 10);
            (clients, sent)
        });
        self.wait(500);
        in_log(self);
        self.each(|it| it.node.append_ended());
        self.wait(400);
        for (Leader { node, .. }, ((.., read), sent)) in self.leaders.iter_mut().zip(&mut open) {
            node.accepted(2, Some(*sent), index);
            read.confirmed();
            node.committed(index);
            node.apply_began(index..index + 1);
        }
        self.wait(100);
        self.each(|it| it.node.apply_ended(index));
        for ((request, write, read), _) in open {
            write.into_iter().for_each(|write| write.succeeded(index));
            read.succeeded();
            request.reply(Reply::Served);
        }
    }

    /// Takes both snapshots, and checks that all but the sums of times are the same.
    fn refresh(&mut self) -> [Arc<Snapshot>; 2] {
        let snapshots = self.each(|it| it.engine.refresh());
        let [full, sampled] = snapshots.each_ref().map(|snapshot| {
            let is_exact = |name: &str| {
                name.starts_with("raft_") && name != ESTIMATED && !name.contains("_stage_")
            };
            let exact = snapshot.series().filter(|it| is_exact(&it.definition.name));
            Vec::from_iter(exact.map(|it| match it.value {
                Value::Histogram(all) => (&it.definition.name, all.count().to_string()),
                value => (&it.definition.name, format!("{value:?}")),
            }))
        });
        assert_eq!(full, sampled);
        snapshots
    }

    /// Writes for some seconds, with a snapshot after each. Returns how many observations were estimated.
    fn load(&mut self, seconds: u64, mut in_log: impl FnMut(&mut Pair)) -> u64 {
        let estimated = |it: &Pair| it.leaders[1].engine.snapshot().counter(ESTIMATED).unwrap_or(0);
        let before = estimated(self);
        for _ in 0..seconds {
            let end = self.clock.elapsed() + Duration::from_secs(1);
            while self.clock.elapsed() < end {
                self.write(&mut in_log);
            }
            self.refresh();
        }
        estimated(self) - before
    }

    fn stall(&mut self, millis: u64) {
        self.clock.advance(Duration::from_millis(millis));
    }
}

/// Compares a minute in which the log hangs for `stall_us` of each `period_us`.
fn check_accuracy(seed: u64, stall_us: u64, period_us: u64) {
    Pair::run(seed, seed.is_multiple_of(2), |mut pair| {
        let estimated = pair.load(60, |it| {
            let phase_us = it.clock.elapsed().as_micros() as u64 % period_us;
            it.clock.advance(Duration::from_micros(stall_us.saturating_sub(phase_us)));
        });
        // Each write is in eight histograms.
        assert!(estimated > 4 * pair.index, "{estimated} of {} writes", pair.index);
        let snapshots = pair.refresh();
        let compare = |at: usize, what: &str, [full, sampled]: [f64; 2]| {
            let error = (sampled / full - 1.0).abs();
            assert!(error <= [0.05, 0.15, 0.05][at], "seed {seed}, {what}: {sampled} for {full}");
        };
        for name in [
            "write_duration",
            "read_duration",
            "request_duration",
            "rpc_duration",
            "log_append_duration",
            "apply_duration",
            "commit_latency",
        ] {
            let both = snapshots
                .each_ref()
                .map(|it| it.histogram(&format!("raft_{name}_seconds")).unwrap());
            for (at, quantile) in [0.5, 0.99].into_iter().enumerate() {
                compare(at, name, both.each_ref().map(|it| it.quantile(quantile).unwrap() as f64));
            }
        }
        for (kind, stages) in
            [("write", &["log_write", "replication", "apply"][..]), ("read", &["quorum", "apply"])]
        {
            let name = &format!("raft_{kind}_stage_seconds_total");
            for stage in stages {
                compare(
                    2,
                    stage,
                    snapshots
                        .each_ref()
                        .map(|it| it.counter_with(name, &[("stage", stage)]).unwrap() as f64),
                );
            }
            let sum =
                snapshots[1].histogram(&format!("raft_{kind}_duration_seconds")).unwrap().sum();
            assert_eq!(u128::from(snapshots[1].counter(name).unwrap()), sum);
        }
    });
}

/// Stalls and their periods. Some have the period of the snapshots, or the mean spacing of the windows.
const STALLS_US: [(u64, u64); 6] = [
    (0, 1),
    (10_000, 67_109),
    (1_000, 4_194),
    (30_000, 1_000_000),
    (3_000, 100_000),
    (300_000, 10_000_000),
];

#[test]
#[ignore = "slow"]
fn quantiles_and_stages_are_close_with_periodic_stalls() {
    run_isolated(|| check_accuracy(1, STALLS_US[1].0, STALLS_US[1].1));
}

#[test]
#[ignore = "slow"]
fn quantiles_and_stages_are_close_for_each_pattern_of_stalls() {
    run_isolated(|| {
        (2..).zip(STALLS_US).for_each(|(seed, (stall, period))| check_accuracy(seed, stall, period))
    });
}

#[test]
fn a_burst_between_the_windows_keeps_its_weight() {
    run_isolated(|| {
        Pair::run(1, true, |mut pair| {
            for _ in 0..8 {
                let burst =
                    pair.each(|it| Vec::from_iter((0..1_500).map(|_| it.requests.start_write())));
                pair.stall(2);
                burst.into_iter().flatten().for_each(|request| request.reply(Reply::Served));
                pair.load(1, |_| ());
            }
            let snapshots = pair.refresh();
            assert!(snapshots[1].counter(ESTIMATED).unwrap() > 4 * pair.index);
            let [full, sampled] = snapshots.map(|it| {
                it.histogram("raft_request_duration_seconds").unwrap().quantile(0.5).unwrap()
            });
            assert!(full.abs_diff(sampled) < full / 20, "{sampled} for {full}");
        });
    });
}

#[test]
fn every_slow_write_is_recorded_and_listed_with_its_stages() {
    run_isolated(|| {
        for has_clients in [false, true] {
            Pair::run(1, has_clients, |mut pair| {
                pair.load(2, |_| ());
                for millis in [5, 6, 10, 20, 40, 300] {
                    assert!(pair.load(1, |_| ()) > 0);
                    pair.write(|it| it.stall(millis));
                    let [full, sampled] = pair.refresh().map(|snapshot| {
                        let listed = snapshot
                            .slowest()
                            .iter()
                            .map(|it| (it.id(), Vec::from_iter(it.stages().map(|(_, time)| time))));
                        (Vec::from_iter(listed), snapshot.histogram(WRITES).unwrap().quantile(1.0))
                    });
                    assert_eq!(sampled.0[0].0, pair.index);
                    assert_eq!(full, sampled);
                }
            });
        }
    });
}

#[test]
fn a_hang_shows_while_it_lasts() {
    run_isolated(|| {
        Pair::run(1, true, |mut pair| {
            assert!(pair.load(3, |_| ()) > 0);
            pair.write(|it| {
                it.refresh();
                it.stall(4_000);
                let [_, sampled] = it.refresh();
                let age = sampled.gauge_with(
                    "raft_operations_oldest_age_seconds",
                    &[("operation", "log_write")],
                );
                assert_eq!(age.map(f64::round), Ok(4.0));
                assert_eq!(
                    sampled.gauge_with("raft_requests_overdue", &[("operation", "write")]),
                    Ok(1.0)
                );
                assert_eq!(sampled.gauge("raft_serving"), Ok(0.0));
            });
        });
    });
}

#[test]
fn nothing_is_estimated_at_a_low_rate_or_after_a_stall_or_a_failure() {
    run_isolated(|| {
        Pair::run(1, true, |mut pair| {
            assert_eq!(pair.load(5, |it| it.stall(5)), 0);
            pair.load(2, |_| ());
            let troubles: [fn(&mut Pair); 5] = [
                |pair| pair.write(|it| it.stall(50)),
                |pair| drop(pair.each(|it| it.requests.start_read())),
                |pair| drop(pair.each(|it| it.reads.start())),
                |pair| drop(pair.each(|it| it.writes.as_ref().map(Writes::start))),
                |pair| {
                    _ = pair.each(|it| {
                        it.node.failed(
                            2,
                            Rpc::AppendEntries,
                            tachometer::catalogue::raft::RpcError::Timeout,
                        )
                    })
                },
            ];
            let are_sampling =
                |pair: &mut Pair| pair.each(|it| it.writes.as_ref().unwrap().is_sampling());
            for trouble in troubles {
                assert_eq!(are_sampling(&mut pair), [false, true]);
                trouble(&mut pair);
                assert_eq!(are_sampling(&mut pair), [false, false]);
                assert_eq!(pair.load(2, |_| ()), 0);
            }
        });
    });
}

#[test]
fn skipped_operations_outlast_their_probe() {
    run_isolated(|| {
        Pair::run(1, true, |mut pair| {
            pair.load(2, |_| ());
            (0..3).for_each(|_| pair.write(|_| ()));
            let [_, engine] = pair.leaders.map(|it| it.engine);
            let snapshot = engine.refresh();
            assert!(snapshot.counter(ESTIMATED).unwrap() > 0);
            assert_eq!(snapshot.histogram(WRITES).unwrap().count(), pair.index);
        });
    });
}

#[test]
fn requests_of_several_threads_count_once_while_snapshots_are_taken() {
    const EACH: u64 = 20_000;
    run_isolated(|| {
        Pair::run(1, true, |mut pair| {
            pair.load(2, |_| ());
            let (Leader { engine, requests, .. }, clock) = (&pair.leaders[1], &pair.clock);
            let serve =
                || requests.write(|| clock.advance(Duration::from_nanos(10)), |()| Reply::Served);
            let counts = || {
                let snapshot = engine.refresh();
                [
                    snapshot.histogram("raft_request_duration_seconds").unwrap().count(),
                    snapshot.counter("raft_requests_total").unwrap(),
                ]
            };
            std::thread::scope(|scope| {
                let threads = [(); 3].map(|()| {
                    scope.spawn(|| clock.drive_timers(|| (0..EACH).for_each(|_| serve())))
                });
                while !threads.iter().all(|thread| thread.is_finished()) {
                    counts();
                }
            });
            assert_eq!(counts(), [pair.index + 3 * EACH; 2]);
            assert!(engine.snapshot().counter(ESTIMATED).unwrap() > 0);
        });
    });
}
