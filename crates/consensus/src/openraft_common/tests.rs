mod direct_writes;

use super::*;
use crate::time::now;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tachometer_catalogue::raft::Rpc;
use tachometer_engine::{Engine, ManualClock, Registry, Stamp};
use tachometer_support::sync::locks_taken;
use test_support::counting::{CountingAllocator, allocations};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// The hooks of one node.
struct Node {
    state: Arc<ProbeState<u64, ()>>,
    log: LogHooks<u64, ()>,
    timer: AppendTimer,
    machine: MachineHooks<u64, ()>,
}

impl Node {
    /// Starts a node of openraft 0.9 whose leader is node 1, and whose log flushes in the
    /// background.
    fn start(registry: &Registry, id: u64) -> Node {
        let scope = registry.scope([("replica", &*id.to_string())]).unwrap();
        let state = Arc::new(ProbeState::register(&scope, id, (), false, true).unwrap());
        let mut log = LogHooks::new(Some(state.clone()));
        state.flushes.set_timed_by_log(true);
        log.on_vote_saved(Vote { term: 1, candidate: Some(1), is_committed: true });
        let (timer, machine) =
            (AppendTimer::new(Some(state.flushes.clone())), MachineHooks::new(Some(state.clone())));
        Node { state, log, timer, machine }
    }

    fn append(&mut self, index: u64) -> Appending {
        let mut append = self.log.start_append().unwrap();
        let flush = self.timer.start();
        append.add_entry(index, |()| 10);
        append.finish();
        flush
    }

    fn win_election(&mut self, term: u64) {
        for is_committed in [false, true] {
            drop(self.log.start_vote());
            self.log.on_vote_saved(Vote { term, candidate: Some(1), is_committed });
        }
    }

    fn commit_and_apply(&mut self, index: u64) {
        drop(self.log.on_committed(index));
        let mut apply = self.machine.start_apply().unwrap();
        apply.add_entry(index, |()| 1, |(), _| ());
        apply.finish();
    }
}

/// Returns the successful writes of node 1.
fn writes(engine: &Engine) -> u64 {
    let labels = [("replica", "1"), ("result", "ok")];
    engine.refresh().counter_with("raft_proposals_total", &labels).unwrap()
}

fn with_clock(test: fn(&Registry, &ManualClock, &Engine)) {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    clock.drive_timers(|| test(&registry, &clock, &engine));
}

#[test]
fn an_append_is_either_timed_or_counted_as_dropped() {
    with_clock(|registry, _, engine| {
        let mut node = Node::start(registry, 1);
        (1..=2).for_each(|index| drop(node.append(index)));
        node.append(3).durable();
        let snapshot = engine.refresh();
        assert_eq!(snapshot.histogram("raft_log_append_duration_seconds").unwrap().count(), 1);
        assert_eq!(snapshot.counter("raft_dropped_timings_total"), Ok(2));
    });
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "locks are counted only in debug builds")]
fn the_hooks_of_a_write_neither_lock_nor_allocate() {
    test_support::run_isolated(|| {
        with_clock(|registry, clock, engine| {
            let [mut leader, mut follower] = [1, 2].map(|id| Node::start(registry, id));
            let state = leader.state.clone();
            let connection = Connection::new(&state, &2);
            connection.link.is_voter.store(true, Relaxed);
            let mut locks = 0;
            // Each write is the slowest so far, and waits long enough to be charged to the
            // follower.
            let mut write = |index: u64| {
                let locks_before = locks_taken();
                let write = ClientWrite::start(&state, 1);
                leader.append(index).durable();
                connection.count_append_sent(10);
                let call = connection.start_call(Rpc::AppendEntries, Duration::MAX);
                follower.state.on_append_received(&1);
                follower.append(index).durable();
                locks += locks_taken() - locks_before;
                clock.advance(Duration::from_millis(5 + index));
                let locks_before = locks_taken();
                let answered_at = call.finish(Ok(()));
                connection.link.on_acknowledged(index, || answered_at);
                leader.commit_and_apply(index);
                follower.commit_and_apply(index);
                if index.is_multiple_of(2) {
                    write.succeeded(index);
                } else {
                    drop(write);
                }
                locks += locks_taken() - locks_before;
                std::mem::take(&mut locks)
            };
            assert!(write(1) + write(2) > 0, "the first request registers its sender");
            let mut locks = 0;
            assert_eq!(allocations(|| locks = (3..=1_000).map(&mut write).sum()), 0);
            assert_eq!(locks, 0);
            let snapshot = engine.refresh();
            let count = |name| snapshot.histogram_with(name, &[("replica", "1")]).unwrap().count();
            assert_eq!(count("raft_write_duration_seconds"), 500);
            assert_eq!(count("raft_commit_latency_seconds"), 1_000);
        });
    });
}

