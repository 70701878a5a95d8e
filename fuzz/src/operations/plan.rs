//! The operations that an input can request.
//!
//! Indices wrap around, so nearly every input is meaningful. Each choice takes a single byte, so
//! mutating one byte changes one choice.

use arbitrary::{Arbitrary, Unstructured};

/// The number of recording threads.
pub const WORKERS: usize = 5;
/// The number of registries, each with its own engine.
pub const INSTANCES: usize = 2;

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    pub steps: Vec<Step>,
}

/// One step, which finishes before the next starts.
#[derive(Arbitrary, Clone, Debug)]
pub struct Step {
    /// The thread that performs the step.
    pub worker: u8,
    /// Selects the registry, for steps that use one.
    pub instance: bool,
    pub operation: Operation,
}

#[derive(Clone, Debug)]
pub enum Operation {
    /// Records through the metric's own methods.
    Record(Subject, Amount),
    /// Records through one of the worker's open groups, selected by the index.
    RecordInGroup(u8, Subject, Amount),
    /// Opens a group: a set of updates that a snapshot includes together.
    OpenGroup,
    /// Closes one of the worker's open groups.
    CloseGroup(u8),
    /// Takes a snapshot.
    TakeSnapshot,
    /// Advances the clock by this many seconds.
    AdvanceClock(u8),
    /// Closes every group, then advances the clock and takes snapshots until all idle series have
    /// expired.
    Expire,
    /// Registers a metric, or gets the existing one.
    Register(Subject),
    /// Takes and retains a handle, possibly to a member of a family.
    RetainHandle(Subject),
    /// Records through the retained handle that the index selects.
    RecordWithHandle(u8, Amount),
    /// Records through a group and a retained handle. The first index selects the group, and the
    /// second the handle.
    RecordWithHandleInGroup(u8, u8, Amount),
    /// Drops a retained handle.
    DropHandle(u8),
    /// Ends the worker's thread. The worker's next step starts a new one.
    ExitThread(ExitUpdates<Subject>),
    /// Stops the engine and starts another on the same registry.
    RestartEngine,
    /// Replaces the registry with a new one, optionally keeping the old handles.
    ReplaceRegistry { keep_handles: bool },
    /// Records through the handles of a replaced registry.
    RecordInOldRegistry(Subject, Amount),
}

/// The updates that a thread makes while it exits with open groups.
#[derive(Arbitrary, Clone, Debug)]
pub struct ExitUpdates<M> {
    /// Whether the destructor that makes the updates runs after the engine's thread-local
    /// destructor.
    pub after_engine_destructor: bool,
    /// The update that is made before the open groups close.
    pub in_group: (M, Amount),
    /// The update that is made after the groups have closed.
    pub after_groups: (M, Amount),
}

/// The metric that a step operates on.
///
/// `None` repeats the previous metric and registry, because a sequence of operations on one series
/// is more likely to find a bug than scattered operations.
#[derive(Clone, Copy, Debug)]
pub struct Subject(pub Option<Metric>);

/// A metric and one of its series. The fields are indexes into the lists in the `metrics` module.
/// In the `Enum…` variants, which are families with enum labels, the indexes select label values.
#[derive(Clone, Copy, Debug)]
pub enum Metric {
    Counter(u8),
    UpDown(u8),
    Gauge(u8),
    /// The index selects the precision.
    Histogram(u8),
    EnumCounter(u8, u8),
    EnumUpDown(u8),
    EnumGauge(u8),
    EnumHistogram(u8),
    /// The indexes of a family with dynamic labels and of two label values.
    Family(u8, u8, u8),
    /// An individually registered series with the name and labels of a family's member.
    Single(u8, u8, u8),
}

