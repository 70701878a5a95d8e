//! The description of one update, which is the input of the slow recording path.

pub use crate::buffer::exemplars::TracedValue;

/// An update of one series, which is identified by its [slot](crate::slots).
#[derive(Clone, Copy, Debug, PartialEq)]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum Update {
    /// Adds to a counter, wrapping.
    Add { slot: u32, n: u64 },
    /// Adds to a [float cell](crate::slots::Slots::try_allocate_counters).
    AddFloat { slot: u32, value: f64 },
    /// Changes a gauge.
    Gauge { slot: u32, change: GaugeChange },
    /// Records a value `n` times in a histogram.
    Record { slot: u32, value: u64, n: u64 },
    /// Records a value once in a histogram, and keeps it with its trace ID as an exemplar.
    Traced { slot: u32, traced: TracedValue },
}

/// A change to the 64 bits of a gauge.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum GaugeChange {
    /// Replaces the value with these bits.
    Set(u64),
    /// Adds to a gauge that holds an `f64`.
    Add(f64),
    /// Adds to a gauge that holds an integer, wrapping.
    AddInteger(u64),
}

impl GaugeChange {
    /// The bits after the change.
    #[inline(always)]
    pub fn apply(self, bits: u64) -> u64 {
        match self {
            GaugeChange::Set(new_bits) => new_bits,
            GaugeChange::Add(value) => (f64::from_bits(bits) + value).to_bits(),
            GaugeChange::AddInteger(n) => bits.wrapping_add(n),
        }
    }
}
