//! Publishes metrics that are recorded elsewhere, such as in another library's registry, with their types and buckets.

mod histogram;
mod table;

use crate::limits::MAX_HELP_BYTES;
use crate::registry::definition::canonical_bound;
use crate::{Buckets, Definition, Error, Kind, Registry, Unit};
use std::collections::HashMap;
use table::{Table, Unread, Update};

/// A label set, in any order.
pub type LabelPairs = Vec<(String, String)>;

/// The current values of one metric.
#[derive(Clone, Debug)]
pub struct CollectedFamily {
    /// The name of its samples; for a histogram or summary, without their suffixes.
    pub name: String,
    /// Its description.
    pub help: String,
    /// All of one type.
    pub series: Vec<(LabelPairs, CollectedValue)>,
}

/// The current value of one series.
#[derive(Clone, Debug)]
pub enum CollectedValue {
    /// A total, which may have a fraction.
    Counter(f64),
    /// Any number.
    Gauge(f64),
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
        /// Quantiles with their values.
        quantiles: Vec<(f64, f64)>,
        /// The sum of all values.
        sum: f64,
        /// The number of values.
        count: u64,
    },
}

/// Marks the gauge that holds the quantiles of a summary. Gauges have no other use for buckets.
const SUMMARY: Buckets = Buckets::Fixed(&[]);

/// Whether `definition` is the gauge that holds the quantiles of a summary. The metrics whose names add `_sum` and `_count` to its
/// name hold the rest.
pub fn is_summary(definition: &Definition) -> bool {
    definition.kind == Kind::Summary
        || definition.kind == Kind::Gauge && definition.buckets == SUMMARY
}

/// A set of series whose values are replaced as a whole. They are removed when it is dropped.
#[derive(Debug)]
pub struct Collected {
    table: Table,
    /// The form of each counter, and of the other families that need more than the default form.
    forms: HashMap<String, Form>,
    /// The [version](Registry::fractions_version) as of which `forms` agree with the other scopes of the registry.
    fractions_version: u64,
    /// Whether a summary whose name ends in `sum` or `count` has that sample under its own name, as in
    /// `metrics-exporter-prometheus`.
    pub(crate) omits_repeated_suffixes: bool,
}

/// How a family is stored. It only ever moves down this list, because each change restarts its series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    /// As an engine counter of whole numbers, or as an engine histogram.
    Native,
    /// As a counter of billionths.
    Fractional,
    /// A counter as a gauge, and a histogram as a series for each of its samples.
    Plain,
}

impl Collected {
    /// Creates an empty set in `registry`, which it does not keep alive.
    pub fn new(registry: &Registry) -> Collected {
        Collected {
            table: Table::new(registry),
            forms: HashMap::new(),
            fractions_version: 0,
            omits_repeated_suffixes: false,
        }
    }

    /// Replaces all series by those of `families`, and returns an error for each series that was left out.
    ///
    /// If it is called from [`Registry::before_snapshots`], the values are in that snapshot. A [`Sweep`](crate::adapter::Sweep) must
    /// not call it.
    pub fn update(&mut self, families: &[CollectedFamily]) -> Vec<Error> {
        self.replace(families, Unread::Discard)
    }

    /// Like [`Collected::update`], but a series that is removed or reset stays until a snapshot has its last value.
    pub(crate) fn advance(&mut self, families: &[CollectedFamily]) -> Vec<Error> {
        self.replace(families, Unread::Show)
    }

    fn replace(&mut self, families: &[CollectedFamily], unread: Unread) -> Vec<Error> {
        let registry = self.table.registry();
        let version = registry.as_ref().map_or(0, Registry::fractions_version);
        let is_stale = std::mem::replace(&mut self.fractions_version, version) != version;
        let mut update = self.table.begin();
        let known = std::mem::take(&mut self.forms);
        for family in families {
            let least = known.get(&family.name).copied().unwrap_or(Form::Native);
            let form = match family.series.first() {
                Some((_, CollectedValue::Histogram { .. })) if least == Form::Native => {
                    if histogram::put(&mut update, family) {
                        continue;
                    }
                    Form::Plain
                }
                Some((_, CollectedValue::Counter(_))) if least == Form::Native => {
                    // Another scope may have the same metric.
                    let is_shared = |it: &Registry| it.has_fractional_counter(&family.name);
                    let has_fractions = (is_stale || !known.contains_key(&family.name))
                        && registry.as_ref().is_some_and(is_shared);
                    counter_form(family, if has_fractions { Form::Fractional } else { least })
                }
                _ => counter_form(family, least),
            };
            put_scalars(&mut update, family, form, self.omits_repeated_suffixes);
            let is_counter = matches!(family.series.first(), Some((_, CollectedValue::Counter(_))));
            if form != Form::Native || is_counter {
                self.forms.insert(family.name.clone(), form);
            }
        }
        update.finish(unread)
    }

