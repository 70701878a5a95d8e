//! The probe for any consensus loop, driven by hand on a manual clock.

use std::collections::BTreeSet;
use std::time::Duration;
use tachometer::catalogue::raft::{Rpc, RpcError};
use tachometer::facade::consensus::{Node, Probe, Role};
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{Clock as _, Engine, History, ManualClock, Registry, Stamp};
use test_support::{manual_engine_with_clock, run_isolated};

/// An engine with the rules of the Raft bundles.
pub struct Lab {
    pub registry: Registry,
    pub engine: Engine,
    clock: ManualClock,
    pub rules: RuleManager,
    /// The alerts that have fired, and the diagnoses that they have had.
    pub fired: BTreeSet<String>,
    pub diagnoses: BTreeSet<String>,
}

impl Lab {
    /// Must be called in a process of its own, because it drives all timers.
    pub fn run(test: impl FnOnce(&mut Lab)) {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1 << 30)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().start(&engine).unwrap();
        let mut bundles = tachometer::catalogue::declarations();
        bundles.retain(|bundle| bundle.prefix() == "raft_");
        let file = RuleFile::of_bundles("raft.yml", &bundles).unwrap();
        let rules = RuleManager::builder().file(file).start(&engine, &history).unwrap();
        let (fired, diagnoses) = Default::default();
        let mut lab = Lab { registry, engine, clock: clock.clone(), rules, fired, diagnoses };
        clock.drive_timers(|| test(&mut lab));
    }

    pub fn elapsed(&self) -> Duration {
        self.clock.now().unix - Duration::from_secs(1 << 30)
    }

    /// Advances the clock, and evaluates the rules at each full second.
    pub fn wait(&mut self, millis: u64) {
        let end = self.elapsed() + Duration::from_millis(millis);
        loop {
            let second = Duration::from_secs(self.elapsed().as_secs() + 1);
            self.clock.advance(second.min(end) - self.elapsed());
            if second > end {
                return;
            }
            self.engine.refresh();
            self.rules.read(|rules| {
                for (_, name, alert) in rules.alerts().filter(|it| it.2.state == AlertState::Firing)
                {
                    self.fired.insert(name.to_owned());
                    let [node, cause] =
                        ["diagnosis_node", "diagnosis_cause"].map(|it| alert.annotations.get(it));
                    self.diagnoses
                        .extend(node.zip(cause).map(|(node, cause)| format!("{node} {cause}")));
                }
            });
        }
    }

    /// Returns the milliseconds of each stage of all writes so far.
    pub fn stages(&self) -> [u64; 5] {
        let snapshot = self.engine.refresh();
        ["waiting", "log_write", "replication", "apply", "response"].map(|stage| {
            snapshot.counter_with("raft_write_stage_seconds_total", &[("stage", stage)]).unwrap()
                / 1_000_000
        })
    }

    pub fn assert_fired(&self, alerts: &[&str]) {
        assert_eq!(Vec::from_iter(&self.fired), alerts);
    }

    fn gauge(&self, name: &str) -> f64 {
        self.engine.refresh().gauge(name).unwrap()
    }

    /// Starts node 1 as the leader of nodes 1 to 3, which have answered it for three seconds.
    fn leader(&mut self, probe: &Probe) -> Node {
        let mut node = probe.start(1);
        node.set_members(&[&[1, 2, 3]], &[]);
        node.set_role(1, Role::Leader);
        node.committed(0);
        (0..30).for_each(|_| self.beat(&mut node, &[2, 3]));
        node
    }

    /// Waits for a tick, and exchanges heartbeats, which the peers `up` answer.
    fn beat(&mut self, node: &mut Node, up: &[u64]) {
        self.wait(100);
        node.tick();
        for peer in [2, 3] {
            let request = node.sent(peer, Rpc::AppendEntries, 0);
            if up.contains(&peer) {
                node.answered(peer, Some(request));
            }
        }
    }

    /// Replicates and applies the entry at `index`, with the given milliseconds in the log, in
    /// replication after that, and in the state machine.
    fn replicate(&mut self, node: &mut Node, index: u64, [log, replication, apply]: [u64; 3]) {
        let requests = [2, 3].map(|peer| (peer, node.sent(peer, Rpc::AppendEntries, 10)));
        node.append_began(index..index + 1, 10);
        self.wait(log);
        node.append_ended();
        self.wait(replication);
        for (peer, request) in requests {
            node.answered(peer, Some(request));
            node.matched(peer, index);
        }
        node.committed(index);
        node.apply_began(index..index + 1);
        self.wait(apply);
        node.apply_ended(index);
    }
}

