//! Groups that share their series: their rows, their promotion and their end.

mod pages;
mod scrapes;
mod totals;

use std::collections::BTreeSet;
use std::time::Duration;
use tachometer::catalogue::raft::rows::{Search, group_directory};
use tachometer::catalogue::raft::{Rpc, RpcError};
use tachometer::facade::consensus::{Groups, Node, Probe, Reply, Requests, Role, Writes};
use tachometer::{Engine, Error, ManualClock, Registry, Value};
use tachometer_support::sync::locks_taken;
use test_support::counting::allocations;
use test_support::random::Random;
use test_support::{manual_engine_with_clock, run_isolated};

/// Node 1 as the leader of nodes 1 to 3.
struct Leader {
    probe: Probe,
    node: Node,
    writes: Writes,
    requests: Requests,
    index: u64,
    /// How long each write has waited when it arrives.
    wait: Duration,
}

impl Leader {
    fn start(scope: &Registry) -> Leader {
        let probe = Probe::register(scope).unwrap().always_ticks();
        let mut node = probe.start(1);
        node.set_members(&[&[1, 2, 3]], &[]);
        node.set_role(1, Role::Leader);
        node.committed(0);
        Leader {
            writes: probe.writes(),
            requests: probe.requests(),
            probe,
            node,
            index: 0,
            wait: Duration::ZERO,
        }
    }

    /// Sends a request to both followers, of which those that are `up` answer.
    fn send(&mut self, up: &[u64]) {
        for peer in [2, 3] {
            let request = self.node.sent(peer, Rpc::AppendEntries, 10);
            if up.contains(&peer) {
                self.node.accepted(peer, Some(request), self.index);
            }
        }
    }

    fn beat(&mut self, up: &[u64]) {
        self.node.tick();
        self.send(up);
    }

    fn write(&mut self, reply: Reply) {
        let (request, write) = (self.requests.start_write(), self.writes.start().waited(self.wait));
        self.index += 1;
        self.node.append_began(self.index..self.index + 1, 10);
        self.node.append_ended();
        self.send(&[2, 3]);
        self.node.committed(self.index);
        self.node.apply_began(self.index..self.index + 1);
        self.node.apply_ended(self.index);
        write.succeeded(self.index);
        request.reply(reply);
    }
}

struct Host {
    registry: Registry,
    engine: Engine,
    clock: ManualClock,
    groups: Groups,
    leaders: Vec<Leader>,
}

impl Host {
    /// Calls `test` with `count` groups that are named by their numbers, and have been quiet for a while.
    fn with(count: usize, test: fn(&mut Host)) {
        run_isolated(|| {
            let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
            let engine = manual_engine_with_clock(&registry, &clock);
            clock.clone().drive_timers(|| {
                let groups = Groups::register(&registry).unwrap();
                let start = |number: usize| Leader::start(&groups.group(number.to_string()));
                let leaders = (0..count).map(start).collect();
                let mut host = Host { registry, engine, clock, groups, leaders };
                host.run(5, |_, leader| leader.beat(&[2, 3]));
                test(&mut host);
            });
        });
    }

    /// Gives each group five turns a second.
    fn run(&mut self, seconds: u64, mut turn: impl FnMut(usize, &mut Leader)) {
        for _ in 0..seconds {
            for _ in 0..5 {
                self.clock.advance(Duration::from_millis(200));
                for (number, leader) in self.leaders.iter_mut().enumerate() {
                    turn(number, leader);
                }
            }
            self.engine.refresh();
        }
    }

    fn count<const N: usize>(&self, conditions: [&str; N]) -> [u64; N] {
        let snapshot = self.engine.refresh();
        conditions
            .map(|it| snapshot.gauge_with("raft_groups", &[("condition", it)]).unwrap() as u64)
    }

    /// Returns the groups that have any series of their own.
    fn promoted(&self) -> BTreeSet<String> {
        self.engine.refresh();
        let snapshot = self.engine.refresh();
        let own = snapshot.series().filter(|series| series.label("remainder").is_none());
        own.filter_map(|series| series.label("group").map(str::to_owned)).collect()
    }
}

