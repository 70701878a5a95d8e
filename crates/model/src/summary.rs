//! Summaries: the recent quantiles of a float histogram that has no bounds.
//!
//! A summary is registered and recorded like any float histogram. A layout has each of its series
//! as several [parts](Part), whose values a snapshot computes from the same cut as all others.

pub mod sketch;
mod window;

use crate::definition::DefinitionExt as _;
use crate::histogram::HistogramExt as _;
use crate::histogram::float::FloatTotals;
use crate::histogram::parts::bucket_range;
use crate::layout::Labels;
use crate::snapshot::bucket_delta::BucketDelta;
use crate::{Buckets, Definition, Error, HistogramSnapshot, Kind, Precision, Unit};
use sketch::Sketch;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::locks;
use tachometer_kernel::sync::forking::reset_in_children;
use tachometer_kernel::sync::reentrancy::Busy;
use tachometer_support::sync::{ForkLock, Mutex};
use window::Window;

/// The unit of a summary's HDR buckets.
pub const UNIT: Unit = Unit::Billionths;
/// The number of steps in which a window moves by its length.
const STEPS: u32 = 3;

/// The quantiles and the window of a summary.
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct SummarySettings {
    quantiles: Vec<f64>,
    window: Duration,
    /// See [`like_exporter`].
    is_like_exporter: bool,
}

impl Default for SummarySettings {
    fn default() -> Self {
        Self::new()
    }
}

impl SummarySettings {
    /// Returns the defaults: the quantiles 0, 0.5, 0.9, 0.95, 0.99, 0.999 and 1, over one minute.
    pub fn new() -> Self {
        let quantiles = vec![0.0, 0.5, 0.9, 0.95, 0.99, 0.999, 1.0];
        SummarySettings { quantiles, window: Duration::from_secs(60), is_like_exporter: false }
    }

    /// Sets the quantiles to export, each from 0 to 1.
    pub fn quantiles(self, quantiles: &[f64]) -> Self {
        SummarySettings { quantiles: quantiles.to_vec(), ..self }
    }

    /// Sets the length of the window, on the engine's clock. The window moves in steps of a third
    /// of its length, so a value stays in the window for at least that length, and for at most a
    /// third more, plus one engine interval.
    pub fn window(self, window: Duration) -> Self {
        SummarySettings { window, ..self }
    }

    /// Like `==`, but a quantile that is NaN equals itself.
    fn is_identical_to(&self, other: &Self) -> bool {
        let SummarySettings { quantiles, window, is_like_exporter } = self;
        (*window, *is_like_exporter) == (other.window, other.is_like_exporter)
            && quantiles.iter().map(|q| q.to_bits()).eq(other.quantiles.iter().map(|q| q.to_bits()))
    }

    fn has_valid_quantiles(&self) -> bool {
        let quantiles = &self.quantiles;
        let is_valid = |(index, q)| (0.0..=1.0).contains(q) && !quantiles[..index].contains(q);
        !quantiles.is_empty() && quantiles.iter().enumerate().all(is_valid)
    }
}

/// Makes a summary follow `metrics-exporter-prometheus`. The quantiles of an empty window are 0
/// instead of NaN, a quantile is the lower of the two values around it, and a name that ends in
/// `sum` or `count` does not get that suffix again.
pub fn like_exporter(settings: SummarySettings) -> SummarySettings {
    SummarySettings { is_like_exporter: true, ..settings }
}

/// Checks the settings of a summary.
pub fn check_summary(settings: &SummarySettings) -> Result<(), Error> {
    if !settings.has_valid_quantiles() {
        let reason = "the value must be a list of distinct numbers from 0 to 1".to_owned();
        return Err(Error::InvalidSetting { setting: "quantiles", reason });
    }
    if settings.window.is_zero() {
        let reason = "the value must not be zero; use several engine intervals".to_owned();
        return Err(Error::InvalidSetting { setting: "window", reason });
    }
    Ok(())
}

