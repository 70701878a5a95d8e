//! A validator whose protocol counts rounds within each height, and has prevotes.

use std::time::Duration;
use tachometer::facade::consensus::Validator;
use tachometer::testing::Collector;

const TIMEOUT: Duration = Duration::from_secs(3);

fn run(test: &Collector) -> Result<(), tachometer::Error> {
    let mut validator = Validator::register(test.registry(), "a")?;
    validator.set_validators([("a", 30), ("b", 25), ("c", 25), ("d", 20)]);
    for height in 501..=560 {
        validator.tick();
        // The first round of one height gets no proposal from "b".
        let round = u64::from(height == 510);
        if round == 1 {
            validator.round_began(height, 0, 1, TIMEOUT);
            test.advance(TIMEOUT);
            assert_ne!(validator.view_of(height, 0), validator.view_of(height, 1));
        }
        let view = validator.view_of(height, round);
        validator.round_began(height, round, height as usize % 3, TIMEOUT);
        assert_eq!(validator.view_of(height, round), view);
        validator.proposed(view);
        test.advance(Duration::from_millis(200));
        // "d" casts only prevotes, so it misses its votes.
        (0..4).for_each(|voter| validator.prevoted(view, voter));
        (0..3).for_each(|voter| validator.voted(view, voter));
        validator.certified(view, 0..3);
        validator.committed(height);
    }
    let now = test.total();
    now.assert_counter("hotstuff_blocks_committed_total", &[], 60);
    now.assert_counter("hotstuff_validator_missed_proposals_total", &[("validator", "b")], 1);
    now.assert_counter("hotstuff_validator_missed_votes_total", &[("validator", "c")], 0);
    let missed = "hotstuff_validator_missed_votes_total";
    assert!(now.snapshot().counter_with(missed, &[("validator", "d")])? > 30);
    now.assert_gauge("hotstuff_own_power_ratio", &[], 0.3);
    now.assert_gauge("hotstuff_own_timeout_seconds", &[], 3.0);
    Ok(())
}

fn main() -> Result<(), tachometer::Error> {
    let test = Collector::new();
    test.advance(TIMEOUT);
    test.clock().drive_timers(|| run(&test))
}
