//! Tests of guards that a full family refuses while another thread creates, removes or clears their
//! series. The seed decides what each round does, but not how its threads interleave.

use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering::SeqCst};
use tachometer::{Engine, FamilyOf, GaugeGuard, IntGauge, Registry};
use test_support::random::Random;
use test_support::{manual_engine, run_isolated};

const MAX_GUARDS: usize = 200;
/// A round adds at most one heir to its family, which keeps this many without pruning.
const ROUNDS_WITHOUT_PRUNING: u32 = 1_024;
/// The labels of the series that fills the family.
const FILLER: (u32, u32) = (0, 0);

// The stages of a round. The first series of its gauge ends, if at all, in `ENDING`.
const CREATING: u32 = 0;
const ENDING: u32 = 1;
const ENDED: u32 = 2;
const DONE: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Creator {
    Set,
    Handle,
    /// A registration outside the family.
    Scope,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    None,
    Remove,
    Clear,
}

#[derive(Debug)]
struct Round {
    number: u32,
    creator: Creator,
    ending: Ending,
    /// The number of guards that the creator waits for.
    head_start: usize,
}

/// A guard of the amount 1, with the stages before and after its call.
struct Tracked {
    guard: GaugeGuard,
    stages: (u32, u32),
}

struct Fixture {
    registry: Registry,
    engine: Engine,
    open: FamilyOf<IntGauge, (u32, u32)>,
}

impl Fixture {
    fn new() -> Fixture {
        let registry = Registry::new();
        let open = registry.metric("open", "Open.").keys(["shard", "id"]).limit(1);
        Fixture { open: open.family_of().unwrap(), engine: manual_engine(&registry), registry }
    }

    /// Makes guards on another thread while this one creates their series.
    fn race(&self, round: &Round) -> Vec<Tracked> {
        let (open, labels) = (&self.open, (1, round.number));
        let (stage, made) = (AtomicU32::new(CREATING), AtomicUsize::new(0));
        let track = || {
            let before = stage.load(SeqCst);
            (before != DONE).then(|| {
                let guard = open.at(labels).track(1);
                made.fetch_add(1, SeqCst);
                Tracked { guard, stages: (before, stage.load(SeqCst)) }
            })
        };
        std::thread::scope(|scope| {
            let tracker = scope.spawn(|| std::iter::from_fn(track).take(MAX_GUARDS).collect());
            while made.load(SeqCst) < round.head_start && !tracker.is_finished() {
                std::thread::yield_now();
            }
            open.remove(FILLER);
            match round.creator {
                Creator::Set => open.at(labels).set(0),
                Creator::Handle => drop(open.handle(labels)),
                Creator::Scope => {
                    let gauge = self
                        .shard()
                        .metric("open", "Open.")
                        .label("id", labels.1.to_string())
                        .int_gauge();
                    drop(gauge.unwrap());
                }
            }
            if round.ending != Ending::None {
                stage.store(ENDING, SeqCst);
                match round.ending {
                    Ending::Clear => open.clear(),
                    _ => assert!(open.remove(labels)),
                }
                stage.store(ENDED, SeqCst);
                open.at(labels).set(0);
            }
            stage.store(DONE, SeqCst);
            tracker.join().unwrap()
        })
    }

    fn shard(&self) -> Registry {
        self.registry.scope([("shard", "1")]).unwrap()
    }

    fn play(&self, round: &Round) {
        self.open.at(FILLER).set(0);
        let guards = self.race(round);
        if round.ending == Ending::None && round.creator != Creator::Set {
            let id = round.number.to_string();
            let value = self.engine.refresh().gauge_with("open", &[("id", &id)]).unwrap();
            let count = guards.len();
            assert!(value.is_nan() || value == count as f64, "{value} of {count} in {round:?}");
        }

        let gauge = self.open.handle((1, round.number));
        for Tracked { guard, stages } in guards {
            gauge.set(100);
            drop(guard);
            let expected = match stages {
                _ if round.ending == Ending::None => 99..=99,
                (ENDED, _) => 99..=99,
                (_, CREATING) => 100..=100,
                _ => 99..=100,
            };
            // NaN is read as zero.
            let value = gauge.value();
            assert!(
                expected.contains(&value) || value == 0 && round.number > ROUNDS_WITHOUT_PRUNING,
                "a guard of the stages {stages:?} has left {value} of 100 in {round:?}"
            );
        }
        self.open.remove((1, round.number));
        self.shard().unregister();
        self.engine.refresh();
    }
}

fn play_rounds(seed: u64, rounds: u32) {
    run_isolated(|| {
        let mut random = Random::new(seed);
        // A family whose series may be shared refuses only under a lock, so it is kept apart.
        let (alone, shared) = (Fixture::new(), Fixture::new());
        for number in 1..=rounds {
            let creator = [Creator::Set, Creator::Handle, Creator::Scope][random.below(3) as usize];
            let ending = [Ending::None, Ending::Remove, Ending::Clear][random.below(3) as usize];
            let head_start = random.below(4) as usize;
            match creator {
                Creator::Scope => {
                    shared.play(&Round { number, creator, ending: Ending::None, head_start });
                }
                _ => alone.play(&Round { number, creator, ending, head_start }),
            }
        }
    });
}

#[test]
fn a_guard_subtracts_from_exactly_the_series_that_includes_it() {
    play_rounds(1, 150);
}

#[test]
#[ignore = "slow"]
fn a_guard_subtracts_from_exactly_the_series_that_includes_it_while_heirs_are_pruned() {
    play_rounds(2, 3_000);
}