/// Returns the [`Buckets::Summary`] of `settings`. Equal settings are stored once, and never freed.
pub fn summary_buckets(settings: SummarySettings) -> Buckets {
    static ALL: ForkLock<Vec<&'static SummarySettings>> = ForkLock::new(Vec::new());
    let mut all = ALL.lock();
    let known = all.iter().copied().find(|known| known.is_identical_to(&settings));
    Buckets::Summary(known.unwrap_or_else(|| {
        let new = &*Box::leak(Box::new(settings));
        all.push(new);
        new
    }))
}

/// Returns the settings of a metric that is registered as `definition`, if it is a summary.
#[inline]
pub fn settings_of(definition: &Definition) -> Option<&'static SummarySettings> {
    if let Buckets::Summary(settings) = definition.buckets { Some(settings) } else { None }
}

/// One of the series that a snapshot has for a series of a summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The sum of all values.
    Sum,
    /// The number of all values.
    Count,
    /// The quantile at this index of the settings.
    Quantile(u32),
}

impl Part {
    /// Returns the parts of each series of a summary.
    pub fn all(settings: &SummarySettings) -> impl Iterator<Item = Part> + use<> {
        let quantiles = (0..settings.quantiles.len() as u32).map(Part::Quantile);
        quantiles.chain([Part::Sum, Part::Count])
    }

    /// Returns the definition of this part of the summary that is registered as `summary`.
    pub fn definition(self, summary: &Definition) -> Definition {
        let Definition { name, help, .. } = summary;
        let (suffix, kind) = match self {
            Part::Sum => ("sum", Kind::Gauge),
            Part::Count => ("count", Kind::Counter),
            Part::Quantile(_) => return Definition::new(name, help, Kind::Summary, Unit::None),
        };
        if name.ends_with(suffix) && settings_of(summary).is_some_and(|it| it.is_like_exporter) {
            return Definition::new(name, help, Kind::Summary, Unit::None);
        }
        Definition::new(&format!("{name}_{suffix}"), help, kind, Unit::None)
    }

    /// Returns the labels of this part of the series that has `labels`.
    pub fn labels(self, settings: &SummarySettings, labels: &Labels) -> Labels {
        let Part::Quantile(index) = self else { return labels.clone() };
        let mut labels = labels.to_vec();
        let position = labels.partition_point(|(name, _)| name.as_str() < "quantile");
        let quantile = settings.quantiles[index as usize].to_string();
        labels.insert(position, ("quantile".to_owned(), quantile));
        labels.into()
    }

    /// Returns a number that no other part of the series has.
    pub(crate) fn number(self) -> usize {
        match self {
            Part::Sum => 0,
            Part::Count => 1,
            Part::Quantile(index) => 2 + index as usize,
        }
    }
}

/// What a series of a summary has in addition to the slots of a float histogram.
#[derive(Debug)]
pub struct SummarySeries {
    /// The slot of the first [cell](crate::histogram::float).
    slot: usize,
    hdr_slot: usize,
    settings: &'static SummarySettings,
    precision: Precision,
    /// The values that the HDR buckets omit, from the first such value on.
    omitted: OnceLock<Arc<Sketch>>,
    /// Only the holder of the [`Cutter`] locks this.
    recent: Mutex<Recent>,
}

/// The recent values of a series, as of one cut.
#[derive(Debug, Default)]
struct Recent {
    /// The number of that cut.
    cut: u64,
    /// See [`locks::forks`].
    forks: u64,
    count: u64,
    /// The HDR buckets of all values so far.
    hdr: Option<HistogramSnapshot>,
    window: Window,
    /// `None` while the window is empty.
    quantiles: Option<Vec<f64>>,
}

impl SummarySeries {
    /// Creates the state of a series in these slots. Returns `None` unless `definition` is that of
    /// a summary.
    pub fn new(definition: &Definition, slot: usize, hdr_slot: u32) -> Option<Arc<SummarySeries>> {
        Some(Arc::new(SummarySeries {
            slot,
            hdr_slot: hdr_slot as usize,
            settings: settings_of(definition)?,
            precision: definition.precision,
            omitted: OnceLock::new(),
            recent: Mutex::default(),
        }))
    }

