//! Publishes metrics that are recorded elsewhere in this process, such as in another library's
//! registry, with their types and buckets.

use super::{Cause, ExternalValue, LabelPairs, Origin, Refusal, SeriesKey, Table, Update};
use crate::limits::{MAX_BUCKETS, MAX_HELP_BYTES};
use crate::{Definition, Error, HistogramSnapshot, Kind, Registry, Unit};
use std::sync::Arc;
use tachometer_model::definition::{DefinitionExt as _, check_float_bounds, explicit_definition};
use tachometer_model::snapshot::histogram::HistogramExt as _;
use tachometer_support::input::text::truncate;

/// The current values of one metric.
#[derive(Clone, Debug)]
pub struct CollectedFamily {
    /// The metric name, without suffixes such as `_sum` or `_bucket`.
    pub name: String,
    /// The help text.
    pub help: String,
    /// The labels and value of each series. All values must have the same type.
    pub series: Vec<(LabelPairs, CollectedValue)>,
}

/// The current value of one series.
#[derive(Clone, Debug)]
pub enum CollectedValue {
    /// A total, which may have a fraction.
    Counter(f64),
    /// Any number.
    Gauge(f64),
    /// The value of [`SCRAPE_TIME`](super::SCRAPE_TIME): when the other series were read, in seconds
    /// since the Unix epoch.
    ScrapeTime(f64),
    /// Counts at explicit bounds.
    Histogram {
        /// Ascending upper bounds with cumulative counts, without `+Inf`.
        buckets: Vec<(f64, u64)>,
        /// The sum of all values.
        sum: f64,
        /// The number of values.
        count: u64,
    },
    /// Quantiles that were computed elsewhere.
    Summary {
        /// Pairs of a quantile, from 0 to 1, and its value.
        quantiles: Vec<(f64, f64)>,
        /// The sum of all values.
        sum: f64,
        /// The number of values.
        count: u64,
    },
}

/// A [`Table`] that is filled from whole metric families. Its series are removed when it is
/// dropped.
#[derive(Debug)]
pub struct Collected {
    pub(crate) table: Table,
}

impl Collected {
    /// Creates an empty set of series in `registry`. The set does not keep the registry alive.
    #[inline]
    pub fn new(registry: &Registry) -> Collected {
        Collected { table: Table::new(registry, Origin::Collected) }
    }

    /// Replaces all series by those of `families`, and returns the series that the registry
    /// refused. A series that is removed or reset stays until a snapshot has its last value.
    ///
    /// If this is called from a [`Registry::before_snapshots`] callback, the values appear in the
    /// snapshot that is being taken. A [`Sweep`](crate::adapter::Sweep) must not call this method.
    #[inline]
    pub fn update(&mut self, families: &[CollectedFamily]) -> Vec<Refusal> {
        self.table.update(|update| {
            for family in families {
                family.write_to(update);
            }
        })
    }

    /// Cuts each of `families` down to `limit` series, and returns a refusal for each that had more.
    /// The series that are already published stay, whatever their order.
    #[inline]
    pub(super) fn truncate(&self, families: &mut [CollectedFamily], limit: usize) -> Vec<Refusal> {
        let mut refusals = Vec::new();
        for CollectedFamily { name, series, .. } in families {
            if series.len() > limit {
                let what = format!("series of the collected metric {name:?} ({})", series.len());
                let advice = "remove the label with the most values, or raise `family_limit`";
                let error = Error::TooMany { what, limit, advice };
                refusals.push(Refusal { name: name.clone(), cause: Cause::Invalid, error });
                let (known, new): (Vec<_>, Vec<_>) = (series.drain(..))
                    .partition(|(labels, _)| self.table.contains(SeriesKey::new(name, labels)));
                series.extend(known.into_iter().chain(new).take(limit));
            }
        }
        refusals
    }
}

