//! The writes and reads of clients.

use super::Lab;
use std::time::Duration;
use tachometer::facade::consensus::{Probe, Role};
use tachometer::{Engine, Registry, Stamp};
use test_support::run_isolated;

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
            for index in 1..=260 {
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
fn writes_that_never_leave_a_queue_page_unless_others_end() {
    run_isolated(|| {
        // The writes that hang at first, and those that hang and that succeed in each later beat.
        for (stuck, hanging, succeeding, pages) in
            [(8, 0, 0, true), (0, 1, 0, true), (1, 0, 1, false)]
        {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let (mut node, writes) = (lab.leader(&probe), probe.writes());
                let mut open = Vec::from_iter((0..stuck).map(|_| writes.start()));
                for index in 1..=150 {
                    open.extend((0..hanging).map(|_| writes.start()));
                    let answered = Vec::from_iter((0..succeeding).map(|_| writes.start()));
                    // The loop also has entries of its own.
                    lab.replicate(&mut node, index, [0; 3]);
                    answered.into_iter().for_each(|write| write.succeeded(index));
                    lab.beat(&mut node, &[2, 3]);
                }
                lab.assert_fired(if pages { &["RaftWritesFailing"] } else { &[] });
                assert!(lab.diagnoses.is_empty(), "{:?}", lab.diagnoses);
                assert_eq!(lab.gauge("raft_serving"), f64::from(!pages));
                writes.start().succeeded(150);
                assert_eq!(lab.gauge("raft_serving"), 1.0);
            });
        }
    });
}

#[test]
fn a_forgotten_write_does_not_count_after_another_write_or_an_election() {
    run_isolated(|| {
        for loses_leadership in [false, true] {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let (mut node, writes) = (lab.leader(&probe), probe.writes());
                let _forgotten = writes.start();
                if loses_leadership {
                    node.set_role(2, Role::Follower(2));
                    node.set_role(3, Role::Leader);
                } else {
                    let write = writes.start();
                    lab.replicate(&mut node, 1, [0; 3]);
                    write.succeeded(1);
                }
                (0..200).for_each(|_| lab.beat(&mut node, &[2, 3]));
                lab.assert_fired(&[]);
                assert_eq!(lab.gauge("raft_serving"), 1.0);

                let _stuck = writes.start();
                (0..150).for_each(|_| lab.beat(&mut node, &[2, 3]));
                lab.assert_fired(&["RaftWritesFailing"]);
            });
        }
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
                // The shorter run ends before the group has been judged.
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
#[ignore = "slow"]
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
#[ignore = "slow"]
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
