//! How a histogram stores durations.
//!
//! A histogram records integers, so a histogram that counts in seconds can store `record(3)`, but
//! not a duration of 250 ms. The same is true of milliseconds and similar units of time. Each
//! series of such a histogram therefore has a pair of adjacent slots in the engine's storage. The
//! first slot holds the distribution of the integers. The second holds that of the durations, in
//! billionths of the unit. Each update writes only one of the two slots.
//!
//! Snapshots contain only the first slot, in the declared unit, until the engine finds a duration
//! in any series of the metric. From then on, snapshots contain the sum of both slots in
//! billionths, for as long as the metric is registered.

use crate::logging::{Level, log_message, warn_once};
use crate::unit::{NANOS_PER_SECOND, TIME_UNITS, unit_suffix};
use crate::{Buckets, Definition, Kind, Unit};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// The bounds of a histogram without a unit are taken to be meant as seconds if none is above this.
const MAX_BOUND_LIKE_SECONDS: f64 = 86_400.0;
/// A duration that is far above all such bounds when it is counted in nanoseconds.
const FAR_ABOVE_BOUNDS: Duration = Duration::from_millis(1);
/// How to correct a histogram that was meant to count seconds.
const SECONDS_ADVICE: &str = "if its bounds are in seconds, add `.unit(Unit::Nanoseconds)`";

/// How a duration is converted for a histogram, and which slot stores it. The scale is one byte, so
/// that a handle can store it in the same word as its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationScale(pub u8);

impl DurationScale {
    /// Durations are stored as nanoseconds, in the same slot as integer values.
    pub const NANOSECONDS: DurationScale = DurationScale(0);
    /// The histogram's unit is bytes or a ratio, so recording a duration logs a warning. The unit
    /// bits hold an index past the end of `TIME_UNITS`.
    const MISMATCH: DurationScale = DurationScale(Self::UNIT_MASK);
    /// The histogram has no unit, so it stores nanoseconds, but its bounds look like seconds. A long
    /// duration logs a warning. This index is past the end of `TIME_UNITS` too.
    const BOUNDS_LIKE_SECONDS: DurationScale = DurationScale(Self::UNIT_MASK - 1);
    /// The bits that hold an index in [`TIME_UNITS`].
    const UNIT_MASK: u8 = 0b111;
    /// The bit that is set if the series has a pair of slots.
    const PAIRED_FLAG: u8 = 0b1000;

    /// The scale of the series of `definition`.
    pub fn of(definition: &Definition) -> DurationScale {
        let bounds = bounds_without_unit(definition);
        if bounds.last().is_some_and(|highest| *highest <= MAX_BOUND_LIKE_SECONDS) {
            return Self::BOUNDS_LIKE_SECONDS;
        }
        match (definition.kind, definition.unit) {
            (Kind::Histogram, unit) if unit != Unit::Nanoseconds => {
                Self::named(&definition.name, unit)
            }
            _ => Self::NANOSECONDS,
        }
    }

    /// The scale of a histogram that has this name and unit.
    pub fn named(name: &str, unit: Unit) -> DurationScale {
        let suffix = unit_suffix(name);
        let time_unit = TIME_UNITS.iter().position(|(names, _)| names.contains(&suffix));
        match (unit, time_unit) {
            (Unit::Bytes | Unit::Ratio, _) => Self::MISMATCH,
            (Unit::None | Unit::Seconds, Some(index)) => {
                DurationScale(index as u8 | Self::PAIRED_FLAG)
            }
            (Unit::Billionths, Some(index)) => DurationScale(index as u8),
            (Unit::Nanoseconds, _) | (_, None) => Self::NANOSECONDS,
        }
    }

    /// Returns `true` if durations are stored in a separate slot.
    #[inline(always)]
    pub fn is_paired(self) -> bool {
        self.0 & Self::PAIRED_FLAG != 0
    }

    /// Whether both scales store durations in billionths of the same unit of time.
    pub fn has_time_unit_of(self, other: DurationScale) -> bool {
        self.0 & Self::UNIT_MASK == other.0 & Self::UNIT_MASK
    }

    /// The number of slots of one series.
    #[inline(always)]
    pub fn width(self) -> usize {
        1 + usize::from(self.is_paired())
    }

    /// The slot that holds the durations of the series whose first slot is `slot`.
    #[inline(always)]
    pub fn slot(self, slot: u32) -> u32 {
        slot + u32::from(self.is_paired())
    }