/// Runs a healthy node for 70 s, with a pause of 20 s, making only the calls whose bits are in `calls`.
fn run_with_calls(lab: &mut Lab, calls: u64, role: Role) {
    let makes = |call: u32| calls >> call & 1 == 1;
    let probe = Probe::register(&lab.registry).unwrap();
    let (mut node, writes) = (probe.start(1), makes(0).then(|| probe.writes()));
    let peers: &[u64] = if role == Role::Leader { &[2, 3] } else { &[] };
    if makes(1) {
        node.set_members(&[&[1, 2, 3]], &[]);
    }
    if makes(2) {
        node.set_log(1..1, 0);
    }
    for index in 1..=100 {
        if makes(3) {
            node.set_role(4, role);
        }
        if makes(4) {
            node.tick();
        }
        let write = writes.as_ref().map(|writes| writes.start());
        if makes(5) && role == Role::Leader {
            node.proposed(index..index + 1, Duration::ZERO);
        }
        let requests = Vec::from_iter(
            peers.iter().map(|it| makes(6).then(|| node.sent(*it, Rpc::AppendEntries, 1))),
        );
        if makes(7) {
            node.append_began(index..index + 1, 1);
            lab.wait(1);
            node.append_ended();
        }
        lab.wait(1);
        for (peer, request) in peers.iter().zip(requests) {
            if makes(8) {
                node.answered(*peer, request);
            }
            if makes(9) {
                node.matched(*peer, index);
            }
        }
        if makes(10) {
            node.committed(index);
        }
        if makes(11) {
            node.apply_began(index..index + 1);
            node.apply_ended(index);
        }
        write.into_iter().for_each(|write| write.succeeded(index));
        lab.wait(if index == 50 { 20_000 } else { 500 });
    }
}

#[test]
fn no_call_that_is_left_out_fires_an_alert() {
    run_isolated(|| {
        let mut random = test_support::random::Random::new(69);
        let single = (0..12).flat_map(|call| [1 << call, !(1 << call)]);
        for (number, calls) in single.chain((0..24).map(|_| random.next() >> 8)).enumerate() {
            let role = if number % 5 == 4 { Role::Follower(2) } else { Role::Leader };
            Lab::run(|lab| {
                run_with_calls(lab, calls, role);
                assert!(
                    lab.fired.is_empty(),
                    "{role:?} with {:012b}: {:?}",
                    calls & 0xfff,
                    lab.fired
                );
            });
        }
    });
}

#[test]
fn a_slow_disk_is_named_and_its_followers_are_not() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let mut node = lab.leader(&probe);
            for index in 1..=100 {
                node.tick();
                node.proposed(index..index + 1, Duration::ZERO);
                lab.replicate(&mut node, index, [300, 1, 2]);
            }
            assert_eq!(lab.stages(), [0, 30_000, 100, 200, 0]);
            lab.assert_fired(&["RaftDiskSlow", "RaftWritesSlow"]);
            assert_eq!(Vec::from_iter(&lab.diagnoses), ["1 disk"]);
        });
    });
}

#[test]
fn a_dead_follower_is_named_even_while_the_leaders_disk_is_always_busy() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            for index in 1..=150 {
                node.tick();
                let [request, _] = [2, 3].map(|peer| node.sent(peer, Rpc::AppendEntries, 1));
                node.append_began(index..index + 1, 1);
                lab.wait(80);
                node.append_ended();
                node.answered(2, Some(request));
                node.committed(index);
            }
            lab.assert_fired(&["RaftFollowerSilent"]);
            assert_eq!(Vec::from_iter(&lab.diagnoses), ["3 unknown"]);
        });
    });
}

#[test]
fn a_lost_quorum_pages() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            node.failed(2, Rpc::AppendEntries, RpcError::Network);
            (0..80).for_each(|_| lab.beat(&mut node, &[]));
            assert!(lab.fired.contains("RaftNoQuorum"), "{:?}", lab.fired);
        });
    });
}