#[test]
fn openraft_0_9_is_blocked_in_its_log_until_a_flush_ends() {
    test_support::run_isolated(|| {
        with_clock(|registry, clock, engine| {
            let wait = |millis| clock.advance(Duration::from_millis(millis));
            let mut leader = Node::start(registry, 1);
            let state = leader.state.clone();
            let write = ClientWrite::start(&state, 1);
            let flush = leader.append(1);
            wait(2);
            flush.durable();
            wait(4);
            // The next entry's flush, and then a purge, keep the first entry from being committed.
            let flush = leader.append(2);
            wait(300);
            flush.durable();
            let purge = leader.log.start_call();
            wait(50);
            drop(purge);
            wait(8);
            leader.commit_and_apply(1);
            write.succeeded(1);
            let snapshot = engine.refresh();
            let stages = snapshot.slowest()[0].stages().map(|(_, time)| time.as_millis());
            assert_eq!(Vec::from_iter(stages), [0, 352, 12, 0, 0]);
        });
    });
}

#[test]
fn a_leader_that_resumes_from_its_saved_vote_times_stamped_commits() {
    test_support::run_isolated(|| {
        with_clock(|registry, clock, engine| {
            let state = Arc::new(ProbeState::register(registry, 1, (), true, false).unwrap());
            let mut log = LogHooks::new(Some(state.clone()));
            assert!(log.is_starting() && !LogHooks::<u64, ()>::new(None).is_starting());
            log.on_vote_read(Vote { term: 1, candidate: Some(1), is_committed: true });
            log.on_state_read(None, None);
            assert!(!log.is_starting());

            let proposed_at = Stamp::now();
            clock.advance(Duration::from_millis(7));
            let mut machine = MachineHooks::new(Some(state));
            let mut apply = machine.start_apply().unwrap();
            apply.add_entry(1, |()| 3, |(), commit| commit.proposed_at(proposed_at, 3));
            apply.finish();
            let snapshot = engine.refresh();
            let latency = snapshot.histogram("raft_commit_latency_seconds").unwrap();
            assert_eq!((latency.count(), latency.sum()), (3, 21_000_000));
        });
    });
}

#[test]
fn a_failed_write_is_listed_unless_it_is_refused_at_once() {
    test_support::run_isolated(|| {
        with_clock(|registry, clock, engine| {
            let node = Node::start(registry, 1);
            let listed = [900, 1_100].map(|micros| {
                let write = ClientWrite::start(&node.state, 1);
                clock.advance(Duration::from_micros(micros));
                drop(write);
                engine.refresh().slowest().len()
            });
            assert_eq!(listed, [0, 1]);
        });
    });
}

