//! Series from outside, as `tachometer-source` reads them from other programs: their values are set and not recorded.
//!
//! A page holds the values of many series, and is exchanged in one piece: a snapshot has all of one exchange or nothing of
//! it. Which series there are is the registry's matter as ever; each is a place on a page, and keeps it for as long as it
//! lives.
//!
//! What the program registers itself comes first. A name or a series that it wants and that came from outside is evicted, and
//! its [`Placed`] says so ([`Placed::is_evicted`]).

use super::interner::Key;
use super::scraped::{counter_holds, is_scraped_counter};
use super::{
    Buckets, Definition, Family, Kind, Life, Registry, Series, Tables, Unit, checked_labels,
};
use crate::Error;
use crate::page::{Baseline, Page, UNREAD};
use crate::registry::layout::{Labels, ValueSource};
use once_cell::race::OnceBox;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_kernel::locks;

/// The position of a value in a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// An index in [`Values::scalars`](crate::external::Values::scalars).
    Scalar(usize),
    /// An index in [`Values::histograms`](crate::external::Values::histograms).
    Histogram(usize),
}

/// Where the value of a series from outside is.
#[derive(Debug)]
pub(crate) struct Foreign {
    pub(crate) page: Arc<Page>,
    /// Takes the place of `page` if the series has ended while that page is still being set.
    pub(crate) last_page: OnceBox<Page>,
    /// The bits of the number, or the version of the histogram, that the latest snapshot has read; [`UNREAD`] before the first.
    pub(crate) read: AtomicU64,
    pub(crate) place: Place,
    /// Whether this process has counted it from zero.
    pub(crate) starts_at_zero: bool,
    /// The last value of the interrupted series that this one resumes.
    pub(crate) baseline: Option<Baseline>,
}

/// An external series to be added to a registry.
#[derive(Debug)]
pub struct Newcomer {
    /// Its metric.
    pub definition: Definition,
    /// Its labels, without those of the scope, in any order.
    pub labels: Vec<(String, String)>,
    /// Where its value is.
    pub place: Place,
    /// Its last value, if it was interrupted. This is ignored if the value has fallen since.
    pub baseline: Option<Baseline>,
}

/// A handle to an external series that has been added to a registry.
#[derive(Debug)]
pub struct Placed {
    name: String,
    labels: Labels,
    life: Arc<Life>,
}

impl Placed {
    /// Returns `true` if the registry has removed the series, because the application registered
    /// the same series or metric name.
    pub fn is_evicted(&self) -> bool {
        Arc::strong_count(&self.life) == 1
    }

    /// Where the value of the series is.
    pub(crate) fn foreign(&self) -> Arc<Foreign> {
        match self.life.source(0) {
            ValueSource::Outside(foreign) => foreign,
            _ => unreachable!("only external series are placed"),
        }
    }
}

impl Registry {
    /// Removes the series of `gone` and adds those of `come`, between two snapshots. See [`exchange`](crate::external::exchange).
    ///
    /// `set_values` is called between the same two snapshots, and the `counters` are then fitted to their values. `is_new`
    /// tells by its index whether a newcomer has counted all of its values in this process since it was last absent or reset.
    pub(crate) fn replace_foreign(
        &self,
        page: &Arc<Page>,
        is_new: impl Fn(usize) -> bool,
        (gone, come): (Vec<Placed>, Vec<Newcomer>),
        set_values: impl FnOnce(),
        counters: &[String],
    ) -> Vec<Result<Placed, Error>> {
        let checked: Vec<_> = come
            .into_iter()
            .map(|newcomer| {
                newcomer.definition.check()?;
                let all = [&self.scope[..], &newcomer.labels[..]].concat();
                let labels = checked_labels(all, newcomer.definition.kind)?;
                Ok((newcomer.definition, labels, newcomer.place, newcomer.baseline))
            })
            .collect();
        // No layout is built meanwhile, so the registry can be unlocked between series.
        let _cutter = locks::cutter();
        set_values();
        gone.into_iter().for_each(|placed| self.inner.lock().leave(&placed));
        let placed = checked
            .into_iter()
            .enumerate()
            .map(|(at, checked): (_, Result<_, Error>)| {
                let (definition, labels, place, baseline) = checked?;
                let baseline = baseline.filter(|baseline| page.values().continues(place, baseline));
                let starts_at_zero = is_new(at)
                    && baseline.is_none()
                    && matches!(definition.kind, Kind::Counter | Kind::Histogram);
                let foreign = Foreign {
                    page: page.clone(),
                    last_page: OnceBox::new(),
                    read: AtomicU64::new(UNREAD),
                    place,
                    starts_at_zero,
                    baseline,
                };
                let has_fractions = definition.counts_fractions();
                let placed = self.inner.lock().enter(definition, labels, foreign)?;
                self.inner.fractions_version.fetch_add(has_fractions.into(), Ordering::Relaxed);
                Ok(placed)
            })
            .collect();
        for name in counters {
            let has_changed = self.inner.lock().fit_counter(name);
            self.inner.fractions_version.fetch_add(has_changed.into(), Ordering::Relaxed);
        }
        placed
    }

    /// [Ends](super::end) series whose page has their final values, and is not set again.
    pub(crate) fn end_foreign(&self, all: &[Placed]) {
        self.inner.unregister(|tables, _| all.iter().for_each(|one| tables.push_ended(&one.life)));
    }