#[test]
fn one_stuck_group_is_promoted_during_a_fault_of_all_and_no_series_is_left() {
    Host::with(200, |host| {
        let healthy_series = host.engine.refresh().len();
        assert_eq!(host.count(["all", "serving", "troubled", "promoted"]), [200, 200, 0, 0]);
        host.run(3, |_, leader| leader.beat(&[2]));
        assert_eq!(host.count(["follower_silent", "serving", "promoted"]), [200, 200, 3]);
        assert!(!host.promoted().contains("7"));

        host.leaders[7].node.apply_began(1..2);
        host.run(4, |_, leader| leader.beat(&[2]));
        assert_eq!(host.count(["apply_stalled", "serving", "promoted"]), [1, 199, 4]);
        let labels = [("group", "7"), ("operation", "apply")];
        let age = host.engine.refresh().gauge_with("raft_operations_oldest_age_seconds", &labels);
        assert_eq!(age.unwrap().round(), 4.0);

        host.leaders[7].node.apply_ended(1);
        host.run(62, |_, leader| leader.beat(&[2, 3]));
        assert_eq!(host.count(["serving", "troubled", "promoted"]), [200, 0, 0]);
        assert_eq!(host.engine.refresh().len(), healthy_series);
    });
}

#[test]
fn quiet_groups_lose_and_regain_their_quorum_and_their_loop() {
    Host::with(20, |host| {
        host.run(4, |_, leader| leader.beat(&[]));
        assert_eq!(host.count(["no_quorum", "unlisted"]), [20, 0]);
        host.run(6, |_, leader| leader.beat(&[]));
        assert_eq!(host.count(["no_quorum", "serving", "promoted", "unlisted"]), [20, 0, 3, 17]);
        host.run(1, |_, leader| leader.beat(&[2, 3]));
        assert_eq!(host.count(["troubled", "serving"]), [0, 20]);

        host.leaders[0].node.idle();
        host.run(4, |_, _| ());
        assert_eq!(host.count(["loop_stalled", "idle", "serving", "troubled"]), [19, 1, 1, 19]);
        host.run(1, |_, leader| leader.beat(&[2, 3]));
        assert_eq!(host.count(["troubled", "idle", "serving"]), [0, 0, 20]);
    });
}

#[test]
fn a_client_that_hangs_in_a_quiet_group_is_found() {
    Host::with(20, |host| {
        let _request = host.leaders[1].requests.start_read();
        let _write = host.leaders[2].writes.start();
        let _read = host.leaders[3].probe.reads().start();
        host.run(5, |_, leader| leader.beat(&[2, 3]));
        assert_eq!(Vec::from_iter(host.promoted()), ["1", "2", "3"]);
        assert_eq!(host.count(["hanging", "commits_stalled"]), [2, 1]);
    });
}

#[test]
fn requests_that_outlive_their_probe_hang_only_until_they_end() {
    Host::with(1, |host| {
        let requests = host.leaders[0].requests.clone();
        let writes = Vec::from_iter((0..5).map(|_| requests.start_write()));
        let hanging = |host: &Host| {
            let labels = [("operation", "write")];
            let overdue = host.engine.refresh().gauge_with("raft_requests_overdue", &labels);
            (overdue.unwrap(), host.count(["hanging"]))
        };
        host.run(7, |_, leader| leader.beat(&[2, 3]));
        host.leaders.clear();
        host.run(2, |_, _| ());
        assert_eq!(hanging(host), (5.0, [1]));

        drop((writes, requests));
        assert_eq!(hanging(host), (0.0, [0]));
        // The writes have failed, which is a trouble for 15 s.
        host.run(80, |_, _| ());
        assert_eq!(host.count(["stopped", "promoted"]), [1, 0]);
    });
}

#[test]
fn each_of_many_peers_has_its_own_series() {
    Host::with(0, |host| {
        const PEERS: u64 = 200;
        let probe = Probe::register(&host.groups.group("wide")).unwrap();
        let mut node = probe.start(0);
        node.set_members(&[&[0]], &Vec::from_iter(1..=PEERS));
        for peer in 1..=PEERS {
            node.failed(peer, Rpc::Vote, RpcError::Timeout);
        }
        let snapshot = host.engine.refresh();
        let labels = [("peer", "200"), ("rpc", "vote"), ("error", "timeout")];
        assert_eq!(snapshot.counter_with("raft_rpc_errors_total", &labels).ok(), Some(1));
        assert!(snapshot.series().all(|series| series.label("overflow").is_none()));
    });
}

#[test]
fn a_new_peer_takes_nothing_over_from_one_that_is_forgotten() {
    Host::with(1, |host| {
        for peer in 4..7 {
            host.leaders[0].node.set_members(&[&[1, 2]], &[peer]);
            host.run(65, |_, leader| leader.beat(&[2]));
            let snapshot = host.engine.refresh();
            let served = snapshot.series().filter(|it| it.definition.name == "raft_groups_served");
            let members =
                BTreeSet::from_iter(served.map(|it| it.label("member").unwrap().to_owned()));
            assert_eq!(Vec::from_iter(members), ["1", "2", &peer.to_string()]);
        }
    });
}

