//! Layout of a snapshot: families and series in the order of their names, each with its index among the values.
//!
//! A layout is made when the registry has changed since the last one and shared by all snapshots until it changes again.

mod build;
mod constants;
mod edits;
mod update;

pub(crate) use constants::with_constants;
pub(super) use edits::{Edit, EditLog};
pub use update::{Changes, Kept, Position};

use super::outside::Foreign;
use super::{Definition, Kind};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer_kernel::Statistic;

/// Labels of a series, in the order of their names.
pub type Labels = Arc<[(String, String)]>;

/// Where a series' value comes from.
#[derive(Clone)]
pub(crate) enum ValueSource {
    /// A counter or a gauge, as the cut has it.
    Cells(usize),
    /// A statistic of the process, read after the cut.
    Process(Statistic),
    /// A histogram.
    Head(usize),
    /// In a layout only: the first of a histogram's [pair of slots](super::durations), both of which are shown.
    Pair(usize),
    /// One state of a set: 1 if the gauge in the slot has its index.
    State(usize, u32),
    /// Always 1.
    One,
    /// A function of the host's, called after the cut. The outer pointer is thin, which keeps this type at two words.
    Callback(Arc<Arc<dyn Fn() -> f64 + Send + Sync>>),
    /// A place on a page that was read elsewhere.
    Outside(Arc<Foreign>),
}

impl fmt::Debug for ValueSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ValueSource::Cells(slot) => write!(f, "Cells({slot})"),
            ValueSource::Head(slot) => write!(f, "Head({slot})"),
            ValueSource::Pair(slot) => write!(f, "Pair({slot})"),
            ValueSource::State(slot, index) => write!(f, "State({slot}, {index})"),
            ValueSource::One => write!(f, "One"),
            ValueSource::Process(statistic) => write!(f, "Process({statistic:?})"),
            ValueSource::Callback(_) => write!(f, "Callback"),
            ValueSource::Outside(foreign) => write!(f, "Outside({:?})", foreign.place),
        }
    }
}

impl ValueSource {
    pub(crate) fn of(kind: Kind, slot: usize) -> ValueSource {
        match kind {
            Kind::Counter | Kind::UpDownCounter | Kind::Gauge => ValueSource::Cells(slot),
            Kind::Histogram => ValueSource::Head(slot),
            Kind::Info => ValueSource::One,
            Kind::StateSet => ValueSource::State(slot, 0),
        }
    }

    /// As [`ValueSource::of`], for the series at `index` of those that were registered together from `slot` on.
    pub(crate) fn nth(kind: Kind, slot: usize, index: usize) -> ValueSource {
        match kind {
            // One cell has the state of all of them.
            Kind::StateSet => ValueSource::State(slot, index as u32),
            kind => ValueSource::of(kind, slot + index),
        }
    }

    /// Whether both show the same cell.
    pub(crate) fn is_same(&self, other: &ValueSource) -> bool {
        match (self, other) {
            (ValueSource::Cells(a), ValueSource::Cells(b))
            | (ValueSource::Head(a), ValueSource::Head(b)) => a == b,
            (ValueSource::State(a, i), ValueSource::State(b, j)) => (a, i) == (b, j),
            _ => false,
        }
    }

    pub(crate) fn slot(&self) -> Option<usize> {
        match self {
            ValueSource::Cells(slot)
            | ValueSource::Head(slot)
            | ValueSource::Pair(slot)
            | ValueSource::State(slot, _) => Some(*slot),
            ValueSource::Process(_)
            | ValueSource::One
            | ValueSource::Callback(_)
            | ValueSource::Outside(..) => None,
        }
    }
}

