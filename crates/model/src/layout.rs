//! The layout of a snapshot: its families (one for each metric, sorted by name), their series, and
//! the index of each series' value.
//!
//! A new layout is built when the registry changes. Snapshots share it until the next change.
//!
//! Threads record into storage that is divided into numbered *slots*. Each snapshot reads all
//! slots in one consistent step, called a [*cut*](tachometer_kernel::cut). The snapshot stores the
//! values in arrays, called *columns*.

mod constants;
mod list;
mod start;

pub use crate::labels::Labels;
pub use constants::ConstantLabels;
pub use list::{SeriesIter, SeriesList};
pub(crate) use start::CountFrom;
pub use start::{Baseline, Start};

use super::{Definition, Kind};
use crate::definition::{DefinitionExt as _, is_histogram, recorded_bounds};
use crate::external::{ExternalSeries, Role};
use crate::summary::{Part, SummarySeries};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_kernel::Statistic;

/// Where a series' value comes from.
#[derive(Clone, Debug)]
pub enum ValueSource {
    /// A counter or a gauge, given by its slot and read from the cut.
    Scalar(usize),
    /// A statistic of the process, read after the cut.
    Process(Statistic),
    /// An HDR histogram, given by its slot.
    Histogram(usize),
    /// A histogram that is the sum of a [pair of slots](crate::durations), given by the first slot.
    /// This variant occurs only in layouts. The registry lists such a series as `Histogram`.
    Pair(usize),
    /// A float histogram.
    Buckets {
        /// The first of the scalar slots that hold the histogram's sum and bucket counts.
        slot: usize,
        /// The slot of the HDR histogram that holds the same values in finer buckets.
        hdr_slot: u32,
    },
    /// A part of a series of a summary, computed from the cut.
    Summary(Arc<SummarySeries>, Part),
    /// A gauge whose slot holds an integer.
    Integer {
        /// The gauge's slot.
        slot: usize,
        /// Whether the bits are an `i64` rather than a `u64`.
        is_signed: bool,
    },
    /// One state of a state set, given by the slot of a gauge and the state's index. Its value is 1
    /// if the gauge holds that index.
    State(usize, u32),
    /// Always 1.
    One,
    /// A callback of the application, called after the cut.
    Callback(Arc<GaugeCallback>),
    /// An external series, whose value is stored in a [`ValueStore`](crate::external::ValueStore).
    External(Arc<ExternalSeries>),
    /// A series that continues an earlier registration. The pair holds the actual source of the
    /// value (see [`ValueSource::storage`]) and the earlier registration.
    Resumed(Arc<(ValueSource, Predecessor)>),
}

/// An earlier registration that a series continues. Readers treat the two as one series.
#[derive(Clone, Debug)]
pub struct Predecessor {
    identity: Identity,
    created_ns: u64,
    /// How the series began, and the final value of the earlier registration if it has ended.
    pub start: Start,
}

/// The function that computes the value of a gauge.
pub struct GaugeCallback(pub Box<dyn Fn() -> f64 + Send + Sync>);

impl fmt::Debug for GaugeCallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GaugeCallback")
    }
}

// Encoders hold layouts, and programs may use encoders across `catch_unwind`, so layouts must be
// unwind safe. An encoder cannot observe a broken state through a source, because only the thread
// that takes a snapshot calls callbacks and reads external values.
impl std::panic::RefUnwindSafe for ValueSource {}
impl std::panic::UnwindSafe for ValueSource {}

impl ValueSource {
    /// Returns the source of the series at `index` among several series of `kind` that were
    /// registered together. `slot` is the first of their adjacent slots.
    pub fn nth(kind: Kind, slot: usize, index: usize) -> ValueSource {
        match kind {
            Kind::Histogram => ValueSource::Histogram(slot + index),
            Kind::Info => ValueSource::One,
            // All states share one slot.
            Kind::StateSet => ValueSource::State(slot, index as u32),
            _ => ValueSource::Scalar(slot + index),
        }
    }

