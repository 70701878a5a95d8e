//! One series: its name and labels, and its state. Its [rows](super::storage) are in the tiers.

use crate::column::{ALLOCATION_OVERHEAD, ARC_OVERHEAD};
use crate::float_histogram;
use crate::store::priority::Purpose;
use crate::store::staged::State;
use crate::store::storage::ValueType;
use crate::store::tier::Tier;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use tachometer_engine::columns::{Identity, is_histogram};
use tachometer_engine::naming::Labels;
use tachometer_engine::{Definition, HistogramSnapshot, Kind, Unit};

/// Identifies a series over time. A series that expires and returns has the same key.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    pub(crate) definition: Arc<Definition>,
    pub(crate) labels: Labels,
    /// Whether this is the gauge that holds the sum of a summary. Ignored when keys are compared.
    pub(crate) is_summary_sum: bool,
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        let (left, right) = (&self.definition, &other.definition);
        let same_definition = Arc::ptr_eq(left, right)
            || left.name == right.name
                && (left.kind, left.unit, left.precision)
                    == (right.kind, right.unit, right.precision)
                && (left.kind != Kind::FloatHistogram || left.buckets == right.buckets);
        same_definition && self.labels == other.labels
    }
}

impl Eq for Key {}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.definition.name.hash(state);
        self.labels.hash(state);
    }
}

impl Key {
    pub(crate) fn is_histogram(&self) -> bool {
        is_histogram(self.definition.kind)
    }

    /// Decodes the bits of a stored value, in the recorded unit.
    pub(crate) fn number(&self, bits: u64) -> f64 {
        number(self.definition.kind, bits)
    }

    /// As [`Key::number`], in the exported unit.
    pub(crate) fn exported(&self, bits: u64) -> f64 {
        exported(self.definition.kind, self.definition.unit, bits)
    }

    /// Returns the size of the definition, in bytes. All series of a metric share it.
    pub(crate) fn definition_bytes(&self) -> usize {
        let Definition { name, help, .. } = &*self.definition;
        size_of::<Definition>() + ARC_OVERHEAD + 2 * ALLOCATION_OVERHEAD + name.len() + help.len()
    }

    pub(crate) fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name)
    }
}

fn number(kind: Kind, bits: u64) -> f64 {
    match kind {
        Kind::Counter => bits as f64,
        Kind::UpDownCounter => bits as i64 as f64,
        _ => f64::from_bits(bits),
    }
}

/// Decodes the bits of a stored value, in the exported unit.
#[inline]
pub(crate) fn exported(kind: Kind, unit: Unit, bits: u64) -> f64 {
    number(kind, bits) / unit.divisor() as f64
}

/// The ID of the series that holds the scrape times of a scraped series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockId(pub(super) u32);

impl ClockId {
    /// The series is not scraped.
    pub(crate) const NONE: ClockId = ClockId(u32::MAX);
    /// The clock is unknown, because the series has not appeared in any snapshot of this process.
    pub(crate) const UNKNOWN: ClockId = ClockId(u32::MAX - 1);
}

#[derive(Debug)]
pub(crate) struct Series {
    pub(crate) key: Key,
    /// The ID of the series in the store.
    pub(crate) id: u32,
    /// The number of series that were inserted up to this one. Unlike `id`, it is never reused.
    pub(crate) serial: u64,
    /// The series' [priority](super::priority): how far back rules read it, in milliseconds, or 0.
    pub(crate) lookback_ms: u32,
    pub(crate) purpose: Purpose,
    /// Whether only the history keeps the labels allocated. This is the case if the engine does not
    /// have the series.
    pub(crate) owns_labels: bool,
    /// Whether the series is read from another process.
    pub(crate) is_scraped: bool,
    /// Whether the series has resumed with its cumulative total after an interruption, so that the
    /// increase during the gap is known.
    pub(crate) has_resumed: bool,
    /// The ID of the series that holds the times at which this series was scraped.
    pub(crate) clock: ClockId,
    /// Whether the series is in the engine's latest list of series (its layout). This is `false`
    /// for the output of a recording rule.
    pub(crate) in_layout: bool,
    pub(crate) value_type: ValueType,
    /// The engine's identifier for the series, which changes if the series expires and returns.
    pub(crate) identity: Identity,
    /// Whether the series is in the latest snapshot.
    pub(crate) is_live: bool,
    /// The sequence number of the last snapshot that contained the series. Valid only once the
    /// series is no longer live.
    pub(crate) last_seen: u64,
    /// The current value of a histogram.
    pub(crate) histogram: Option<Arc<HistogramSnapshot>>,
    /// The histogram's index in the snapshot in which it last changed.
    pub(crate) snapshot_index: u32,
}

impl Series {
    /// Whether the series has ended, and was last seen in snapshot number `snapshot` or earlier.
    pub(super) fn has_ended_by(&self, snapshot: u64) -> bool {
        !self.is_live && self.last_seen <= snapshot
    }

    /// The value of a histogram in the last row of `tier`, if the store still has that value as a
    /// [`HistogramSnapshot`].
    pub(crate) fn latest(&self, tier: &Tier) -> Option<Arc<HistogramSnapshot>> {
        // See the `staged` module for these states.
        let latest = match (tier.staged.state(self.id), tier.storage.columns(self.id)) {
            (State::Slot(_), _) => tier.staged.deferred(self.id),
            (State::Idle, Some(columns)) => columns.last_histogram.as_ref(),
            // A histogram without columns is empty in all rows. Its current value equals the last
            // row's only if it is still empty.
            (State::Idle, None) => {
                self.histogram.as_ref().filter(|now| float_histogram::is_zero(now))
            }
            (State::Inactive, Some(columns)) if columns.end == tier.rows => {
                columns.last_histogram.as_ref()
            }
            (State::Inactive, _) => None,
        };
        if self.in_layout { latest.cloned() } else { None }
    }
}