#[test]
fn a_commit_that_hangs_although_the_quorum_has_its_entries_ends_serving() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            for index in 1..=50 {
                node.append_began(index..index + 1, 1);
                node.append_ended();
                [2, 3].into_iter().for_each(|peer| node.matched(peer, index));
                lab.beat(&mut node, &[2, 3]);
            }
            assert_eq!(lab.gauge("raft_serving"), 0.0);
        });
    });
}

#[test]
fn requests_that_are_open_when_a_slowly_ticking_loop_stops_leave_the_quorum() {
    run_isolated(|| {
        for is_idle in [false, true] {
            Lab::run(|lab| {
                let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
                for up in std::iter::repeat_n(&[2, 3][..], 30).chain([&[][..]]) {
                    lab.wait(900);
                    lab.beat(&mut node, up);
                }
                if is_idle {
                    node.idle();
                }
                lab.wait(20_000);
                lab.assert_fired(&[]);
            });
        }
    });
}

#[test]
fn a_loop_that_is_slow_in_every_turn_for_an_unreported_reason_blames_no_follower() {
    run_isolated(|| {
        for ticks in [true, false] {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let mut node = if ticks { lab.leader(&probe) } else { probe.start(1) };
                node.set_members(&[&[1, 2, 3]], &[]);
                node.set_role(1, Role::Leader);
                for _ in 0..300 {
                    ticks.then(|| node.tick());
                    let requests = [2, 3].map(|it| (it, node.sent(it, Rpc::AppendEntries, 1)));
                    lab.wait(300);
                    requests.into_iter().for_each(|(peer, it)| node.answered(peer, Some(it)));
                }
                lab.assert_fired(&[]);
            });
        }
    });
}

#[test]
fn a_node_that_has_a_successor_does_not_disturb_it() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let mut old = lab.leader(&probe);
            let mut node = lab.leader(&probe);
            old.matched(2, 1);
            old.append_began(1..2, 1);
            drop(old);
            (0..150).for_each(|_| lab.beat(&mut node, &[2, 3]));
            lab.assert_fired(&[]);
            assert_eq!(["raft_serving", "raft_last_log_index"].map(|it| lab.gauge(it)), [1.0, 0.0]);
        });
    });
}

#[test]
fn index_0_and_huge_sizes_are_harmless() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            node.apply_began(0..1);
            node.apply_ended(0);
            for index in 1..=3 {
                node.append_began(index..index + 1, 1 << 63);
                node.append_ended();
            }
            node.committed(3);
            (0..150).for_each(|_| lab.beat(&mut node, &[2, 3]));
            lab.assert_fired(&[]);
        });
    });
}

#[test]
fn a_stall_of_the_loop_is_not_charged_to_a_follower() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            node.proposed(1..2, Duration::ZERO);
            lab.replicate(&mut node, 1, [0, 2_500, 0]);
            // A loop may wait for its next tick.
            assert_eq!(lab.stages(), [2_400, 0, 100, 0, 0]);
            let snapshot = lab.engine.refresh();
            let round_trips =
                snapshot.histogram_with("raft_rpc_duration_seconds", &[("rpc", "append_entries")]);
            assert_eq!(round_trips.unwrap().max().unwrap() / 1_000_000, 100);
        });
    });
}

#[test]
fn a_silent_loop_is_stuck_only_if_it_should_tick_or_work_waits() {
    run_isolated(|| {
        let stuck = ["RaftLoopStalled", "RaftWritesFailing"];
        for (always_ticks, is_idle, has_work) in
            (0..8).map(|it| (it & 1 > 0, it & 2 > 0, it & 4 > 0))
        {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let probe = if always_ticks { probe.always_ticks() } else { probe };
                let mut node = lab.leader(&probe);
                if is_idle {
                    node.idle();
                }
                lab.wait(2_000);
                let _write = has_work.then(|| probe.writes().start());
                lab.wait(20_000);
                let is_stuck = always_ticks && !is_idle || has_work;
                lab.assert_fired(if is_stuck { &stuck } else { &[] });
                assert_eq!(lab.gauge("raft_serving").is_nan(), !is_stuck);
                assert_eq!(lab.gauge("raft_loop_silence_seconds"), 22.0);
                lab.beat(&mut node, &[2, 3]);
                assert_eq!(
                    ["raft_serving", "raft_loop_stalled_seconds"].map(|it| lab.gauge(it)),
                    [1.0, 0.0]
                );
            });
        }
    });
}

