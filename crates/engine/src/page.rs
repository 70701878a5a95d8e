//! The values of series that were read from other programs. The registry's side is in [`crate::registry::outside`].

use crate::HistogramSnapshot;
use crate::registry::outside::{Foreign, Place};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_kernel::sync::ArcSwap;

/// The gauge with the time of a source's last scrape, in seconds since the Unix epoch. The history reads it to give
/// that source's samples their timestamps.
pub const SCRAPE_TIME: &str = "scrape_timestamp_seconds";
/// The label of [`SCRAPE_TIME`] that names the source. Its other labels are those that the source adds to its series.
pub const SCRAPE_TIME_SOURCE: &str = "scrape_source";

/// The value of [`Foreign::read`] until a snapshot has read the series. It is not a version, and as a number it is an unusual NaN.
pub(crate) const UNREAD: u64 = u64::MAX;

/// Storage for the values of external series, which are replaced all at once.
pub(crate) struct Page {
    values: ArcSwap<Values>,
    is_scraped: bool,
}

/// The contents of a page. Neither list may be shorter than in the contents that it replaces.
#[derive(Clone, Debug, Default)]
pub(crate) struct Values {
    /// The values of counters and gauges, in the exported unit.
    pub(crate) scalars: Vec<f64>,
    /// The histograms, each with its version.
    pub(crate) histograms: Vec<Versioned>,
}

/// The last value of a counter or histogram before its series was interrupted, for example by a failed scrape.
///
/// The series that resumes it includes this value, so a reader that has already counted the value must subtract it.
#[derive(Clone, Debug)]
pub(crate) enum Baseline {
    /// The value of a counter or the sum of a summary, in the exported unit.
    Count(f64),
    /// The contents of a histogram.
    Histogram(Arc<HistogramSnapshot>),
}

/// A histogram with a version number that is unique across all states of all histograms.
#[derive(Clone, Debug)]
pub(crate) struct Versioned {
    /// The values.
    pub(crate) histogram: Arc<HistogramSnapshot>,
    pub(crate) version: u64,
}

impl Versioned {
    /// Gives `histogram` a new version.
    pub(crate) fn new(histogram: Arc<HistogramSnapshot>) -> Versioned {
        // The cutter counts turns from below, and never gets here.
        static VERSIONS: AtomicU64 = AtomicU64::new(1 << 63);
        // Relaxed: only unique.
        Versioned { histogram, version: VERSIONS.fetch_add(1, Ordering::Relaxed) }
    }
}

crate::debug! { Page {} }

impl Page {
    /// An empty page. The series of one that `is_scraped` were read from another process.
    pub(crate) fn new(is_scraped: bool) -> Page {
        Page { values: ArcSwap::default(), is_scraped }
    }

    pub(crate) fn is_scraped(&self) -> bool {
        self.is_scraped
    }

    /// The page that has the value of a series.
    pub(crate) fn of(foreign: &Foreign) -> &Page {
        foreign.last_page.get().unwrap_or(&foreign.page)
    }

    /// Returns the current values.
    pub(crate) fn values(&self) -> Arc<Values> {
        self.values.load_full()
    }

    /// Replaces all values.
    pub(crate) fn set(&self, values: Values) {
        self.values.store(Arc::new(values));
    }
}

// Relaxed: a stale `read` only keeps a series for one more snapshot, and is exact under the cutter's lock.
impl Foreign {
    /// A number that differs between two values of the series.
    fn state_in(&self, values: &Values) -> u64 {
        match self.place {
            Place::Scalar(at) => values.scalars[at].to_bits(),
            Place::Histogram(at) => values.histograms[at].version,
        }
    }

    /// Whether any snapshot has had the series.
    pub(crate) fn was_read(&self) -> bool {
        self.read.load(Ordering::Relaxed) != UNREAD
    }

    /// If no snapshot has had the current value, keeps it regardless of later changes to the page, and returns `true`.
    pub(crate) fn freeze_if_unread(&self) -> bool {
        let values = self.page.values();
        let is_unread = self.read.load(Ordering::Relaxed) != self.state_in(&values);
        if is_unread {
            let last = || Box::new(Page { values: ArcSwap::new(values), is_scraped: false });
            self.last_page.get_or_init(last);
        }
        is_unread
    }

    /// Adds the value of `other` to that of this series. Both have ended, so nothing else sets their pages.
    pub(crate) fn add(&self, other: &Foreign) {
        let (page, more) = (Page::of(self), Page::of(other).values());
        let mut values = Values::clone(&page.values());
        match (self.place, other.place) {
            (Place::Scalar(to), Place::Scalar(from)) => values.scalars[to] += more.scalars[from],
            (Place::Histogram(to), Place::Histogram(from)) => {
                let mut sum = HistogramSnapshot::clone(&values.histograms[to].histogram);
                // Cannot fail: the series of a family have the same precision and unit.
                let _ = sum.merge(&more.histograms[from].histogram);
                values.histograms[to] = Versioned::new(Arc::new(sum));
            }
            _ => {}
        }
        page.set(values);
    }
}

/// Reads each page once, so that a snapshot has all values of one reading.
#[derive(Debug, Default)]
pub(crate) struct PageReader(HashMap<*const Page, Arc<Values>>);

impl PageReader {
    /// The values of the page that has the series.
    pub(crate) fn values(&mut self, foreign: &Foreign) -> &Values {
        let page = Page::of(foreign);
        let values = self.0.entry(std::ptr::from_ref(page)).or_insert_with(|| page.values());
        foreign.read.store(foreign.state_in(values), Ordering::Relaxed);
        values
    }
}