    /// Returns a number that changes whenever [`Registry::has_fractional_counter`] may have become `true` for a name. Takes no lock.
    pub(crate) fn fractions_version(&self) -> u64 {
        // Relaxed: a caller that misses a change gets a conflict for a new series, and tries again with its next update.
        self.inner.fractions_version.load(Ordering::Relaxed)
    }

    /// Returns `true` if `name` is a counter from outside that is stored in billionths.
    pub(crate) fn has_fractional_counter(&self, name: &str) -> bool {
        let _setup = locks::setup();
        let tables = self.inner.lock();
        tables.families.get(name).is_some_and(|it| it.outside && it.definition.counts_fractions())
    }
}

/// Notes that a history stores this registry's series, so that sources publish the time of each scrape.
pub fn request_scrape_times(registry: &Registry) {
    registry.inner.lock().has_history = true;
}

/// Returns `true` if [`request_scrape_times`] was called.
pub fn needs_scrape_times(registry: &Registry) -> bool {
    registry.inner.lock().has_history
}

impl Definition {
    fn counts_fractions(&self) -> bool {
        self.kind == Kind::Counter && self.unit.divisor() > 1
    }

    /// A number of a page as a snapshot has it. Counters have whole numbers of their recorded unit.
    pub(crate) fn bits_of(&self, exported: f64) -> u64 {
        match (self.kind, self.unit.divisor()) {
            (Kind::Counter, 1) => exported as u64,
            (Kind::Counter, divisor) => (exported * divisor as f64).round() as u64,
            _ => exported.to_bits(),
        }
    }
}

impl Tables {
    fn enter(
        &mut self,
        definition: Definition,
        labels: Labels,
        foreign: Foreign,
    ) -> Result<Placed, Error> {
        let conflict = |existing: String| {
            Err(Error::Conflict { existing, refused: format!("{definition}, from a source") })
        };
        let labels = self.labels.intern(labels);
        self.had_outside = true;
        match self.families.get_mut(&definition.name) {
            Some(family) => {
                let is_taken = family.live(&labels).is_some();
                let Family { definition: known, series, outside, .. } = family;
                let kinds = (known.kind, definition.kind);
                let is_scraped = is_scraped_counter(known);
                let is_from_source = Page::of(&foreign).is_scraped();
                let fits = |series: &Series| match series.source() {
                    ValueSource::Outside(other) => {
                        other.number().is_some_and(|value| counter_holds(definition.unit, value))
                    }
                    _ => false,
                };
                // The same metric in another scope may have had only whole numbers so far.
                let adds_fractions = !is_from_source
                    && (known.kind, known.unit) == (Kind::Counter, Unit::None)
                    && definition.counts_fractions();
                if *outside
                    && !is_scraped
                    && (kinds == (Kind::Counter, Kind::Gauge)
                        || adds_fractions && series.values().all(fits))
                {
                    *known = Arc::new(definition.clone());
                    self.edits.stop();
                }
                let alike = match kinds {
                    (_, Kind::Counter | Kind::Gauge) if is_scraped && is_from_source => true,
                    (Kind::Counter, Kind::Counter) if is_from_source => {
                        foreign.number().is_some_and(|value| counter_holds(known.unit, value))
                    }
                    (Kind::Gauge, Kind::Counter) => *outside,
                    _ => {
                        known.kind == definition.kind
                            && known.unit == definition.unit
                            && (known.kind != Kind::Histogram
                                || known.precision == definition.precision)
                    }
                };
                if !alike {
                    return conflict(known.to_string());
                }
                if is_taken {
                    return conflict(format!("{known} with the same labels"));
                }
                if *outside
                    && is_from_source
                    && known.kind == Kind::Histogram
                    && let Some(buckets) =
                        Buckets::extended(known.buckets, definition.buckets, known.unit)
                {
                    *known = Arc::new(Definition { buckets, ..(**known).clone() });
                    self.edits.stop();
                }
            }
            None => {
                self.family(&definition)?.outside = true;
            }
        }
        let registered = self.families[&definition.name].definition.clone();
        let source = ValueSource::Outside(Arc::new(foreign));
        let life = Life::without_slot(registered, source, None, labels.clone());
        self.insert(&life);
        Ok(Placed { name: definition.name, labels, life })
    }

    fn leave(&mut self, placed: &Placed) {
        self.remove(&placed.life, &placed.labels);
        self.give_up(&placed.name);
    }

    /// Makes room for a definition of the program's own: drops what came from outside and has its name, or one of the names of
    /// its series, and differs from it.
    pub(crate) fn make_room(&mut self, definition: &Definition) {
        // A family of the program's own has all its names already.
        if !self.had_outside || self.families.get(&definition.name).is_some_and(|it| !it.outside) {
            return;
        }
        let claimed = definition.claims().filter_map(|claim| self.claims.get(&claim).cloned());
        let names: Vec<String> = claimed.chain([definition.name.clone()]).collect();
        for name in names {
            let other = |family: &Family| family.outside && *family.definition != *definition;
            if self.families.get(&name).is_some_and(other) {
                if let Some(family) = self.families.get_mut(&name) {
                    (family.series, family.waiting) = Default::default();
                }
                self.edits.stop();
                self.give_up(&name);
            }
        }
    }

    /// Drops the series of these interned labels, if it came from outside.
    pub(crate) fn evict(&mut self, name: &str, labels: &Labels) {
        // The series that takes its place may be from outside too.
        while self.had_outside
            && let Some(series) =
                self.families.get(name).and_then(|it| it.series.get(&Key::of(labels)))
            && (series.is_foreign() || series.life.borrowed().is_some())
        {
            self.remove(&series.life.clone(), labels);
        }
    }
}