#[test]
fn the_silence_of_a_loop_is_known_from_its_first_tick_until_it_stops() {
    run_isolated(|| {
        Lab::run(|lab| {
            let silence = |lab: &Lab| lab.gauge("raft_loop_silence_seconds");
            let probe = Probe::register(&lab.registry).unwrap();
            assert!(silence(lab).is_nan());
            let (mut node, writes) = (probe.start(1), probe.writes());
            node.set_role(1, Role::Leaderless);
            lab.wait(5_000);
            assert!(silence(lab).is_nan());
            node.tick();
            for seconds in 1..=5 {
                lab.wait(1_000);
                drop(writes.start());
                assert_eq!(silence(lab), f64::from(seconds));
            }
            node.tick();
            assert_eq!(silence(lab), 0.0);
            drop(node);
            assert!(silence(lab).is_nan());
        });
    });
}

#[test]
fn a_write_is_timed_from_the_arrival_of_each_command() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let (mut node, writes) = (lab.leader(&probe), probe.writes());
            let write = writes.start().waited(Duration::from_millis(30)).commands(2);
            lab.wait(10);
            lab.replicate(&mut node, 1, [1, 2, 4]);
            lab.wait(8);
            write.succeeded(1);
            assert_eq!(lab.stages(), [80, 2, 4, 8, 16]);

            // Commands that queue behind a stalled append have waited for the log.
            let first = Stamp::now();
            lab.replicate(&mut node, 2, [60, 0, 0]);
            let second = Stamp::now();
            lab.wait(5);
            let write = writes.start();
            lab.replicate(&mut node, 3, [1, 0, 0]);
            write.succeeded_each(3, [(first, 1), (second, 3)]);
            assert_eq!(lab.stages(), [80 + 20, 2 + 60 + 4, 4, 8, 16]);

            drop(writes.start().commands(5));
            let snapshot = lab.engine.refresh();
            let count =
                |result| snapshot.counter_with("raft_proposals_total", &[("result", result)]);
            assert_eq!([count("ok"), count("error")], [Ok(6), Ok(5)]);
            assert_eq!(snapshot.histogram("raft_write_duration_seconds").unwrap().count(), 6);
        });
    });
}

#[test]
fn writes_that_time_out_in_a_queue_page() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let (mut node, writes) = (lab.leader(&probe), probe.writes());
            for index in 1..=200 {
                drop(writes.start().waited(Duration::from_secs(1)));
                lab.replicate(&mut node, index, [1, 1, 1]);
                lab.beat(&mut node, &[2, 3]);
            }
            lab.assert_fired(&["RaftWritesFailing"]);
            assert!(lab.diagnoses.is_empty(), "{:?}", lab.diagnoses);
        });
    });
}

#[test]
fn slow_and_failing_reads_page() {
    run_isolated(|| {
        for (succeeds, alert) in [(true, "RaftReadsSlow"), (false, "RaftReadsFailing")] {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let (mut node, reads) = (lab.leader(&probe), probe.reads());
                for _ in 0..if succeeds { 250 } else { 160 } {
                    let mut read =
                        reads.start().waited(Duration::from_millis(if succeeds { 200 } else { 0 }));
                    read.confirmed();
                    lab.beat(&mut node, &[2, 3]);
                    if succeeds {
                        read.succeeded();
                    }
                }
                lab.assert_fired(&[alert]);
                let snapshot = lab.engine.refresh();
                let seconds = ["quorum", "apply"].map(|stage| {
                    snapshot
                        .counter_with("raft_read_stage_seconds_total", &[("stage", stage)])
                        .unwrap()
                        / 1_000_000_000
                });
                assert_eq!(seconds, if succeeds { [50, 25] } else { [0, 0] });
            });
        }
    });
}

