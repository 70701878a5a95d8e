//! Tests the probes' ages when timers switch from the CPU's counter to the system clock.

use std::time::{Duration, Instant};
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Probe, Role, Validator};
use tachometer::{Engine, Registry};
use tachometer_engine::runtime::drop_counter;
use test_support::run_isolated;

const TURN: Duration = Duration::from_millis(10);
/// Each gauge must reach this age after the change. A wrong clock would hold it at zero.
const AGE: Duration = Duration::from_millis(300);

/// Runs the loop of a node, which has begun after `start`, across the change. Asserts that `gauge` grows,
/// and is never more than the real time.
fn assert_ages(registry: &Registry, start: Instant, gauge: &str, mut turn: impl FnMut()) {
    let engine = Engine::builder().registry(registry).start().unwrap();
    let mut age = || {
        turn();
        std::thread::sleep(TURN);
        let age = engine.refresh().gauge(gauge).unwrap();
        assert!(age <= 1.02 * start.elapsed().as_secs_f64(), "{gauge} is {age}");
        age
    };
    let before = age();
    drop_counter();
    test_support::loopback::wait_for(gauge, || (age() > before + AGE.as_secs_f64()).then_some(()));
}

#[test]
fn the_silence_of_a_follower_grows_across_the_change() {
    run_isolated(|| {
        let (registry, start) = (Registry::new(), Instant::now());
        let mut node = Probe::register(&registry).unwrap().always_ticks().start(1u64);
        node.set_members(&[&[1, 2]], &[]);
        node.set_role(1, Role::Leader);
        node.sent(2, Rpc::AppendEntries, 10);
        node.accepted(2, None, 0);
        assert_ages(&registry, start, "raft_follower_silence_seconds", || {
            node.tick();
            node.sent(2, Rpc::AppendEntries, 10);
        });
    });
}

#[test]
fn the_age_of_a_commit_grows_across_the_change() {
    run_isolated(|| {
        let (registry, start) = (Registry::new(), Instant::now());
        let mut validator = Validator::register(&registry, "a").unwrap();
        validator.set_validators([("a", 1), ("b", 1)]);
        validator.view_began(1, 0, Duration::from_secs(1));
        validator.committed(1);
        assert_ages(&registry, start, "hotstuff_commit_age_seconds", || validator.tick());
    });
}