impl CollectedFamily {
    /// Sets all series of this metric in `update`.
    #[inline]
    fn write_to(&self, update: &mut Update<'_>) {
        let histogram_definition =
            if update.is_split(&self.name) { None } else { self.histogram_definition() };
        for (labels, value) in &self.series {
            let key = SeriesKey::new(&self.name, labels);
            let mut set = |suffix, quantile: Option<f64>, kind, value| {
                update.set(SeriesKey { suffix, bound: quantile, ..key }, kind, value, || {
                    let quantile = quantile.map(|q| ("quantile".to_owned(), q.to_string()));
                    let labels = labels.iter().cloned().chain(quantile).collect();
                    (self.definition(suffix, kind), labels)
                });
            };
            match *value {
                CollectedValue::Counter(value) => {
                    set("", None, Kind::FloatCounter, ExternalValue::Number(value));
                }
                CollectedValue::Gauge(value) => {
                    set("", None, Kind::Gauge, ExternalValue::Number(value));
                }
                CollectedValue::ScrapeTime(time) => {
                    set("", None, Kind::Gauge, ExternalValue::ScrapeTime(time));
                }
                CollectedValue::Summary { ref quantiles, sum, count } => {
                    for &(q, value) in quantiles {
                        set("", Some(q), Kind::Summary, ExternalValue::Number(value));
                    }
                    let count = count as f64;
                    set("_sum", None, Kind::Gauge, ExternalValue::SummarySum { sum, count });
                    set("_count", None, Kind::Counter, ExternalValue::Number(count));
                }
                CollectedValue::Histogram { ref buckets, sum, count } => {
                    let Some(definition) = &histogram_definition else {
                        // Without a common definition, publish `_bucket`, `_sum` and `_count`
                        // series. They ignore the kind that `describe` returns.
                        let describe = || (self.definition("", Kind::Gauge), labels.clone());
                        let buckets = buckets.iter().copied();
                        update.set_split_histogram(key, buckets, sum, count, &describe);
                        continue;
                    };
                    let counts = buckets.iter().map(|bucket| bucket.1).collect();
                    let value = HistogramSnapshot::from_explicit(definition, counts, count, sum);
                    let value = Arc::new(value);
                    let value = ExternalValue::Histogram(&value);
                    update
                        .set(key, definition.kind, value, || (definition.clone(), labels.clone()));
                }
            }
        }
    }

    /// Returns the definition of a float histogram that can hold all series of this metric. Returns
    /// `None` unless all series are histograms with the same valid bounds, and with cumulative
    /// counts that never decrease.
    #[inline]
    fn histogram_definition(&self) -> Option<Definition> {
        let (_, CollectedValue::Histogram { buckets, .. }) = self.series.first()? else {
            return None;
        };
        let bounds: Vec<f64> = buckets.iter().map(|bucket| bucket.0).collect();
        check_float_bounds(&bounds, &self.name, MAX_BUCKETS).ok()?;
        let is_compatible = |(_, value): &(_, CollectedValue)| match value {
            CollectedValue::Histogram { buckets, count, .. } => {
                buckets.iter().map(|bucket| &bucket.0).eq(&bounds)
                    && buckets.iter().map(|bucket| bucket.1).chain([*count]).is_sorted()
            }
            _ => false,
        };
        let are_all_compatible = self.series.iter().all(is_compatible);
        are_all_compatible.then(|| explicit_definition(&self.name, self.help(), &bounds))
    }

    #[inline]
    fn definition(&self, suffix: &str, kind: Kind) -> Definition {
        Definition::new(&format!("{}{suffix}", self.name), self.help(), kind, Unit::None)
    }

    /// The help text, truncated to the limit.
    #[inline]
    fn help(&self) -> &str {
        truncate(&self.help, MAX_HELP_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use test_support::loopback::wait_until;

    fn counter(name: &str, value: f64) -> CollectedFamily {
        let series = vec![(Vec::new(), CollectedValue::Counter(value))];
        CollectedFamily { name: name.to_owned(), help: "Help.".to_owned(), series }
    }

    #[test]
    fn updating_existing_series_does_not_lock_the_registry() {
        let registry = Registry::new();
        let mut collected = Collected::new(&registry);
        let mut update = |n: f64| {
            let (buckets, count) = (vec![(1.0, n as u64)], n as u64);
            let series = vec![(Vec::new(), CollectedValue::Histogram { buckets, sum: n, count })];
            let histogram = CollectedFamily { series, ..counter("size", 0.0) };
            collected.update(&[counter("whole", n), counter("part", n + 0.5), histogram])
        };
        assert!(update(1.0).is_empty() && update(2.0).is_empty());
        std::thread::scope(|scope| {
            let _locked = registry.inner.lock();
            let updater = scope.spawn(|| assert!(update(3.0).is_empty()));
            wait_until("the update has finished", || updater.is_finished());
        });
    }
}