#[test]
fn reads_that_never_end_page_unless_they_are_few() {
    run_isolated(|| {
        // The reads that hang at first, and those that hang and that succeed in each later beat.
        for (stuck, hanging, succeeding, pages) in
            [(8, 0, 0, true), (0, 1, 0, true), (0, 1, 3, true), (1, 0, 3, false)]
        {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let (mut node, reads) = (lab.leader(&probe), probe.reads());
                let mut open = Vec::from_iter((0..stuck).map(|_| reads.start()));
                for _ in 0..170 {
                    open.extend((0..hanging).map(|_| reads.start()));
                    (0..succeeding).for_each(|_| reads.start().succeeded());
                    lab.beat(&mut node, &[2, 3]);
                }
                lab.assert_fired(if pages { &["RaftReadsFailing"] } else { &[] });
                assert_eq!(lab.gauge("raft_reads_overdue"), f64::from(stuck + 130 * hanging));
                drop(open);
                assert_eq!(lab.gauge("raft_reads_overdue"), 0.0);
            });
        }
    });
}

#[test]
fn only_the_latest_senders_that_are_not_members_keep_their_series() {
    run_isolated(|| {
        for calls in 0..8 {
            Lab::run(|lab| {
                let mut node = Probe::register(&lab.registry).unwrap().start(1);
                if calls & 1 > 0 {
                    node.set_members(&[&[1, 2, 3]], &[]);
                }
                node.received(2);
                for sender in 10..60 {
                    if calls & 2 > 0 {
                        node.set_role(sender, Role::Follower(sender));
                    }
                    node.received(sender);
                    if calls & 4 > 0 {
                        node.tick();
                    }
                    lab.wait(100);
                }
                lab.wait(2_000);
                let snapshot = lab.engine.refresh();
                let has_series = |peer: &u64| {
                    let labels = [("peer", &*peer.to_string())];
                    snapshot.counter_with("raft_append_entries_received_total", &labels) == Ok(1)
                };
                let kept = Vec::from_iter((10..60).filter(has_series));
                assert!(kept.len() <= 16 && kept.contains(&59), "{calls:03b}: {kept:?}");
                assert_eq!(has_series(&2), calls & 1 > 0, "{calls:03b}");
            });
        }
    });
}

#[test]
fn a_leader_with_a_very_slow_log_still_misses_its_quorum() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            for index in 1..=20 {
                node.tick();
                let up = if index <= 15 { &[2, 3][..] } else { &[] };
                for peer in [2, 3] {
                    node.sent(peer, Rpc::AppendEntries, 1);
                }
                node.append_began(index..index + 1, 1);
                lab.wait(1_000);
                node.append_ended();
                up.iter().for_each(|peer| node.answered(*peer, None));
            }
            assert!(lab.gauge("raft_quorum_absent_seconds") >= 4.0);
        });
    });
}

#[test]
fn clients_on_other_threads_are_all_counted_and_their_stages_add_up() {
    const CLIENTS: u64 = 3;
    const WRITES: u64 = 20_000;
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).start().unwrap();
    let probe = Probe::register(&registry).unwrap();
    let (mut node, writes) = (probe.start(1), probe.writes());
    node.set_members(&[&[1]], &[]);
    node.set_role(1, Role::Leader);
    let (requests, queue) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        for (requests, writes) in std::iter::repeat_n((requests, &writes), CLIENTS as usize) {
            scope.spawn(move || {
                let (response, responses) = std::sync::mpsc::channel();
                for _ in 0..WRITES {
                    let write = writes.start();
                    requests.send(response.clone()).unwrap();
                    write.succeeded(responses.recv().unwrap());
                }
            });
        }
        for (index, response) in (1..).zip(queue) {
            node.append_began(index..index + 1, 1);
            node.append_ended();
            node.committed(index);
            node.apply_began(index..index + 1);
            node.apply_ended(index);
            response.send(index).unwrap();
        }
    });
    let snapshot = engine.refresh();
    let durations = snapshot.histogram("raft_write_duration_seconds").unwrap();
    assert_eq!(durations.count(), CLIENTS * WRITES);
    assert_eq!(snapshot.counter("raft_write_stage_seconds_total"), Ok(durations.sum() as u64));
    assert_eq!(snapshot.counter("raft_entries_committed_total"), Ok(CLIENTS * WRITES));
}
