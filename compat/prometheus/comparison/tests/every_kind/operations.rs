//! Generates the random operations of one test run.
//!
//! "The adapter" is tachometer's adapter for the `metrics` crate, whose series expire when idle.

use crate::catalogue::{Api, KEYS, Kind, METRICS, Metric, Series};
use crate::program::IDLE_TIMEOUT;
use test_support::random::Random;

const OPERATIONS: usize = 400;

#[derive(Clone, Copy, Debug)]
pub enum Operation {
    /// Creates the series if it does not exist, and updates it.
    Update(Series, Update),
    /// Like `Update`, but on a thread that then exits.
    UpdateOnThread(Series, Update),
    /// Removes the series if it exists. The adapter cannot do this.
    Remove(Series),
    /// Advances the clock and takes a snapshot, whose exports are delivered or lost.
    Snapshot { seconds: u64, is_delivered: bool },
    /// Advances the clock beyond the adapter's idle timeout.
    Expire,
    /// Unregisters a metric of the `prometheus` package, takes snapshots, updates this series and
    /// registers the metric again.
    RegisterAgain { series: Series, snapshots: u64 },
}

#[derive(Clone, Copy, Debug)]
pub enum Update {
    /// Adds to a counter or gauge, or observes a value.
    Record(f64),
    Set(f64),
    /// Restarts a counter of the `prometheus` package from zero.
    Reset,
}

pub fn generate(random: &mut Random) -> Vec<Operation> {
    // A negative value or NaN makes a histogram's quantiles unknown, so some runs make such values
    // rare: one in 40 instead of one in 4.
    let unusual_one_in = [4, 40][random.below(2) as usize];
    let (mut operations, mut elapsed_seconds) = (Vec::new(), 0);
    let mut series = (METRICS[0], KEYS[0]);
    while operations.len() < OPERATIONS {
        // Reusing the previous series makes sequences such as remove, update, remove likely.
        if random.below(2) == 0 {
            series = (pick(random, &METRICS), pick(random, &KEYS));
        }
        // Expire explicitly when the idle timeout is less than 15 s away, so that no series expires
        // during another operation.
        if random.below(300) == 0 || elapsed_seconds > IDLE_TIMEOUT.as_secs() - 15 {
            operations.push(Operation::Expire);
            elapsed_seconds = 0;
        }
        operations.push(match random.below(100) {
            0..6 => {
                let seconds = 1 + random.below(3);
                elapsed_seconds += seconds;
                Operation::Snapshot { seconds, is_delivered: random.below(4) > 0 }
            }
            6..18 if series.0.api != Api::Adapter => Operation::Remove(series),
            18..24 => {
                Operation::UpdateOnThread(series, random_update(random, series.0, unusual_one_in))
            }
            24..28 if series.0.api == Api::DropIn => {
                let snapshots = random.below(4);
                // The operation takes two extra snapshots, and each snapshot adds a second.
                elapsed_seconds += snapshots + 2;
                Operation::RegisterAgain { series, snapshots }
            }
            _ => Operation::Update(series, random_update(random, series.0, unusual_one_in)),
        });
    }
    operations.extend([Operation::Snapshot { seconds: 1, is_delivered: true }; 2]);
    operations
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

/// Returns an update that the metric's API accepts without a panic. Where the API allows it, one
/// value in `unusual_one_in` is negative or NaN. For a gauge, the chance is one in two.
fn random_update(
    random: &mut Random,
    Metric { api, kind, .. }: Metric,
    unusual_one_in: u64,
) -> Update {
    if api == Api::DropIn && kind.is_counter() && random.below(4) == 0 {
        return Update::Reset;
    }
    // A negative value or NaN turns an adapter's HDR histogram into another kind of metric. The
    // adapters' test `any_value` checks that.
    let is_unsigned = matches!(kind, Kind::Counter | Kind::Hdr)
        || (api, kind) == (Api::DropIn, Kind::FloatCounter);
    let is_integer = matches!(kind, Kind::Counter | Kind::UpDownCounter | Kind::IntGauge)
        || (api, kind) == (Api::Native, Kind::Hdr);
    // Values are multiples of 1/8, so that their sums are exact.
    let mut value = random.magnitude(16) as f64 / if is_integer { 1.0 } else { 8.0 };
    let one_in = if kind.is_gauge() { 2 } else { unusual_one_in };
    if !is_unsigned && random.below(one_in) == 0 {
        let is_nan = !is_integer && random.below(5) == 0;
        value = if is_nan { f64::NAN } else { -value };
    }
    if matches!(kind, Kind::Gauge | Kind::IntGauge) && random.below(2) == 0 {
        Update::Set(value)
    } else {
        Update::Record(value)
    }
}