#[test]
fn an_exact_search_finds_no_longer_name() {
    Host::with(12, |host| {
        let find = |is_exact| {
            let search = Search { name: "1", is_exact, condition: None, limit: 10 };
            let found = group_directory(&host.registry).find(search);
            Vec::from_iter(found.rows.into_iter().map(|row| row.group))
        };
        assert_eq!(find(true), ["1"]);
        host.groups.group("1").unregister();
        assert_eq!(find(true), [""; 0]);
        assert_eq!(find(false), ["10", "11"]);
    });
}

#[test]
#[ignore = "slow"]
fn many_mild_cases_do_not_hide_a_bad_one() {
    Host::with(200, |host| {
        let mut random = Random::new(1);
        let mut turn = |leader: &mut Leader, one_in| {
            leader.node.tick();
            leader.write(if random.below(one_in) == 0 { Reply::Failed } else { Reply::Served });
        };
        host.run(60, |_, leader| turn(leader, 50));
        let promoted = host.promoted();
        let bad = (0..200).find(|number: &usize| !promoted.contains(&number.to_string())).unwrap();
        host.run(8, |number, leader| turn(leader, if number == bad { 3 } else { 50 }));
        assert!(host.promoted().contains(&bad.to_string()));
    });
}

#[test]
fn groups_with_a_late_write_in_each_second_do_not_hide_one_with_only_those() {
    Host::with(4, |host| {
        let turn = |leader: &mut Leader, is_late: bool| {
            leader.node.tick();
            leader.wait = Duration::from_secs(is_late.into());
            leader.write(Reply::Served);
        };
        host.run(60, |number, leader| turn(leader, number > 0 && leader.index.is_multiple_of(5)));
        assert_eq!(Vec::from_iter(host.promoted()), ["1", "2", "3"]);
        host.run(10, |number, leader| turn(leader, number == 0 || leader.index.is_multiple_of(5)));
        assert!(host.promoted().contains("0"));
    });
}

#[test]
fn a_node_has_stopped_once_all_of_its_groups_have() {
    Host::with(2, |host| {
        let mut probes = Vec::new();
        for expected in [1.0, 0.0] {
            probes.extend(host.leaders.pop().map(|leader| leader.probe));
            assert_eq!(host.engine.refresh().gauge("raft_running").unwrap(), expected);
        }
    });
}

#[test]
fn a_node_that_has_given_up_its_groups_keeps_saying_so() {
    Host::with(1, |host| {
        host.engine.refresh();
        host.leaders.clear();
        host.run(5, |_, _| {});
        assert_eq!(host.engine.refresh().gauge("raft_groups_fewest_voters").unwrap(), 3.0);
        host.groups.group("0").unregister();
        host.run(5, |_, _| {});
        let expected = host.engine.refresh().gauge_with("raft_groups_expected", &[("member", "1")]);
        assert_eq!(expected.unwrap(), 0.0);
    });
}

#[test]
fn a_promoted_group_has_the_series_of_a_probe_by_itself() {
    Host::with(1, |host| {
        host.leaders.push(Leader::start(&host.registry.scope([("group", "alone")]).unwrap()));
        host.run(3, |_, leader| leader.write(Reply::Served));
        host.run(3, |_, leader| leader.beat(&[2, 3]));
        host.groups.pin("0");
        host.run(2, |_, leader| leader.beat(&[2]));
        let snapshot = host.engine.refresh();
        let [pinned, alone] = ["0", "alone"].map(|group| {
            let mut all = BTreeSet::new();
            for series in snapshot.series().filter(|it| it.label("group") == Some(group)) {
                let labels = Vec::from_iter(series.labels.iter().filter(|it| it.0 != "group"));
                let value = if let Value::Gauge(value) = series.value { value } else { 0.0 };
                all.insert(format!("{}{labels:?} {value:.2}", series.definition.name));
            }
            all
        });
        assert!(alone.len() > 140);
        assert_eq!(Vec::from_iter(pinned.symmetric_difference(&alone)), [""; 0]);
    });
}

