//! What the application tells its clients, on all nodes of a group.

use super::Lab;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use tachometer::facade::consensus::{Probe, Reply, Requests, Role};
use test_support::run_isolated;

#[test]
fn each_request_counts_once_however_it_ends() {
    run_isolated(|| {
        Lab::run(|lab| {
            // The probe is dropped, and no node runs.
            let requests = Probe::register(&lab.registry).unwrap().requests();
            requests.write(|| lab.wait(7), |()| Reply::Served);
            assert_eq!(requests.write(|| Err::<(), _>("full"), Reply::of), Err("full"));
            requests.write(|| (), |()| Reply::Redirected);
            requests.read(|| (), |()| Reply::Ignored);
            let panics = || requests.read::<()>(|| panic!("in the handler"), |()| Reply::Served);
            assert!(catch_unwind(AssertUnwindSafe(panics)).is_err());

            let context = &mut Context::from_waker(Waker::noop());
            assert_eq!(
                pin!(requests.read_async(async { 1 }, |_| Reply::Served)).poll(context),
                Poll::Ready(1)
            );
            // An executor catches the panic, and drops the future later.
            let mut panics = Box::pin(
                requests.read_async(async { panic!("in the future") }, |()| Reply::Served),
            );
            assert!(catch_unwind(AssertUnwindSafe(|| panics.as_mut().poll(context))).is_err());
            drop(panics);
            let mut hung =
                Box::pin(requests.write_async(std::future::pending(), |()| Reply::Served));
            assert!(hung.as_mut().poll(context).is_pending());
            lab.wait(5_000);
            let write = [("operation", "write")];
            assert_eq!(lab.engine.refresh().gauge_with("raft_requests_overdue", &write), Ok(1.0));
            drop(hung);

            let snapshot = lab.engine.refresh();
            let counts = ["write", "read"].map(|operation| {
                ["ok", "error", "redirected", "ignored", "cancelled"].map(|result| {
                    snapshot
                        .counter_with(
                            "raft_requests_total",
                            &[("operation", operation), ("result", result)],
                        )
                        .unwrap()
                })
            });
            assert_eq!(counts, [[1, 1, 1, 0, 1], [1, 2, 0, 1, 0]]);
            assert_eq!(snapshot.gauge_with("raft_requests_overdue", &write), Ok(0.0));
            assert_eq!(
                snapshot.histogram_with("raft_request_duration_seconds", &write).unwrap().sum(),
                5_007_000_000
            );
            assert_eq!(snapshot.counter_with("raft_proposals_total", &[("result", "ok")]), Ok(0));
        });
    });
}

#[test]
fn only_a_slow_redirect_has_a_duration() {
    run_isolated(|| {
        Lab::run(|lab| {
            let requests = Probe::register(&lab.registry).unwrap().requests();
            for millis in [49, 2_500] {
                requests.write(|| lab.wait(millis), |()| Reply::Redirected);
            }
            let durations =
                lab.engine.refresh().histogram("raft_request_duration_seconds").unwrap();
            assert_eq!((durations.count(), durations.sum()), (1, 2_500_000_000));
        });
    });
}

#[test]
#[ignore = "slow"]
fn failures_on_a_follower_page_and_its_redirects_do_not() {
    type Answer = fn(&Requests);
    let cases: [(Answer, bool); 5] = [
        (|it| it.start_write().reply(Reply::Failed), true),
        (|it| drop(it.start_read()), true),
        (|it| std::mem::forget(it.start_write()), true),
        (|it| it.start_write().reply(Reply::Redirected), false),
        (|it| it.start_write().reply(Reply::Ignored), false),
    ];
    run_isolated(|| {
        for (answer, pages) in cases {
            Lab::run(|lab| {
                let probes = ["1", "2"].map(|id| {
                    Probe::register(&lab.registry.scope([("server", id)]).unwrap()).unwrap()
                });
                let (mut leader, mut follower) = (lab.leader(&probes[0]), probes[1].start(2));
                follower.set_members(&[&[1, 2, 3]], &[]);
                follower.set_role(1, Role::Follower(1));
                for index in 1..=400 {
                    probes[0]
                        .requests()
                        .write(|| lab.replicate(&mut leader, index, [0; 3]), |()| Reply::Served);
                    if index % 5 == 0 {
                        answer(&probes[1].requests());
                    }
                    lab.beat(&mut leader, &[2, 3]);
                }
                lab.assert_fired(if pages { &["RaftClientsUnserved"] } else { &[] });
                assert!(lab.diagnoses.is_empty(), "{:?}", lab.diagnoses);
            });
        }
    });
}

#[test]
fn a_future_outlives_its_handle() {
    fn call(requests: &Requests) -> impl Future<Output = u64> + Send + use<> {
        requests.write_async(async { 1 }, |_| Reply::Served)
    }
    let future = call(&Probe::register(&tachometer::Registry::new()).unwrap().requests());
    assert_eq!(pin!(future).poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(1));
}

#[test]
fn an_election_costs_the_time_by_which_it_delays_the_next_append() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let mut node = lab.leader(&probe);
            (1..=10).for_each(|index| lab.replicate(&mut node, index, [0, 0, 100]));
            // The last election is one of an idle group.
            for (term, wait, total) in
                [(2, 0, 0), (3, 1_500, 1_500), (4, 500, 2_000), (5, 30_000, 2_000)]
            {
                lab.wait(wait);
                node.set_role(term, Role::Follower(2));
                assert_eq!(
                    lab.engine.refresh().counter("raft_leaderless_seconds_total"),
                    Ok(total * 1_000_000)
                );
            }
        });
    });
}

#[test]
#[ignore = "slow"]
fn an_election_hides_no_outage() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let (mut leader, requests) = (lab.leader(&probe), probe.requests());
            for index in 1..=800 {
                if index == 450 {
                    leader.set_role(2, Role::Leader);
                }
                let reply = if (400..590).contains(&index) { Reply::Failed } else { Reply::Served };
                requests.write(|| lab.replicate(&mut leader, index, [0; 3]), |()| reply);
                lab.beat(&mut leader, &[2, 3]);
            }
            lab.assert_fired(&["RaftClientsUnserved"]);
        });
    });
}
