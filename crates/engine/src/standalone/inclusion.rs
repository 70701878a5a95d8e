//! Includes a standalone metric in a registry.
//!
//! Each series of the metric is registered there, and the registry reads the series' own storage
//! slots. In a conflict, the registry's own metrics take precedence.
//!
//! The registry may refuse a series, or evict it later. Before each snapshot, the values of such
//! series are copied and [published](Publisher) as external series instead. The publisher can
//! resolve some conflicts, such as a histogram whose bounds differ from those of its family. It
//! reports the series that it cannot export.

use super::metric::{Metric, Type};
use super::series::{HDR_PRECISION, Series};
use super::totals::{Totals, next_creation_number};
use crate::external::{CollectedFamily, CollectedValue, Publisher};
use crate::limits::MAX_HELP_BYTES;
use crate::record::current_trace::has_trace_source;
use crate::registry::allocation::{NO_HDR_SLOT, allocate_hdr_slot};
use crate::registry::borrowed_slots::{BorrowedSlots, RefusedSeries, StandaloneSeries as _};
use crate::registry::collectors::add_named_collector;
use crate::registry::standalone::EndReason;
use crate::{Collector, Definition, Kind, Registry, Unit, WeakRegistry};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use tachometer_kernel::slots::Slots;
use tachometer_model::definition::{DefinitionExt as _, explicit_definition};
use tachometer_support::input::text::truncate;

/// How a metric appears in a registry.
#[derive(Clone, Debug)]
pub struct Description {
    /// Its name.
    pub name: String,
    /// Its help text.
    pub help: String,
    /// The labels that all of its series have.
    pub constant_labels: Vec<(String, String)>,
    /// The names of its variable labels. Each series has one value for each name.
    pub label_names: Vec<String>,
}

/// Keeps the series of a metric in a registry, including those that are created later. The series
/// end when this value is dropped.
#[derive(Debug)]
pub struct Inclusion {
    metric: Metric,
    state: Arc<InclusionState>,
    /// Publishes the refused series before each snapshot.
    refused_series_collector: Collector,
}

impl Inclusion {
    /// Includes `metric` in `registry`. The inclusion does not keep the registry alive.
    pub fn new(registry: &Registry, metric: Metric, description: Description) -> Inclusion {
        let Description { name, help, .. } = &description;
        let help = truncate(help, MAX_HELP_BYTES);
        let definition = match &metric.state().value_type {
            Type::Counter => Definition::new(name, help, Kind::Counter, Unit::None),
            Type::FloatCounter => Definition::new(name, help, Kind::FloatCounter, Unit::None),
            Type::Histogram(bounds) => {
                Definition { precision: HDR_PRECISION, ..explicit_definition(name, help, bounds) }
            }
            _ => Definition::new(name, help, Kind::Gauge, Unit::None),
        };
        let state = Arc::new(InclusionState {
            registry: registry.downgrade(),
            only_series: match &metric {
                Metric::One(series) => Some(Arc::downgrade(series)),
                Metric::Many(_) => None,
            },
            is_valid: definition.check().is_ok(),
            definition,
            description,
            refused: Arc::default(),
        });

        let publisher = Publisher::without_gaps(registry);
        let collector_state = state.clone();
        let refused_series_collector =
            add_named_collector(registry, &state.definition.name, move || {
                if !collector_state.refused.is_empty() {
                    publisher.publish(&[collector_state.read_refused()]);
                }
            });

        metric.state().is_included.store(true, Ordering::Relaxed);
        let mut inclusions = metric.state().lock_inclusions();
        let all_series = metric.series();
        // Reading HDR buckets takes a cut, so make one for all series.
        let has_hdr_buckets = all_series.iter().any(|series| series.hdr_slot().is_some());
        let totals = has_hdr_buckets.then(|| Totals::of(&all_series));
        for series in &all_series {
            let has_total = match &totals {
                Some(totals) => totals.histogram(series).count > 0,
                None => series.has_total(),
            };
            state.add(series, has_total);
        }
        inclusions.list.push(state.clone());
        drop(inclusions);
        Inclusion { metric, state, refused_series_collector }
    }
}

impl Drop for Inclusion {
    fn drop(&mut self) {
        let mut inclusions = self.metric.state().lock_inclusions();
        inclusions.list.retain(|state| !Arc::ptr_eq(state, &self.state));
        for series in self.metric.series() {
            self.state.end(&series, EndReason::Excluded);
        }
        drop(inclusions);
        self.refused_series_collector.unregister();
    }
}