/// The families and series of a registry at one moment.
#[derive(Debug, Default)]
pub struct Layout {
    /// Different for every layout of the process: what an encoder keys its rendered prefixes by.
    pub id: u64,
    pub families: Vec<FamilyLayout>,
    pub scalars: usize,
    pub histograms: usize,
    /// By scalar: its slot, or [`NO_CELL`]. Most series are nothing else, and a snapshot reads them all at once.
    pub(crate) cells: Vec<u32>,
    /// By slot: the scalar that shows it, or [`NO_CELL`]. With this a snapshot updates only the values that have changed.
    pub(crate) places: Vec<u32>,
    /// How it differs from the layout before it. `None` if it was built from scratch.
    pub changes: Option<Changes>,
    /// Whether a series lacks the constant labels, because it would otherwise have the labels of another.
    pub(crate) has_collisions: bool,
    /// The other series.
    pub(crate) others: Vec<Other>,
}

/// A series that a cut looks at by itself.
#[derive(Debug)]
pub(crate) struct Other {
    /// The place of its family, and its own in that.
    pub(crate) family: u32,
    pub(crate) at: u32,
    /// The slot of a histogram's head, or [`NO_CELL`]: whether that changed is known without a look at the series.
    pub(crate) head: u32,
}

/// The index of the cell of a scalar that has none, and of the scalar of a cell that none shows.
pub(crate) const NO_CELL: u32 = u32::MAX;

#[derive(Clone, Debug)]
pub struct FamilyLayout {
    pub definition: Arc<Definition>,
    /// The bounds that a histogram exports, in the recorded unit.
    pub bounds: Box<[u64]>,
    pub series: Vec<SeriesLayout>,
}

#[derive(Clone, Debug)]
pub struct SeriesLayout {
    pub labels: Labels,
    pub(crate) source: ValueSource,
    /// The ID of its registration, which tells it from another series that had the same labels before.
    pub(crate) life: u64,
    /// When the series began, at the latest: the time of the last snapshot that did not have it, or of the engine's start.
    pub created: Duration,
    /// Index among the snapshot's scalars, or among its histograms.
    pub value: usize,
}

/// What tells a series from every other of its process: one that expired and came back has the same labels, and engines
/// add labels of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    life: u64,
    slot: Option<usize>,
}

impl Identity {
    /// No series of this process has it.
    pub const NOBODY: Identity = Identity { life: 0, slot: None };
}

impl SeriesLayout {
    /// See [`Identity`].
    pub fn identity(&self) -> Identity {
        Identity { life: self.life, slot: self.source.slot() }
    }

    /// For a scraped series, a number that it shares with exactly the other series of its source in this layout.
    pub fn scraped_page(&self) -> Option<usize> {
        let ValueSource::Outside(foreign) = &self.source else { return None };
        let page = crate::page::Page::of(foreign);
        page.is_scraped().then(|| std::ptr::from_ref(page).addr())
    }

    /// Whether this is the [`SCRAPE_TIME`](crate::page::SCRAPE_TIME) of its page.
    pub fn is_scrape_time(&self) -> bool {
        let first = super::outside::Place::Scalar(0);
        self.scraped_page().is_some()
            && matches!(&self.source, ValueSource::Outside(foreign) if foreign.place == first)
    }

    /// Whether the series was zero when it was registered. A scraped series may have been counting long before.
    pub fn starts_at_zero(&self) -> bool {
        match &self.source {
            ValueSource::Outside(foreign) => foreign.starts_at_zero,
            _ => true,
        }
    }
}

impl Layout {
    /// An empty layout with an identity of its own.
    pub(crate) fn unique() -> Layout {
        // Zero is the empty layout of a snapshot before the first.
        static IDS: AtomicU64 = AtomicU64::new(1);
        // Relaxed: only unique.
        Layout { id: IDS.fetch_add(1, Ordering::Relaxed), ..Layout::default() }
    }

    /// All series, with their definitions.
    pub fn series(&self) -> impl Iterator<Item = (&Definition, &SeriesLayout)> {
        self.families.iter().flat_map(|f| f.series.iter().map(move |s| (&*f.definition, s)))
    }
}