#[test]
fn the_row_of_a_member_ends_only_when_it_is_unregistered() {
    Host::with(5, |host| {
        for name in ["0", "1", "2", "4"] {
            host.groups.pin(name);
        }
        assert_eq!(host.promoted().len(), 4);
        host.leaders[0].probe.unregister();
        host.groups.group("1").unregister();
        let _successor = Leader::start(&host.groups.group("2"));
        host.leaders[2].probe.unregister();
        drop(host.leaders.pop());
        let failing = host.leaders.pop();
        let fail = std::panic::AssertUnwindSafe(move || {
            let _leader = failing;
            panic!("the loop fails");
        });
        assert!(std::panic::catch_unwind(fail).is_err());

        assert_eq!(host.count(["all", "failed", "serving"]), [3, 1, 1]);
        assert_eq!(Vec::from_iter(host.promoted()), ["2", "3", "4"]);
        let snapshot = host.engine.refresh();
        let gauges = ["raft_failed", "raft_running", "raft_member"];
        let values = gauges.map(|name| snapshot.gauge_with(name, &[("group", "3")]).unwrap());
        assert_eq!(values, [1.0, 0.0, 1.0]);
    });
}

#[test]
fn the_scope_of_a_replaced_probe_leaves_the_row_of_its_successor() {
    Host::with(0, |host| {
        host.groups.pin("a");
        let [old, new] = [(); 2].map(|()| host.groups.group("a"));
        let _leaders = [&old, &new].map(Leader::start);
        assert_eq!(host.promoted().len(), 1);
        old.unregister();
        assert_eq!(host.count(["all"]), [1]);
        host.engine.refresh();
        assert_eq!(host.engine.refresh().gauge_with("raft_running", &[("group", "a")]), Ok(1.0));
        new.unregister();
        assert_eq!(host.count(["all"]), [0]);
    });
}

#[test]
fn a_replaced_probe_leaves_the_series_of_its_successor() {
    let registry = Registry::new();
    let engine = test_support::manual_engine(&registry);
    let [old, new] = [(); 2].map(|()| Leader::start(&registry.scope([("group", "a")]).unwrap()));
    let series = engine.refresh().len();
    old.probe.unregister();
    engine.refresh();
    let now = engine.refresh();
    assert_eq!((now.len(), now.gauge("raft_running")), (series, Ok(1.0)));
    new.probe.unregister();
    engine.refresh();
    assert!(engine.refresh().is_empty());
}

#[test]
fn the_probe_reports_an_invalid_name() {
    let groups = Groups::register(&Registry::new()).unwrap();
    for name in ["", "(other)"] {
        assert!(matches!(Probe::register(&groups.group(name)), Err(Error::InvalidName { .. })));
    }
    assert!(Probe::register(&groups.group("x".repeat(100_000))).is_err());
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "locks are counted only in debug builds")]
fn a_write_neither_locks_nor_allocates_after_a_handover() {
    Host::with(1, |host| {
        host.leaders[0].write(Reply::Served);
        for change in [Groups::pin, Groups::unpin] {
            change(&host.groups, "0");
            host.engine.refresh();
            let locks = locks_taken();
            assert_eq!(allocations(|| host.leaders[0].write(Reply::Served)), 0);
            assert_eq!(locks_taken(), locks);
        }
    });
}

/// The snapshot has already looked for open requests when this one arrives, and no other follows.
#[test]
fn a_late_request_that_hangs_is_found_in_a_quiet_group() {
    run_isolated(|| {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
        let engine = manual_engine_with_clock(&registry, &clock);
        clock.clone().drive_timers(|| {
            // Collectors run in the order of their registration.
            let scope = |number: u32| registry.scope([("other", number.to_string())]).unwrap();
            let _others = Vec::from_iter((0..50).map(|number| Leader::start(&scope(number))));
            let (send, clients) = std::sync::mpsc::channel::<Requests>();
            let clients = std::sync::Mutex::new(clients);
            registry.before_snapshots(move || {
                for requests in clients.lock().unwrap().try_iter() {
                    std::mem::forget(requests.start_write());
                }
            });
            let groups = Groups::register(&registry).unwrap();
            let leaders = vec![Leader::start(&groups.group("0"))];
            let mut host = Host { registry: registry.clone(), engine, clock, groups, leaders };
            host.run(5, |_, leader| leader.beat(&[2, 3]));
            assert_eq!(host.count(["hanging"]), [0]);
            send.send(host.leaders[0].requests.clone()).unwrap();
            host.run(10, |_, leader| leader.beat(&[2, 3]));
            assert_eq!(host.count(["hanging"]), [1]);
        });
    });
}