    /// Removes all series because their values cannot be read. Counters and histograms in the next update resume them.
    pub(crate) fn interrupt(&mut self) {
        self.table.interrupt();
    }

    pub(crate) fn registry(&self) -> Option<Registry> {
        self.table.registry()
    }

    /// Publishes the states that `read` returns, in order, and unregisters all series. Does nothing if the registry is gone.
    pub(crate) fn end(&mut self, read: impl FnOnce() -> Vec<CollectedFamily>) {
        if let Some(registry) = self.table.registry() {
            read().into_iter().for_each(|state| _ = self.advance(&[state]));
            self.table.end(&registry);
        }
    }
}

impl CollectedFamily {
    fn definition(&self, suffix: &str, kind: Kind, unit: Unit) -> Definition {
        let fits = |end: &usize| self.help.is_char_boundary(*end);
        let end = (0..=self.help.len().min(MAX_HELP_BYTES)).rev().find(fits).unwrap_or(0);
        Definition::new(&format!("{}{suffix}", self.name), &self.help[..end], kind, unit)
    }

    /// The unit in which its fractions are stored.
    fn fractional_unit(&self) -> Unit {
        let stem = self.name.strip_suffix("_total").unwrap_or(&self.name);
        if stem.ends_with("_seconds") { Unit::Nanoseconds } else { Unit::Billionths }
    }
}

/// The first form from `least` on that holds all counters of `family`.
fn counter_form(family: &CollectedFamily, least: Form) -> Form {
    let values = family.series.iter().filter_map(|(_, value)| match value {
        CollectedValue::Counter(value) => Some(*value),
        _ => None,
    });
    let fits = |value: f64| (0.0..=u64::MAX as f64).contains(&value);
    if least == Form::Native && values.clone().all(|value| fits(value) && value.fract() == 0.0) {
        Form::Native
    } else if least != Form::Plain && values.clone().all(|value| fits(value * 1e9)) {
        Form::Fractional
    } else {
        Form::Plain
    }
}

fn put_scalars(update: &mut Update<'_>, family: &CollectedFamily, form: Form, omits: bool) {
    let plain = |suffix, kind| family.definition(suffix, kind, Unit::None);
    let counter = match form {
        Form::Native => plain("", Kind::Counter),
        Form::Fractional => family.definition("", Kind::Counter, family.fractional_unit()),
        Form::Plain => plain("", Kind::Gauge),
    };
    let (gauge, bucket) = (plain("", Kind::Gauge), plain("_bucket", Kind::Counter));
    let quantile = Definition { buckets: SUMMARY, ..gauge.clone() };
    let total = |suffix: &'static str, kind| match omits && family.name.ends_with(&suffix[1..]) {
        true => quantile.clone(),
        false => plain(suffix, kind),
    };
    let totals = (total("_sum", Kind::Gauge), total("_count", Kind::Counter));
    for (labels, value) in &family.series {
        let with = |name: &str, value| [&labels[..], &[(name.to_owned(), value)]].concat();
        let put_totals = |update: &mut Update<'_>, sum: f64, count: u64| {
            update.scalar(&totals.0, labels, sum);
            update.scalar(&totals.1, labels, count as f64);
        };
        match value {
            CollectedValue::Counter(value) => update.scalar(&counter, labels, *value),
            CollectedValue::Gauge(value) => update.scalar(&gauge, labels, *value),
            CollectedValue::Histogram { buckets, sum, count } => {
                update.split(&family.name, labels, |update| {
                    for &(bound, below) in buckets.iter().chain([&(f64::INFINITY, *count)]) {
                        update.scalar(&bucket, &with("le", canonical_bound(bound)), below as f64);
                    }
                    put_totals(update, *sum, *count);
                });
            }
            CollectedValue::Summary { quantiles, sum, count } => {
                for (q, value) in quantiles {
                    update.scalar(&quantile, &with("quantile", q.to_string()), *value);
                }
                put_totals(update, *sum, *count);
            }
        }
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
    fn updating_known_series_does_not_lock_the_registry() {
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

    #[test]
    fn a_whole_counter_can_add_a_series_after_another_scope_has_had_a_fraction() {
        let registry = Registry::new();
        let [mut whole, mut fractional] =
            ["a", "b"].map(|group| Collected::new(&registry.scope([("group", group)]).unwrap()));
        let mut family = counter("spent_total", 1.0);
        assert!(whole.update(std::slice::from_ref(&family)).is_empty());
        assert!(fractional.update(&[counter("spent_total", 0.5)]).is_empty());
        let labels = vec![("shop".to_owned(), "x".to_owned())];
        family.series.push((labels, CollectedValue::Counter(2.0)));
        assert!(whole.update(&[family]).is_empty());
    }
}
