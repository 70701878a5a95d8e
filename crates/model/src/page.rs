//! The values of series that were read from other programs.

use crate::HistogramSnapshot;
use once_cell::race::OnceBox;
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
pub const UNREAD: u64 = u64::MAX;

/// The position of a value in a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// An index in [`Values::scalars`](crate::page::Values::scalars).
    Scalar(usize),
    /// An index in [`Values::histograms`](crate::page::Values::histograms).
    Histogram(usize),
}

/// What an external series means beyond its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Nothing.
    Plain,
    /// The `_sum` of a summary, which is cumulative although it is a gauge.
    SummarySum,
    /// The gauge [`SCRAPE_TIME`].
    ScrapeTime,
}

/// Where the value of an external series is.
#[derive(Debug)]
pub struct Foreign {
    /// The page that holds the value.
    pub page: Arc<Page>,
    /// Takes the place of `page` if the series has ended while that page is still being set.
    pub last_page: OnceBox<Page>,
    /// The bits of the number, or the version of the histogram, that the latest snapshot has read; [`UNREAD`] before the first.
    pub read: AtomicU64,
    /// The position of the value in the page.
    pub place: Place,
    /// What the series means beyond its kind.
    pub role: Role,
    /// Whether this process has counted it from zero.
    pub starts_at_zero: bool,
    /// The last value of the interrupted series that this one resumes.
    pub baseline: Option<Baseline>,
}

impl Foreign {
    /// A series that no snapshot has read yet.
    pub fn new(page: Arc<Page>, place: Place, role: Role) -> Foreign {
        let (last_page, read) = (OnceBox::new(), AtomicU64::new(UNREAD));
        Foreign { page, last_page, read, place, role, starts_at_zero: false, baseline: None }
    }
}

/// Storage for the values of external series, which are replaced all at once.
pub struct Page {
    values: ArcSwap<Values>,
    is_scraped: bool,
}

/// The contents of a page. Neither list may be shorter than in the contents that it replaces.
#[derive(Clone, Debug, Default)]
pub struct Values {
    /// The values of counters and gauges, in the exported unit.
    pub scalars: Vec<f64>,
    /// The histograms, each with its version.
    pub histograms: Vec<Versioned>,
}

/// The last value of a counter or histogram before its series was interrupted, for example by a failed scrape.
///
/// The series that resumes it includes this value, so a reader that has already counted the value must subtract it.
#[derive(Clone, Debug)]
pub enum Baseline {
    /// The value of a counter or the sum of a summary, in the exported unit.
    Count(f64),
    /// The contents of a histogram.
    Histogram(Arc<HistogramSnapshot>),
}

/// A histogram with a version number that is unique across all states of all histograms.
#[derive(Clone, Debug)]
pub struct Versioned {
    /// The values.
    pub histogram: Arc<HistogramSnapshot>,
    /// Changes whenever the values do.
    pub version: u64,
}

impl Versioned {
    /// Gives `histogram` a new version.
    pub fn new(histogram: Arc<HistogramSnapshot>) -> Versioned {
        // The cutter counts turns from below, and never gets here.
        static VERSIONS: AtomicU64 = AtomicU64::new(1 << 63);
        // Relaxed: only unique.
        Versioned { histogram, version: VERSIONS.fetch_add(1, Ordering::Relaxed) }
    }
}

impl std::fmt::Debug for Page {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Page").finish_non_exhaustive()
    }
}

impl Page {
    /// An empty page. The series of one that `is_scraped` were read from another process.
    pub fn new(is_scraped: bool) -> Page {
        Page { values: ArcSwap::default(), is_scraped }
    }

    /// Whether the values were read from another process.
    pub fn is_scraped(&self) -> bool {
        self.is_scraped
    }

    /// The page that has the value of a series.
    pub fn of(foreign: &Foreign) -> &Page {
        foreign.last_page.get().unwrap_or(&foreign.page)
    }

    /// Returns the current values.
    pub fn values(&self) -> Arc<Values> {
        self.values.load_full()
    }

    /// Replaces all values.
    pub fn set(&self, values: Values) {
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
    pub fn was_read(&self) -> bool {
        self.read.load(Ordering::Relaxed) != UNREAD
    }

    /// If no snapshot has had the current value, keeps it regardless of later changes to the page, and returns `true`.
    pub fn freeze_if_unread(&self) -> bool {
        let values = self.page.values();
        let is_unread = self.read.load(Ordering::Relaxed) != self.state_in(&values);
        if is_unread {
            let last = || Box::new(Page { values: ArcSwap::new(values), is_scraped: false });
            self.last_page.get_or_init(last);
        }
        is_unread
    }

    /// Adds the value of `other` to that of this series. Both have ended, so nothing else sets their pages.
    pub fn add(&self, other: &Foreign) {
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
pub struct PageReader(HashMap<*const Page, Arc<Values>>);

impl PageReader {
    /// The values of the page that has the series.
    pub fn values(&mut self, foreign: &Foreign) -> &Values {
        let page = Page::of(foreign);
        let values = self.0.entry(std::ptr::from_ref(page)).or_insert_with(|| page.values());
        foreign.read.store(foreign.state_in(values), Ordering::Relaxed);
        values
    }
}