#[test]
fn a_blocked_executor_is_not_charged_to_the_followers() {
    test_support::run_isolated(|| {
        with_clock(|registry, clock, engine| {
            let mut leader = Node::start(registry, 1);
            let (state, is_busy) = (leader.state.clone(), Arc::default());
            let timeline = state.replica.timeline.clone();
            let ticker = ticker::Ticker {
                timeline,
                core_monitor: state.core_monitor.clone(),
                is_busy: Arc::downgrade(&is_busy),
            };
            // The task runs once, and its timer never fires.
            let mut task = std::pin::pin!(ticker.run(|_| std::future::pending::<()>()));
            assert!(task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            let connection = Connection::new(&state, &2);
            connection.link.is_voter.store(true, Relaxed);

            let write = ClientWrite::start(&state, 1);
            leader.append(1).durable();
            let call = connection.start_call(Rpc::AppendEntries, Duration::MAX);
            connection.link.on_request(connection.running(now()));
            clock.advance(Duration::from_secs(13));
            assert_eq!(connection.link.silence(connection.running(now())).as_millis(), 120);
            let answered_at = call.finish(Ok(()));
            connection.link.on_acknowledged(1, || answered_at);
            leader.commit_and_apply(1);
            write.succeeded(1);

            let snapshot = engine.refresh();
            let round_trips =
                snapshot.histogram_with("raft_rpc_duration_seconds", &[("rpc", "append_entries")]);
            assert_eq!(round_trips.unwrap().sum(), 120_000_000);
            let stages = snapshot.slowest()[0].stages().map(|(_, time)| time.as_millis());
            assert_eq!(Vec::from_iter(stages), [12_880, 0, 120, 0, 0]);
        });
    });
}

#[test]
fn repeated_stalls_of_an_idle_leader_do_not_make_a_follower_slow() {
    test_support::run_isolated(|| {
        with_clock(|registry, clock, _| {
            let (state, is_busy) = (Node::start(registry, 1).state, Arc::default());
            let (timeline, core_monitor) =
                (state.replica.timeline.clone(), state.core_monitor.clone());
            let ticker =
                ticker::Ticker { timeline, core_monitor, is_busy: Arc::downgrade(&is_busy) };
            let mut task = std::pin::pin!(ticker.run(|period| {
                let start = Stamp::now();
                let is_due = move || Duration::from_nanos(start.elapsed_ns()) >= period;
                std::future::poll_fn(
                    move |_| if is_due() { Poll::Ready(()) } else { Poll::Pending },
                )
            }));
            // Returns the milliseconds that a request is charged with if it spans the executor's
            // next turn.
            let mut turn = |millis| {
                assert!(task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
                let start = state.replica.running();
                clock.advance(Duration::from_millis(millis));
                (state.replica.running() - start).ns() / 1_000_000
            };
            assert!((0..500).all(|_| turn(10) == 10));
            let charged = Vec::from_iter((0..40).map(|_| turn(400)));
            assert!(charged[3..].iter().all(|millis| *millis <= 120), "{charged:?}");
        });
    });
}

#[test]
fn the_core_counts_as_running_only_if_it_is_known_to_have_run_recently() {
    test_support::run_isolated(|| {
        with_clock(|registry, clock, engine| {
            let (state, rounds) =
                (Node::start(registry, 1).state, Arc::new(AtomicBool::new(false)));
            let has_run = rounds.clone();
            state.core_monitor.start(Some(Box::new(move || has_run.swap(false, Relaxed))));
            let steps =
                [(1, false), (1, true), (1, false), (5, false), (15, true), (15, false), (1, true)];
            let silences = steps.map(|(seconds, has_run)| {
                rounds.store(has_run, Relaxed);
                clock.advance(Duration::from_secs(seconds));
                engine.refresh().gauge("raft_loop_silence_seconds").unwrap().to_string()
            });
            assert_eq!(silences, ["NaN", "0.5", "1.5", "6.5", "NaN", "15", "0.5"]);
        });
    });
}

#[test]
fn each_command_of_a_batch_is_a_write() {
    test_support::run_isolated(|| {
        with_clock(|registry, clock, engine| {
            let mut leader = Node::start(registry, 1);
            let state = leader.state.clone();
            // Only the second batch passes through the wrapper.
            for (index, commands) in [(1, 7), (2, 30), (3, 2)] {
                let write = (index == 2).then(|| ClientWrite::start(&state, commands));
                leader.append(index).durable();
                clock.advance(Duration::from_millis(index));
                drop(leader.log.on_committed(index));
                let mut apply = leader.machine.start_apply().unwrap();
                apply.add_entry(index, |()| commands, |(), _| ());
                apply.finish();
                write.into_iter().for_each(|write| write.succeeded(index));
            }
            let snapshot = engine.refresh();
            let durations = snapshot.histogram("raft_write_duration_seconds").unwrap();
            assert_eq!((durations.count(), durations.sum()), (39, 73_000_000));
            assert_eq!(writes(engine), 39);
        });
    });
}

#[test]
fn an_append_is_timed_once_whether_or_not_the_log_uses_its_timer() {
    test_support::run_isolated(|| {
        with_clock(|registry, clock, engine| {
            let appends = || {
                let snapshot = engine.refresh();
                let durations = snapshot.histogram("raft_log_append_duration_seconds").unwrap();
                (durations.count(), durations.sum())
            };
            let mut node = Node::start(registry, 1);
            // Neither of the next two logs declares that it times itself.
            node.log = LogHooks::new(Some(node.state.clone()));
            for index in 1..=3 {
                let flush = node.append(index);
                clock.advance(Duration::from_millis(5));
                flush.durable();
            }
            assert_eq!(appends(), (3, 15_000_000));
            node.log = LogHooks::new(Some(node.state.clone()));
            node.log.start_append().unwrap().finish();
            assert_eq!(appends(), (4, 15_000_000));
        });
    });
}

#[test]
fn sampled_timing_keeps_the_counts_of_wrapped_and_direct_writes() {
    const WRITES: u64 = 4_000;
    test_support::run_isolated(|| {
        with_clock(|registry, clock, engine| {
            let mut leader = Node::start(registry, 1);
            let state = leader.state.clone();
            state.replica.sample_timing();
            let connection = Connection::new(&state, &2);
            for index in 1..=WRITES {
                // Use more senders than `ProbeState::leaders` can cache.
                state.on_append_received(&(2 + index / 10 % 8));
                let write = index.is_multiple_of(2).then(|| ClientWrite::start(&state, 1));
                let (flush, call) = (
                    leader.append(index),
                    connection.start_call(Rpc::AppendEntries, Duration::MAX),
                );
                clock.advance(Duration::from_millis(1));
                flush.durable();
                call.finish(Ok(()));
                leader.commit_and_apply(index);
                write.into_iter().for_each(|write| write.succeeded(index));
                if index.is_multiple_of(500) {
                    assert_eq!(writes(engine), index);
                }
            }
            let snapshot = engine.refresh();
            for peer in 2..10 {
                let received = snapshot.counter_with(
                    "raft_append_entries_received_total",
                    &[("peer", &peer.to_string())],
                );
                assert_eq!(received, Ok(WRITES / 8));
            }
            for name in ["write_duration", "commit_latency", "log_append_duration", "rpc_duration"]
            {
                let all = snapshot.histogram(&format!("raft_{name}_seconds")).unwrap();
                assert_eq!(all.count(), WRITES, "{name}");
                assert!((all.sum() / u128::from(WRITES)).abs_diff(1_000_000) < 1_000, "{name}");
            }
            // Each write is in six histograms, and the first second is not sampled.
            let estimated = snapshot.counter("raft_estimated_observations_total").unwrap();
            assert!((4 * WRITES..=6 * (WRITES - 1_000)).contains(&estimated), "{estimated}");
        });
    });
}

#[test]
fn sampled_timing_counts_a_request_between_the_collector_and_the_cut() {
    with_clock(|registry, _, engine| {
        let state = Node::start(registry, 1).state;
        let connection = Connection::new(&state, &2);
        state.replica.sample_timing();
        registry.before_snapshots(move || {
            connection.count_append_sent(1);
            connection.start_call(Rpc::AppendEntries, Duration::MAX).finish(Ok(()));
        });
        for requests in 1..=3 {
            let snapshot = engine.refresh();
            assert_eq!(snapshot.histogram("raft_rpc_duration_seconds").unwrap().count(), requests);
            for name in ["rpc_requests", "append_entries_sent", "append_entries_sent_bytes"] {
                assert_eq!(snapshot.counter(&format!("raft_{name}_total")), Ok(requests), "{name}");
            }
        }
    });
}