    /// The value to store for `duration`.
    #[inline(always)]
    pub fn value(self, duration: Duration) -> u64 {
        match self.0 & Self::UNIT_MASK {
            // The unit is seconds, so its billionths are nanoseconds.
            0 => u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX),
            _ => self.convert(duration),
        }
    }

    /// The inverse of [`DurationScale::value`].
    pub fn duration(self, value: u64) -> Duration {
        let unit = TIME_UNITS.get(usize::from(self.0 & Self::UNIT_MASK));
        let nanos = unit.map_or(value.into(), |(_, unit_nanos)| {
            u128::from(value) * unit_nanos / NANOS_PER_SECOND
        });
        // The cast is lossless, because every unit is shorter than a billion seconds.
        Duration::new((nanos / NANOS_PER_SECOND) as u64, (nanos % NANOS_PER_SECOND) as u32)
    }

    /// Converts `duration` to billionths of a unit other than seconds.
    #[cold]
    #[inline(never)]
    fn convert(self, duration: Duration) -> u64 {
        static MISMATCH_LOGGED: AtomicBool = AtomicBool::new(false);
        if self == Self::BOUNDS_LIKE_SECONDS {
            if duration >= FAR_ABOVE_BOUNDS {
                warn_above_bounds(duration);
            }
            return Self::NANOSECONDS.value(duration);
        }
        let Some((_, unit_nanos)) = TIME_UNITS.get(usize::from(self.0 & Self::UNIT_MASK)) else {
            let message = "a duration was recorded, as nanoseconds, in a histogram of \
                           `Unit::Bytes` or `Unit::Ratio`; use a histogram of `Unit::Nanoseconds`";
            warn_once(&MISMATCH_LOGGED, message);
            return Self::NANOSECONDS.value(duration);
        };
        saturate(duration.as_nanos() * NANOS_PER_SECOND / unit_nanos)
    }
}

/// Returns the definition that snapshots have for a histogram with a pair of slots, once it has
/// recorded a duration.
pub fn with_durations(definition: &Definition) -> Definition {
    let is_seconds = unit_suffix(&definition.name) == "seconds";
    let unit = if is_seconds { Unit::Nanoseconds } else { Unit::Billionths };
    Definition { unit, ..definition.clone() }
}

/// Returns the stated bounds of a histogram for which neither a unit nor the name says what it
/// counts. Returns no bounds for any other metric.
fn bounds_without_unit(definition: &Definition) -> &'static [f64] {
    let (Kind::Histogram, Unit::None, Buckets::Fixed(bounds)) =
        (definition.kind, definition.unit, definition.buckets)
    else {
        return &[];
    };
    let suffix = unit_suffix(&definition.name);
    let names_a_time = ["ns", "nanos", "nanoseconds"].contains(&suffix)
        || TIME_UNITS.iter().any(|(names, _)| names.contains(&suffix));
    if names_a_time { &[] } else { bounds }
}

/// Logs a warning if a histogram without a unit has a bound with a fraction, which suggests that it
/// is meant to count seconds. Unlike the warning for a long duration, this one can name the metric.
pub fn warn_about_fractional_bounds(definition: &Definition) {
    if let Some(bound) = bounds_without_unit(definition).iter().find(|bound| bound.fract() != 0.0) {
        let message = format!(
            "the histogram {:?} has the bound {bound}, but counts whole numbers, and durations as \
             nanoseconds; {SECONDS_ADVICE}",
            definition.name
        );
        log_message(Level::Warn, message);
    }
}

fn warn_above_bounds(duration: Duration) {
    static LOGGED: AtomicBool = AtomicBool::new(false);
    warn_once(
        &LOGGED,
        format_args!(
            "a histogram without a unit counted {duration:?} as nanoseconds, above all of its \
             bounds; {SECONDS_ADVICE}"
        ),
    );
}

/// The second slot of the pair that begins at `slot`.
#[inline(always)]
pub const fn second_of_pair(slot: usize) -> usize {
    slot + 1
}

/// Clamps a number of billionths to `u64::MAX`, and logs a warning the first time that a value is
/// clamped.
pub fn saturate(billionths: u128) -> u64 {
    static SATURATION_LOGGED: AtomicBool = AtomicBool::new(false);
    u64::try_from(billionths).unwrap_or_else(|_| {
        let message = "a value in a histogram of durations exceeds 18,446,744,073 of the unit in \
                       its name (5.1 hours for microseconds) and was clamped; use `_seconds`";
        warn_once(&SATURATION_LOGGED, message);
        u64::MAX
    })
}
