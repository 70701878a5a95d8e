//! The calls of a BFT validator, and the series that they feed.

use std::time::Duration;
use tachometer::catalogue::hotstuff2::{ByzantineBehavior, SafetyViolation};
use tachometer::facade::consensus::Validator;
use tachometer::testing::Collector;

const MS: Duration = Duration::from_millis(1);
const TIMEOUT: Duration = Duration::from_secs(1);

/// Commits a block without the vote of the last validator.
fn commit(test: &Collector, validator: &mut Validator, view: u64) {
    validator.tick();
    validator.view_began(view, view as usize % 3, TIMEOUT);
    validator.proposed(view);
    validator.append_began();
    test.advance(2 * MS);
    validator.append_ended();
    test.advance(200 * MS);
    (0..3).for_each(|voter| validator.voted(view, voter));
    validator.certified(view, 0..3);
    validator.committed(view);
    validator.apply_began();
    test.advance(4 * MS);
    validator.apply_ended();
}

fn run(test: &Collector) -> Result<(), tachometer::Error> {
    let mut validator = Validator::register(test.registry(), "a")?;
    validator.set_validators([("a", 30), ("b", 25), ("c", 25), ("d", 20)]);
    (1..=60).for_each(|view| commit(test, &mut validator, view));
    let now = test.total();
    now.assert_gauge("hotstuff_current_view", &[], 60.0);
    now.assert_counter("hotstuff_blocks_committed_total", &[], 60);
    now.assert_counter("hotstuff_blocks_proposed_total", &[], 20);
    now.assert_gauge("hotstuff_validator_power_ratio", &[("validator", "b")], 0.25);
    now.assert_gauge("hotstuff_validator_state", &[("validator", "b")], 0.0);
    now.assert_gauge("hotstuff_validator_state", &[("validator", "d")], 4.0);
    now.assert_gauge("hotstuff_own_state", &[], 0.0);
    now.assert_gauge("hotstuff_stalled_seconds", &[], 0.0);
    now.assert_histogram("raft_log_append_duration_seconds", &[]).count(60).max(2_000_000);
    now.assert_histogram("raft_apply_duration_seconds", &[]).count(60).max(4_000_000);

    // A second validator dies, and the chain halts.
    validator.view_began(61, 1, TIMEOUT);
    for _ in 0..60 {
        test.advance(TIMEOUT);
        validator.tick();
        validator.view_failed(61);
        (0..2).for_each(|voter| validator.voted_to_skip(61, voter));
        test.cut();
    }
    let gauge = |name| test.engine().refresh().gauge(name).ok();
    assert_eq!(gauge("hotstuff_stalled_seconds").map(f64::round), Some(60.0));
    assert_eq!(gauge("hotstuff_heard_power_ratio"), Some(0.55));

    validator.misbehaved(1, ByzantineBehavior::Equivocation);
    validator.safety_violated(SafetyViolation::ConflictingCommit);
    validator.tick();
    let now = test.total();
    now.assert_gauge("hotstuff_validator_state", &[("validator", "b")], 1.0);
    now.assert_counter("hotstuff_safety_violations_total", &[("kind", "conflicting_commit")], 1);

    validator.idle();
    assert!(gauge("hotstuff_stalled_seconds").is_some_and(f64::is_nan));
    validator.unregister();
    test.cut();
    assert_eq!(gauge("hotstuff_own_state"), None);
    Ok(())
}

fn main() -> Result<(), tachometer::Error> {
    let test = Collector::new();
    test.advance(TIMEOUT);
    test.clock().drive_timers(|| run(&test))
}