    /// Adds a finite value that the HDR buckets omit to the quantiles, `n` times. Call this before
    /// the update that counts the value, so that the snapshot which has the count finds the value.
    pub fn add_omitted(&self, value: f64, n: u64) {
        // A global allocator can record while the thread is inside the engine, and must not allocate.
        let sketch = self.omitted.get().or_else(|| Busy::begin().map(|_busy| self.sketch()));
        sketch.inspect(|sketch| sketch.record(value, n));
    }

    fn sketch(&self) -> &Arc<Sketch> {
        self.omitted.get_or_init(|| {
            let sketch = Arc::new(Sketch::new(self.precision));
            reset_in_children(&sketch);
            sketch
        })
    }

    /// Takes over the omitted values of `ended`, whose slots are added to those of this series.
    pub fn merge(&self, ended: &SummarySeries, _locked: &Cutter) {
        if let Some(sketch) = ended.omitted.get() {
            sketch.drain_into(&mut self.recent.lock().window);
        }
    }

    /// Returns the value of `part` in the last cut. `now` is on the engine's monotonic clock.
    pub fn read(&self, part: Part, cutter: &mut Cutter, now: Duration) -> f64 {
        let index = match part {
            Part::Sum => return self.totals(cutter).sum(UNIT),
            Part::Count => return self.totals(cutter).count() as f64,
            Part::Quantile(index) => index as usize,
        };
        let recent = &mut *self.recent.lock();
        if recent.cut != cutter.cuts() {
            self.advance(recent, cutter, now);
        }
        let if_empty = if self.settings.is_like_exporter { 0.0 } else { f64::NAN };
        recent.quantiles.as_ref().map_or(if_empty, |quantiles| quantiles[index])
    }

    fn totals<'a>(&self, cutter: &'a Cutter) -> FloatTotals<'a> {
        FloatTotals::in_cut(cutter, self.slot, self.hdr_slot, &[])
    }

    /// Moves the window to `now`, and adds the values since its last cut.
    fn advance(&self, recent: &mut Recent, cutter: &mut Cutter, now: Duration) {
        // A forked child counts from zero.
        if recent.cut != 0 && recent.forks != locks::forks() {
            *recent = Recent::default();
        }
        (recent.cut, recent.forks) = (cutter.cuts(), locks::forks());

        let SummarySettings { quantiles, window, is_like_exporter } = self.settings;
        let step = *window / STEPS;
        // The last value of a step must also stay for the whole window, or scrapes that are a window
        // apart would miss it.
        let lifetime = window.saturating_add(step);
        let count = self.totals(cutter).count();
        let has_new_values = std::mem::replace(&mut recent.count, count) != count;
        if has_new_values {
            self.add_hdr_values(recent, cutter);
            self.omitted.get().inspect(|sketch| sketch.drain_into(&mut recent.window));
        }
        if recent.window.advance(now, step, lifetime) {
            recent.quantiles = recent.window.quantiles(quantiles, *is_like_exporter);
        }
    }

    fn add_hdr_values(&self, recent: &mut Recent, cutter: &mut Cutter) {
        let Some(counts) = cutter.counts(self.hdr_slot) else { return };
        let current = HistogramSnapshot::new(self.precision, UNIT, counts.clone());
        let mut added = BucketDelta::default();
        match &recent.hdr {
            Some(earlier) => _ = added.set(&current, earlier),
            None => added = BucketDelta::whole(&current),
        }
        recent.hdr = Some(current);

        let exported = |value: u64| value as f64 / UNIT.divisor() as f64;
        let buckets = added.buckets.iter().map(|&(ordinal, count)| {
            let (low, high) = bucket_range(self.precision, ordinal as usize);
            (exported(low), exported(high), count)
        });
        let extremes = cutter.take_extremes(self.hdr_slot);
        recent.window.add(buckets, (exported(!extremes.not_min), exported(extremes.max)));
    }
}
