//! Compares the output of every encoder with the files in `tests/golden`: see the README there.
//!
//! A *scenario* is a function that updates metrics and takes a sequence of snapshots.

mod formats;
mod pushed;
mod recorded;
mod scraped;
mod wire;

use recorded::{Floats, Integers, Summaries, delivery, lifecycle};
use scraped::{included, polled_peer, polled_text};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;
use tachometer::{Engine, ManualClock, Registry, Snapshot};
use test_support::generated::assert_up_to_date;
use test_support::{manual_engine_with_clock, run_isolated};

/// A small Unix time keeps the timestamps in the files short.
const START: Duration = Duration::from_secs(1_000);
const INTERVAL: Duration = Duration::from_secs(10);

/// Whether a snapshot is encoded and delivered.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    Sent,
    /// Encoded, but not delivered.
    SendFails,
    /// Not encoded.
    Skipped,
}

/// One snapshot of a scenario. `description` says what happened since the previous step.
struct Step {
    description: &'static str,
    outcome: Outcome,
    snapshot: Arc<Snapshot>,
}

/// An engine with a manual clock, and the snapshots that a scenario has taken from it.
struct Timeline {
    registry: Registry,
    clock: ManualClock,
    /// If set, each step uses the snapshot that this pusher would send instead of the engine's.
    pusher: Option<pushed::SteppedPusher>,
    engine: Engine,
    steps: Vec<Step>,
}

impl Timeline {
    fn new() -> Timeline {
        let (registry, clock) = (Registry::new(), ManualClock::at(START));
        let engine = manual_engine_with_clock(&registry, &clock);
        Timeline { registry, clock, pusher: None, engine, steps: Vec::new() }
    }

    /// Advances the clock by one interval, takes a snapshot, and adds it to the steps.
    fn step(&mut self, outcome: Outcome, description: &'static str) {
        self.clock.advance(INTERVAL);
        let mut snapshot = self.engine.refresh();
        assert!(snapshot.is_complete());
        if let Some(pusher) = self.pusher.as_mut().filter(|_| outcome != Outcome::Skipped) {
            snapshot = pusher.next(outcome);
        }
        self.steps.push(Step { description, outcome, snapshot });
    }
}

/// Checks every format against the golden file `file`.
fn check(file: &str, scenario: fn(&mut Timeline)) {
    run_isolated(|| {
        let mut timeline = Timeline::new();
        scenario(&mut timeline);
        compare(file, &timeline.steps, formats::stateless().into_iter().chain(formats::stateful()));
    });
}

/// Like [`check`], but the snapshots come from a pusher, and only the push formats are checked.
fn check_pushed(file: &str, scenario: fn(&mut Timeline)) {
    run_isolated(|| {
        let mut timeline = Timeline::new();
        timeline.pusher = Some(pushed::SteppedPusher::start(&timeline.engine));
        scenario(&mut timeline);
        compare(file, &timeline.steps, formats::stateful());
    });
}

/// Encodes `steps` in each format, and compares the result with `file`.
fn compare(file: &str, steps: &[Step], formats: impl IntoIterator<Item = formats::NamedFormat>) {
    let mut formats = Vec::from_iter(formats);
    formats.sort_by_key(|(name, _)| *name);
    let mut text = String::new();
    for (name, mut format) in formats {
        writeln!(text, "##### {name}").unwrap();
        for Step { description, outcome, snapshot } in steps {
            let time = snapshot.unix_time().as_secs();
            writeln!(text, "=== {time} s, {outcome:?}: {description}").unwrap();
            if *outcome != Outcome::Skipped {
                text += &format.send(snapshot, *outcome == Outcome::Sent);
            }
        }
        if let Some(last) = format.stop(steps.last().unwrap().snapshot.unix_time() + INTERVAL) {
            write!(text, "=== the sender stops\n{last}").unwrap();
        }
    }
    assert_up_to_date(&format!("crates/export/tests/golden/{file}.txt"), &text);
}

/// Defines one test for each `name: check(file, scenario);` entry.
macro_rules! tests {
    ($($name:ident: $check:ident($file:literal, $scenario:expr);)*) => {$(
        #[test]
        fn $name() {
            $check($file, $scenario);
        }
    )*};
}

tests! {
    integer_lifecycle_matches_golden_files:
        check("integer/lifecycle", lifecycle::<Integers>);
    integer_delivery_matches_golden_files:
        check("integer/delivery", delivery::<Integers>);
    pushed_integer_delivery_matches_golden_files:
        check_pushed("integer/delivery-pushed", delivery::<Integers>);
    float_lifecycle_matches_golden_files:
        check("float/lifecycle", lifecycle::<Floats>);
    float_delivery_matches_golden_files:
        check("float/delivery", delivery::<Floats>);
    pushed_float_delivery_matches_golden_files:
        check_pushed("float/delivery-pushed", delivery::<Floats>);
    summary_lifecycle_matches_golden_files:
        check("summary/lifecycle", lifecycle::<Summaries>);
    summary_delivery_matches_golden_files:
        check("summary/delivery", delivery::<Summaries>);
    pushed_summary_delivery_matches_golden_files:
        check_pushed("summary/delivery-pushed", delivery::<Summaries>);
    scraped_text_matches_golden_files:
        check("scraped/text", polled_text);
    pushed_scraped_text_matches_golden_files:
        check_pushed("scraped/text-pushed", polled_text);
    scraped_peer_matches_golden_files:
        check("scraped/peer", polled_peer);
    pushed_scraped_peer_matches_golden_files:
        check_pushed("scraped/peer-pushed", polled_peer);
    included_registry_matches_golden_files:
        check("scraped/included", included);
    pushed_included_registry_matches_golden_files:
        check_pushed("scraped/included-pushed", included);
}
