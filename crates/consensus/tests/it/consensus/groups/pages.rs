//! Outages of one group that leave no mark on the series that it shares with a busy one.

use super::Leader;
use crate::consensus::Lab;
use tachometer::facade::consensus::{Groups, Reply};
use test_support::run_isolated;

/// Calls `fault` with the group and each second, until `page` has fired.
fn assert_pages(page: &'static str, seconds: u64, fault: fn(&mut Leader, u64)) {
    run_isolated(|| {
        Lab::run(|lab| {
            let groups = Groups::register(&lab.registry).unwrap();
            let [mut busy, mut faulty] = ["a", "b"].map(|name| Leader::start(&groups.group(name)));
            for second in 0..seconds {
                fault(&mut faulty, second);
                for _ in 0..10 {
                    busy.write(Reply::Served);
                    busy.beat(&[2, 3]);
                    faulty.beat(&[2, 3]);
                    lab.wait(100);
                }
                if lab.fired.contains(page) {
                    return;
                }
            }
            panic!("only these have fired: {:?}", lab.fired);
        });
    });
}

#[test]
fn a_leader_that_refuses_proposals() {
    assert_pages("RaftWritesFailing", 20, |leader, _| leader.node.set_accepting(false));
}

#[test]
#[ignore = "slow"]
fn rare_requests_that_all_fail() {
    assert_pages("RaftClientsUnserved", 70, |leader, second| {
        if second.is_multiple_of(20) {
            leader.requests.start_write().reply(Reply::Failed);
        }
    });
}

#[test]
fn requests_that_are_all_cancelled_early() {
    assert_pages("RaftClientsUnserved", 60, |leader, _| {
        (0..10).for_each(|_| leader.requests.start_write().reply(Reply::Cancelled));
    });
}

#[test]
#[ignore = "slow"]
fn a_leader_that_hangs_again_and_again() {
    assert_pages("RaftOftenUnavailable", 80, |leader, second| match second % 13 {
        0 => _ = leader.node.turn_began(),
        11 => leader.node.turn_ended(),
        _ => {}
    });
}
