//! Measures one cell with one seed.

use crate::libraries::{self, Step};
use crate::texts::{Kind, Random};
use bench_workloads::system::ticks;
use std::hint::black_box;
use std::time::Instant;

/// The steps that a library runs in one turn. They are too many for a CPU to learn their order.
const STEPS_PER_TURN: usize = 4_000;
/// The rounds that are not measured. A snapshot follows each, so that the engine settles.
const WARM_UP_ROUNDS: usize = 3;
const ROUNDS: usize = 7;

/// The median and the p99 of a step, in nanoseconds.
pub type Quantiles = [f64; 2];

/// Returns the figures of the timer, `prometheus`, tachometer and the drop-in. Each is the median over the
/// rounds. Only the p50 is without the timer's, because quantiles in a tail cannot be subtracted.
pub fn measure<const N: usize>(kind: Kind, set_count: usize, seed: u64) -> [Quantiles; 4] {
    let mut random = Random(seed);
    let sets = kind.sets::<N>(set_count, &mut random);
    let sets = Vec::from_iter(sets.iter().map(|set| set.each_ref().map(String::as_str)));
    let engine = tachometer::Engine::builder().start().unwrap();
    let steps: [Step<N>; 4] =
        [Box::new(|_, _| ()), libraries::original(), libraries::native(), libraries::drop_in()];
    for &set in &sets {
        steps.iter().for_each(|step| step(set, [1_000; 2]));
    }
    tachometer::prepare_thread().unwrap();

    let mut round = || {
        let inputs = Vec::from_iter((0..STEPS_PER_TURN).map(|_| {
            // As in the benchmark `shapes`, a few sets are hot.
            let set = (set_count as f64 + 1.0).powf(random.fraction()) as usize - 1;
            (sets[set.min(set_count - 1)], [duration_ns(&mut random), duration_ns(&mut random)])
        }));
        steps.each_ref().map(|step| take_turn(black_box(step), &inputs))
    };
    for _ in 0..WARM_UP_ROUNDS {
        round();
        engine.refresh();
    }
    let rounds = [(); ROUNDS].map(|()| round());
    let step_count = set_count + (WARM_UP_ROUNDS + ROUNDS) * STEPS_PER_TURN;
    libraries::check(&engine.refresh(), set_count, step_count);

    [0, 1, 2, 3].map(|library| {
        let p50 = median(rounds.iter().map(|round| round[library][0] - round[0][0]));
        [p50, median(rounds.iter().map(|round| round[library][1]))]
    })
}

/// Returns the duration of a cache hit or, less often, of a disk write.
fn duration_ns(random: &mut Random) -> u64 {
    let (least, spread) = if random.fraction() < 0.8 { (2e3, 30_f64) } else { (1e6, 100_f64) };
    (least * spread.powf(random.fraction())) as u64
}

/// Times one step for each input.
fn take_turn<const N: usize>(step: &Step<N>, inputs: &[([&str; N], [u64; 2])]) -> Quantiles {
    let mut took = [0; STEPS_PER_TURN];
    let (start, first_tick) = (Instant::now(), ticks());
    for (&input, took) in inputs.iter().zip(&mut took) {
        let (labels, values) = black_box(input);
        let before = ticks();
        step(labels, values);
        *took = ticks() - before;
    }
    let ns_per_tick = start.elapsed().as_secs_f64() * 1e9 / (ticks() - first_tick) as f64;
    took.sort_unstable();
    [50, 99].map(|percent| took[STEPS_PER_TURN * percent / 100] as f64 * ns_per_tick)
}

pub fn median(figures: impl Iterator<Item = f64>) -> f64 {
    let mut figures = Vec::from_iter(figures);
    figures.sort_by(f64::total_cmp);
    figures[figures.len() / 2]
}