/// The state of one [`Inclusion`]. The metric keeps a list of these, so that it can add and end its
/// series in each registry.
#[derive(Debug)]
pub(super) struct InclusionState {
    pub(super) registry: WeakRegistry,
    /// The included series, or `None` if all series of a `Metric::Many` are included.
    only_series: Option<Weak<Series>>,
    definition: Definition,
    /// Whether `definition` passed validation. If not, every series is refused.
    is_valid: bool,
    description: Description,
    refused: Arc<RefusedSeries>,
}

impl InclusionState {
    fn labels<'a>(&'a self, series: &'a Series) -> impl Iterator<Item = (&'a str, &'a str)> {
        let Description { constant_labels, label_names, .. } = &self.description;
        let variable = label_names.iter().map(String::as_str).zip(series.label_values());
        variable.chain(constant_labels.iter().map(|(name, value)| (name.as_str(), value.as_str())))
    }

    /// The registry, if it still exists and this inclusion covers `series`.
    fn registry_of(&self, series: &Arc<Series>) -> Option<Registry> {
        let is_included =
            self.only_series.as_ref().is_none_or(|only| only.as_ptr() == Arc::as_ptr(series));
        if is_included { self.registry.upgrade() } else { None }
    }

    /// Registers `series` if this inclusion covers it. On failure, adds it to the refused series.
    /// `has_total` is whether it has been counting already.
    pub(super) fn add(&self, series: &Arc<Series>, has_total: bool) {
        let Some(registry) = self.registry_of(series) else { return };
        let lend_slots = |slots: &mut Slots| {
            let is_histogram = matches!(series.value_type(), Type::Histogram(_));
            if is_histogram && series.hdr_slot.load(Ordering::Relaxed) == NO_HDR_SLOT {
                let hdr_slot = allocate_hdr_slot(slots, &self.definition).unwrap_or(NO_HDR_SLOT);
                series.hdr_creation_number.store(next_creation_number(), Ordering::Relaxed);
                // Release: pairs with the acquire loads through which an update reads the slot.
                if !has_trace_source() {
                    series.hdr_route.store(hdr_slot, Ordering::Release);
                }
                series.hdr_slot.store(hdr_slot, Ordering::Release);
            }
            BorrowedSlots::new(series.clone(), &self.refused)
        };
        let slot = series.slot as usize;
        let add = || {
            registry.add_standalone(
                &self.definition,
                self.labels(series),
                slot,
                has_total,
                lend_slots,
            )
        };
        let can_add = self.is_valid && !series.slots().is_empty();
        let mut is_added = can_add && add();
        if can_add && !is_added && series.is_float_counter() {
            // The name may belong to an integer counter. Turn that into a float counter and retry.
            is_added = registry.widen_counter(&self.definition.name) && add();
        }
        if !is_added {
            self.refused.push(Arc::<Series>::downgrade(series));
        }
    }

    /// Ends a series. The next snapshot includes its final value.
    pub(super) fn end(&self, series: &Arc<Series>, reason: EndReason) {
        let Some(registry) = self.registry_of(series) else { return };
        registry.end_standalone(
            &self.definition,
            self.labels(series),
            series.slot as usize,
            reason,
        );
    }

    /// Returns the current values of the refused series, and forgets those that were removed.
    fn read_refused(&self) -> CollectedFamily {
        let is_included = |series: &Series| {
            self.only_series.is_some() || !series.is_removed.load(Ordering::Relaxed)
        };
        let refused = self.refused.retain(is_included);
        let read = |series: &Arc<Series>| {
            let labels = self.labels(series).map(|(name, value)| (name.into(), value.into()));
            (labels.collect(), read_value(series))
        };
        let name = self.definition.name.clone();
        let help = self.definition.help.clone();
        CollectedFamily { name, help, series: refused.iter().map(read).collect() }
    }
}

fn read_value(series: &Series) -> CollectedValue {
    match series.value_type() {
        Type::Histogram(bounds) => {
            let value = series.histogram();
            let buckets = bounds.iter().copied().zip(value.cumulative).collect();
            CollectedValue::Histogram { buckets, sum: value.sum, count: value.count }
        }
        gauge if gauge.is_gauge() => CollectedValue::Gauge(gauge.number(series.bits())),
        counter => CollectedValue::Counter(counter.number(series.bits())),
    }
}
