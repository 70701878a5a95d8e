//! How scraped counters are stored. They are floats in Prometheus, but a counter here is an integer.
//!
//! A family uses the first of these forms that holds all its values: whole numbers, billionths (nanoseconds, for seconds), or the
//! floats of a gauge that scrapes still describe as a counter. It never returns to an earlier form while it has series.

use super::outside::{Foreign, Place};
use super::{Buckets, Definition, Kind, Tables, Unit};
use crate::page::Page;
use crate::registry::layout::ValueSource;
use std::sync::Arc;

/// Marks the definition of a scraped counter. Counters and gauges have no other use for buckets.
pub const SCRAPED_COUNTER: Buckets = Buckets::Fixed(&[0.0]);

/// Whether `definition` is a scraped counter, in any form.
pub fn is_scraped_counter(definition: &Definition) -> bool {
    definition.kind != Kind::Histogram && definition.buckets == SCRAPED_COUNTER
}

/// The type that a scrape reports for `definition`.
pub fn reported_kind(definition: &Definition) -> Kind {
    if is_scraped_counter(definition) { Kind::Counter } else { definition.kind }
}

/// Whether a counter in `unit` can store `value`, which is in the exported unit.
pub fn counter_holds(unit: Unit, value: f64) -> bool {
    let recorded = value * unit.divisor() as f64;
    let is_precise = match unit {
        Unit::Nanoseconds => true,
        Unit::Billionths => (recorded.round() - recorded).abs() <= recorded * 1e-9,
        _ => value.fract() == 0.0,
    };
    is_precise && (0.0..2f64.powi(64)).contains(&recorded)
}

impl Foreign {
    /// The current value, unless it is a histogram.
    pub(super) fn number(&self) -> Option<f64> {
        match self.place {
            Place::Scalar(at) => Page::of(self).values().scalars.get(at).copied(),
            Place::Histogram(_) => None,
        }
    }
}

impl Tables {
    /// Changes the form of the counter `name` so that it holds all its scraped values. Returns `true` if it had to.
    ///
    /// The application's own metrics keep their definition, so scraped series that do not fit one are evicted.
    pub(super) fn fit_counter(&mut self, name: &str) -> bool {
        let Some(family) = self.families.get_mut(name) else { return false };
        let known = family.definition.clone();
        if known.kind != Kind::Counter {
            return false;
        }
        let is_widened = is_scraped_counter(&known);
        let scraped = family.series.values().filter_map(|series| match series.source() {
            ValueSource::Outside(foreign) if is_widened || Page::of(&foreign).is_scraped() => {
                Some((series, foreign.number()?))
            }
            _ => None,
        });
        let scraped: Vec<_> = scraped.collect();
        let all_fit = |unit| scraped.iter().all(|(_, value)| counter_holds(unit, *value));
        if all_fit(known.unit) {
            return false;
        }
        if !is_widened {
            let misfits = scraped.iter().filter(|(_, value)| !counter_holds(known.unit, *value));
            let labels: Vec<_> = misfits.map(|(series, _)| series.labels().clone()).collect();
            labels.iter().for_each(|labels| self.evict(name, labels));
            return false;
        }
        let (kind, unit) = match known.unit {
            Unit::Nanoseconds => (Kind::Gauge, Unit::Seconds),
            _ if all_fit(Unit::Billionths) => (Kind::Counter, Unit::Billionths),
            _ => (Kind::Gauge, Unit::None),
        };
        family.definition = Arc::new(Definition { kind, unit, ..(*known).clone() });
        self.edits.stop();
        true
    }
}