    /// Returns `true` if both sources are the same `Scalar`, `Histogram` or `State`. The other
    /// variants never match.
    pub fn is_same(&self, other: &ValueSource) -> bool {
        match (self, other) {
            (ValueSource::Scalar(a), ValueSource::Scalar(b))
            | (ValueSource::Histogram(a), ValueSource::Histogram(b)) => a == b,
            (ValueSource::State(a, i), ValueSource::State(b, j)) => (a, i) == (b, j),
            _ => false,
        }
    }

    /// Returns the source that holds the value: the inner source of a [`ValueSource::Resumed`], and
    /// otherwise `self`.
    pub fn storage(&self) -> &ValueSource {
        if let ValueSource::Resumed(resumed) = self { &resumed.0 } else { self }
    }

    /// Returns a source with the same value, whose series continues `predecessor`.
    pub fn continuing(&self, predecessor: Predecessor) -> ValueSource {
        ValueSource::Resumed(Arc::new((self.storage().clone(), predecessor)))
    }

    /// The earlier registration that the series continues.
    pub fn predecessor(&self) -> Option<&Predecessor> {
        if let ValueSource::Resumed(resumed) = self { Some(&resumed.1) } else { None }
    }

    /// The first slot of the series, if it has one.
    pub fn slot(&self) -> Option<usize> {
        match self {
            ValueSource::Scalar(slot)
            | ValueSource::Histogram(slot)
            | ValueSource::Pair(slot)
            | ValueSource::Integer { slot, .. }
            | ValueSource::Buckets { slot, .. }
            | ValueSource::State(slot, _) => Some(*slot),
            ValueSource::Resumed(resumed) => resumed.0.slot(),
            ValueSource::Process(_)
            | ValueSource::One
            | ValueSource::Summary(..)
            | ValueSource::Callback(_)
            | ValueSource::External(..) => None,
        }
    }
}

/// Returns a new ID for a layout or a registration. They share one sequence, so a registration is
/// newer than a layout of its registry if it has the higher ID.
pub fn next_id() -> u64 {
    // ID 0 is reserved for the empty layout that precedes the first snapshot.
    static NEXT_ID: AtomicU64 = AtomicU64::new(1);
    // Relaxed: the registry's lock orders the IDs that are compared.
    NEXT_ID.fetch_add(1, Ordering::Relaxed)
}

/// The families and series of a registry at one moment.
#[derive(Debug, Default)]
pub struct Layout {
    /// An ID that is unique within the process. Encoders use it as the cache key for rendered names
    /// and labels.
    pub id: u64,
    /// The families, sorted by name.
    pub families: Vec<FamilyLayout>,
    /// The length of a snapshot's column of scalars. Some of its indices may have no series.
    pub scalars: usize,
    /// The length of a snapshot's histogram columns. Some of their indices may have no series.
    pub histograms: usize,
    /// The column indices that removed series have freed, as `[scalars, histograms]`.
    pub unused: [Vec<usize>; 2],
    /// The differences from the previous layout, or `None` if this layout was built from scratch.
    pub changes: Option<Changes>,
    /// Whether the engine's constant labels were omitted from any series, because adding them would
    /// have made that series a duplicate of another.
    pub has_collisions: bool,
    /// For each histogram, the index of its family in `families`. The first call to
    /// [`Layout::histogram_bounds`] builds this list.
    pub histogram_families: OnceLock<Vec<u32>>,
}

/// How a layout differs from the one before it.
///
/// A series that is in both layouts keeps its [`SeriesLayout::value_index`]. A new series can
/// reuse the index of a removed one. If a series was replaced by another with the same labels, it
/// is listed as both removed and added.
#[derive(Debug, Default)]
pub struct Changes {
    /// The ID of the earlier layout.
    pub since: u64,
    /// The new series, as positions in this layout, in ascending order.
    pub added: Vec<Position>,
    /// The removed series, as positions in the earlier layout, in ascending order.
    pub removed: Vec<Position>,
}

/// The series `families[family].series[series]` of a layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The index of the family.
    pub family: usize,
    /// The index of the series in its family.
    pub series: usize,
}

/// The series of one metric.
#[derive(Clone, Debug)]
pub struct FamilyLayout {
    /// The metric.
    pub definition: Arc<Definition>,
    /// The bounds that a histogram exports, in the recorded unit.
    pub bounds: Box<[u64]>,
    /// The metric's series. There is at least one.
    pub series: SeriesList,
}