impl<'a> Arbitrary<'a> for Operation {
    fn arbitrary(u: &mut Unstructured<'a>) -> arbitrary::Result<Self> {
        // The width of each range sets how often the operation is chosen.
        Ok(match u.arbitrary::<u8>()? % 32 {
            0..=5 => Operation::Record(u.arbitrary()?, u.arbitrary()?),
            6..=7 => Operation::RecordInGroup(u.arbitrary()?, u.arbitrary()?, u.arbitrary()?),
            8..=9 => Operation::OpenGroup,
            10..=13 => Operation::CloseGroup(u.arbitrary()?),
            14..=16 => Operation::TakeSnapshot,
            17 => Operation::AdvanceClock(u.arbitrary()?),
            18..=19 => Operation::Expire,
            20 => Operation::Register(u.arbitrary()?),
            21..=22 => Operation::RetainHandle(u.arbitrary()?),
            23 => Operation::RecordWithHandle(u.arbitrary()?, u.arbitrary()?),
            24 => {
                Operation::RecordWithHandleInGroup(u.arbitrary()?, u.arbitrary()?, u.arbitrary()?)
            }
            25..=26 => Operation::DropHandle(u.arbitrary()?),
            27..=28 => Operation::ExitThread(u.arbitrary()?),
            29 => Operation::RestartEngine,
            30 => Operation::ReplaceRegistry { keep_handles: u.arbitrary()? },
            _ => Operation::RecordInOldRegistry(u.arbitrary()?, u.arbitrary()?),
        })
    }

    fn size_hint(_: usize) -> (usize, Option<usize>) {
        (1, None)
    }
}

impl<'a> Arbitrary<'a> for Subject {
    fn arbitrary(u: &mut Unstructured<'a>) -> arbitrary::Result<Self> {
        let kind = u.arbitrary::<u8>()? % 32;
        // Half of all subjects repeat the previous one.
        if kind >= 16 {
            return Ok(Subject(None));
        }
        let [a, b, c] = u.arbitrary()?;
        Ok(Subject(Some(match kind {
            0..=1 => Metric::Counter(a),
            2 => Metric::UpDown(a),
            3 => Metric::Gauge(a),
            4..=5 => Metric::Histogram(a),
            6 => Metric::EnumCounter(a, b),
            7 => Metric::EnumUpDown(a),
            8 => Metric::EnumGauge(a),
            9 => Metric::EnumHistogram(a),
            10..=14 => Metric::Family(a, b, c),
            _ => Metric::Single(a, b, c),
        })))
    }

    fn size_hint(_: usize) -> (usize, Option<usize>) {
        (1, Some(4))
    }
}

/// An amount to record. Each metric type interprets it differently.
#[derive(Clone, Copy, Debug)]
pub struct Amount {
    pub value: u64,
    /// How many times a histogram records `value`. It also selects the sign for an up-down counter,
    /// and whether a gauge is set or added to.
    pub times: u8,
}

impl<'a> Arbitrary<'a> for Amount {
    /// Generates small values half of the time, and otherwise picks the bit length uniformly. A
    /// uniformly chosen value would nearly always have 64 bits.
    fn arbitrary(u: &mut Unstructured<'a>) -> arbitrary::Result<Self> {
        let selector: u8 = u.arbitrary()?;
        if selector < 128 {
            return Ok(Amount { value: u64::from(selector), times: 1 });
        }
        let bits = u32::from(selector - 128) % 65;
        let bytes = u.bytes((bits.div_ceil(8) as usize).min(u.len()))?;
        let raw = bytes.iter().fold(0u64, |value, byte| value << 8 | u64::from(*byte));
        let value = if bits == 64 { raw } else { raw & ((1 << bits) - 1) };
        Ok(Amount { value, times: u.arbitrary().unwrap_or(1) })
    }

    fn size_hint(_: usize) -> (usize, Option<usize>) {
        (1, Some(10))
    }
}

impl Amount {
    /// The amount for a counter, small enough that no total wraps.
    pub fn count(self) -> u64 {
        self.value & ((1 << 48) - 1)
    }

    /// The amount for an up-down counter.
    pub fn signed(self) -> i64 {
        let size = self.count() as i64;
        if self.times.is_multiple_of(2) { size } else { -size }
    }

    /// The change to a gauge: `(true, value)` sets it, and `(false, value)` adds to it.
    pub fn gauge_change(self) -> (bool, f64) {
        let set = self.times < 128;
        (set, if set { f64::from_bits(self.value) } else { self.count() as f64 / 4.0 })
    }

    /// The value of [`Amount::gauge_change`], for targets that always set their gauges.
    pub fn gauge_value(self) -> f64 {
        self.gauge_change().1
    }
}