impl FamilyLayout {
    /// Returns the index of the exported bucket that counts `value`, in the recorded unit.
    pub fn bucket_of(&self, value: u64) -> usize {
        match self.to_float(value) {
            Some(value) => self.definition.bounds().partition_point(|bound| *bound < value),
            None => self.bounds.partition_point(|bound| *bound < value),
        }
    }

    /// Returns whether `value`, in the recorded unit, is counted above the exported bucket at
    /// `index`.
    #[inline]
    pub fn is_above_bucket(&self, value: u64, index: usize) -> bool {
        match self.to_float(value) {
            Some(value) => self.definition.bounds().get(index).is_some_and(|bound| *bound < value),
            None => self.bounds.get(index).is_some_and(|bound| *bound < value),
        }
    }

    /// Converts a float histogram's `value` to the exported unit. Its bounds must be compared in
    /// that unit, because they can be negative or finer than the recorded unit.
    #[inline]
    fn to_float(&self, value: u64) -> Option<f64> {
        let Definition { kind, unit, .. } = &*self.definition;
        (*kind == Kind::FloatHistogram).then(|| value as f64 / unit.divisor() as f64)
    }

    /// Returns the series that has exactly `labels`.
    pub fn find(&self, labels: &Labels) -> Option<&SeriesLayout> {
        let found = self.series.binary_search_by(|series| series.labels.cmp(labels));
        Some(&self.series[found.ok()?])
    }
}

/// One series.
#[derive(Clone, Debug)]
pub struct SeriesLayout {
    /// The series' labels, including the constant labels of the engine.
    pub labels: Labels,
    /// The source of the series' value.
    pub source: ValueSource,
    /// The ID of the series' registration, which distinguishes it from earlier series with the same
    /// labels.
    pub registration_id: u64,
    /// [`SeriesLayout::created`] in nanoseconds. All engine clocks count 64-bit nanoseconds.
    pub created_ns: u64,
    /// The index of the series' value among the snapshot's scalars, or among its histograms.
    pub value_index: usize,
}

/// Identifies a series within the process. Labels are not enough for this, because a series that
/// expires and is recreated has the same labels, and engines add labels of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    registration_id: u64,
    /// The series' first slot, the number of its [`Part`], or else `usize::MAX`. An `Option` would add
    /// eight bytes to every series that a history stores.
    slot: usize,
}

impl Identity {
    /// An identity that matches no series of this process.
    pub const NONE: Identity = Identity { registration_id: 0, slot: usize::MAX };
}

impl SeriesLayout {
    /// Creates a series whose [`value_index`](SeriesLayout::value_index) is not assigned yet.
    pub fn new(
        labels: Labels,
        source: ValueSource,
        registration_id: u64,
        created: Duration,
    ) -> SeriesLayout {
        let mut created_ns = u64::try_from(created.as_nanos()).unwrap_or(u64::MAX);
        if let Some(predecessor) = source.predecessor() {
            created_ns = created_ns.min(predecessor.created_ns);
        }
        SeriesLayout { labels, source, registration_id, created_ns, value_index: 0 }
    }

    /// The time of the last snapshot that lacked the series, or of the engine's start. Formats that
    /// have start times must use [`SeriesLayout::start_time`] instead.
    #[inline]
    pub fn created(&self) -> Duration {
        Duration::from_nanos(self.created_ns)
    }

    /// Returns the series' [`Identity`]. A series with a [`Predecessor`] takes the predecessor's
    /// identity.
    pub fn identity(&self) -> Identity {
        match self.source.predecessor() {
            Some(predecessor) => predecessor.identity,
            None => Identity {
                registration_id: self.registration_id,
                slot: match self.source {
                    ValueSource::Summary(_, part) => part.number(),
                    _ => self.source.slot().unwrap_or(usize::MAX),
                },
            },
        }
    }

    /// Returns the identity that the series had before it was first missing. An external series
    /// has a new [`identity`](SeriesLayout::identity) each time that it returns.
    pub fn first_identity(&self) -> Identity {
        let identity = self.identity();
        let ValueSource::External(external) = &self.source else { return identity };
        Identity {
            registration_id: external.resumed_id.unwrap_or(self.registration_id),
            ..identity
        }
    }

    /// Returns this series as the [`Predecessor`] of a later registration. A layout has no values,
    /// so the caller has to add the [final value](Start::resumed), if there is one.
    pub fn to_predecessor(&self) -> Predecessor {
        let start = self.start().clone();
        Predecessor { identity: self.identity(), created_ns: self.created_ns, start }
    }

    /// Returns an ID for the source or collector that sets the series, or `None` if the series is
    /// not external. The ID is unique only within this layout.
    pub fn external_store_id(&self) -> Option<usize> {
        let ValueSource::External(external) = &self.source else { return None };
        Some(std::ptr::from_ref(crate::external::ValueStore::of(external)).addr())
    }

    /// Returns `true` if the series was read from another process.
    pub fn is_scraped(&self) -> bool {
        let ValueSource::External(external) = &self.source else { return false };
        crate::external::ValueStore::of(external).is_scraped()
    }

    /// Returns `true` if this is the [`SCRAPE_TIME`](crate::external::SCRAPE_TIME) gauge of a
    /// source or collector.
    pub fn is_scrape_time(&self) -> bool {
        self.has_role(Role::ScrapeTime)
    }

    /// Whether this is the `_sum` of a summary, or of a histogram that is exported as separate
    /// series. It accumulates but can fall, so only its `_count` shows a reset. It is a gauge,
    /// unless an export has derived it from a histogram, in which case it is a float counter.
    pub fn is_summary_sum(&self) -> bool {
        matches!(self.source.storage(), ValueSource::Summary(_, Part::Sum))
            || self.has_role(Role::SummarySum)
    }

    fn has_role(&self, role: Role) -> bool {
        matches!(self.source.storage(), ValueSource::External(external) if external.role == role)
    }
}

impl Layout {
    /// Creates an empty layout with a new ID.
    pub fn unique() -> Layout {
        Layout { id: next_id(), ..Layout::default() }
    }

    /// Returns the exported bounds of the histogram at `value_index`, in the recorded unit.
    pub fn histogram_bounds(&self, value_index: usize) -> &[u64] {
        let families = self.histogram_families.get_or_init(|| {
            // An unused histogram index keeps `u32::MAX`, which matches no family below.
            let mut families = vec![u32::MAX; self.histograms];
            for (index, family) in (0..).zip(&self.families) {
                if is_histogram(family.definition.kind) {
                    for series in &family.series {
                        families[series.value_index] = index;
                    }
                }
            }
            families
        });
        self.families.get(families[value_index] as usize).map_or(&[], |family| &family.bounds)
    }

    /// Returns the family of the metric `name`.
    pub fn family(&self, name: &str) -> Option<&FamilyLayout> {
        let found =
            self.families.binary_search_by(|family| family.definition.name.as_str().cmp(name));
        Some(&self.families[found.ok()?])
    }

    /// Returns the number of series.
    pub fn len(&self) -> usize {
        self.families.iter().map(|family| family.series.len()).sum()
    }

    /// Returns `true` if there are no series.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends a family.
    pub fn push_family(&mut self, definition: Arc<Definition>, series: SeriesList) {
        let bounds = recorded_bounds(&definition);
        self.families.push(FamilyLayout { definition, bounds, series });
    }

    /// Allocates a column index for a new series of `kind`. Reuses a freed index if there is one,
    /// and otherwise lengthens the column.
    pub fn take_index(&mut self, kind: Kind) -> usize {
        let is_histogram = is_histogram(kind);
        self.unused[usize::from(is_histogram)].pop().unwrap_or_else(|| {
            let len = if is_histogram { &mut self.histograms } else { &mut self.scalars };
            *len += 1;
            *len - 1
        })
    }

    /// Makes the index of a removed series of `kind` available again.
    pub fn free_index(&mut self, kind: Kind, index: usize) {
        self.unused[usize::from(is_histogram(kind))].push(index);
    }

    /// All series, with their definitions.
    pub fn series(&self) -> impl Iterator<Item = (&Definition, &SeriesLayout)> {
        self.families.iter().flat_map(|f| f.series.iter().map(move |s| (&*f.definition, s)))
    }
}
