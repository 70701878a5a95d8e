//! `PeakGauge`: a gauge that also exports its recent minimum and maximum.
//!
//! Each new value is also recorded in a histogram that no engine exports, as an integer that sorts
//! like the float. Each snapshot finds the exact minimum and maximum of that histogram's new
//! values. The gauge's [`Sweep`] hook then adds these two extremes to its sliding window.
//!
//! The current value is one atomic word that publishes no other data, so all accesses to it are
//! relaxed.

#[cfg(feature = "derive")]
use crate::WeakRegistry;
use crate::recent::RecentMax;
use crate::record::builder::register_slot;
use crate::registry::companions::peak_help;
use crate::registry::expiry::add_sweeper;
use crate::registry::idle::{Sweep, SweepContext};
use crate::{Error, Histogram, Kind, MetricBuilder, Precision, Registry};
#[cfg(feature = "derive")]
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use tachometer_kernel::sync::forking::{ResetInChild, reset_in_children};
use tachometer_model::summary::sketch::{from_ordered_bits, ordered_bits};
use tachometer_support::sync::ForkLock;

/// A gauge that also exports its smallest and largest recent value, as `NAME_min` and `NAME_max`.
///
/// Use it for a value such as a queue's length, which can rise and fall again between two scrapes.
/// The extremes include every value that the gauge had within the [window](crate::Peaks::window),
/// however briefly. Reading does not reset them. Like any gauge, it starts at 0, which counts in
/// the first window.
///
/// ```
/// use tachometer::{Engine, Registry};
/// let registry = Registry::new();
/// let queue = registry.metric("queue_length", "Jobs waiting.").peak_gauge()?;
/// let engine = Engine::builder().registry(&registry).start()?;
/// queue.add(500.0);
/// queue.add(-498.0);
/// let now = engine.refresh();
/// assert_eq!((now.gauge("queue_length")?, now.gauge("queue_length_max")?), (2.0, 500.0));
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// An update costs as much as updating a [`Gauge`](crate::Gauge) and recording in a
/// [`Histogram`]. A snapshot reads this gauge just after the other metrics, so its updates cannot
/// be part of a [`Group`](crate::Group). Clones update the same gauge.
///
/// A peak gauge takes its labels from the builder and the scope, and cannot be in a family or a
/// `bundle!`. It can be a field of a struct that derives `Metrics`.
#[derive(Clone)]
pub struct PeakGauge(
    pub(super) Arc<Inner>,
    /// The owner of the struct that has the gauge as a field.
    #[cfg(feature = "derive")]
    pub(super) Option<Arc<crate::registry::Holder>>,
);

crate::debug! { PeakGauge {} }

pub(super) struct Inner {
    // Declared first so that it is dropped first. No sweep can then begin after the histogram has
    // released its slot.
    tracker: Arc<Tracker>,
    values: Histogram,
    /// The private registry that owns `values`. No engine reads it.
    _registry: Registry,
    /// The scope that has the gauge's series, and the gauge's name.
    #[cfg(feature = "derive")]
    pub(super) origin: AssertUnwindSafe<(WeakRegistry, String)>,
}

/// The state that snapshots use.
///
/// It must hold no metric handle. A sweep may drop the last reference to the tracker, and dropping
/// a handle there could wait for the same snapshot that is running the sweep.
#[derive(Debug)]
struct Tracker {
    /// The bits of the current value.
    value: AtomicU64,
    /// The slot of the histogram: its index in the process-wide totals.
    slot: usize,
    window: ForkLock<Window>,
    /// The bits of the value, minimum and maximum in the snapshot that is being taken. The engine
    /// ensures that the sweep writes them before the gauge callbacks read them.
    exported: [AtomicU64; 3],
}

#[derive(Debug, Default)]
struct Window {
    /// The value at the last snapshot. The gauge still had it at the start of the next interval, so
    /// it counts towards that interval's extremes too.
    last_value: f64,
    /// The minimum, tracked as the maximum of the negated values.
    negated_min: RecentMax<f64>,
    max: RecentMax<f64>,
}

impl PeakGauge {
    /// Sets the value. The minimum and maximum ignore NaN.
    #[inline]
    pub fn set(&self, value: f64) {
        self.0.tracker.value.store(value.to_bits(), Relaxed);
        self.observe(value);
    }

    /// Adds `value`, which may be negative.
    #[inline]
    pub fn add(&self, value: f64) {
        let sum = |bits| f64::from_bits(bits) + value;
        let (Ok(before) | Err(before)) =
            self.0.tracker.value.fetch_update(Relaxed, Relaxed, |bits| Some(sum(bits).to_bits()));
        self.observe(sum(before));
    }

    /// Returns the current value.
    pub fn value(&self) -> f64 {
        f64::from_bits(self.0.tracker.value.load(Relaxed))
    }

    #[inline]
    fn observe(&self, value: f64) {
        if !value.is_nan() {
            self.0.values.record(ordered_bits(value));
        }
    }
}

impl Sweep for Tracker {
    #[inline]
    fn sweep(&self, context: &SweepContext<'_>) {
        let Window { last_value, negated_min, max } = &mut *self.window.lock();
        let value = f64::from_bits(self.value.load(Relaxed));
        let extremes = (context.take_extremes)(self.slot);
        // `not_min` is the bitwise complement of the minimum.
        let recorded =
            if extremes.is_empty() { &[][..] } else { &[!extremes.not_min, extremes.max] };
        let endpoints = [std::mem::replace(last_value, value), value];
        let values = recorded.iter().copied().map(from_ordered_bits).chain(endpoints);
        let values = values.filter(|value| !value.is_nan());

        let SweepContext { now, peak_window, .. } = *context;
        negated_min.advance(now, peak_window, values.clone().map(|value| -value));
        max.advance(now, peak_window, values);
        let min = negated_min.get().map_or(f64::NAN, |value| -value);
        let max = max.get().unwrap_or(f64::NAN);
        for (exported, value) in self.exported.iter().zip([value, min, max]) {
            exported.store(value.to_bits(), Relaxed);
        }
    }
}

impl ResetInChild for Tracker {
    #[inline]
    fn reset_in_child(&self) {
        self.value.store(0, Relaxed);
        let Window { last_value, negated_min, max } = &mut *self.window.lock();
        *last_value = 0.0;
        negated_min.clear();
        max.clear();
    }
}

impl MetricBuilder<'_> {
    /// Registers a [`PeakGauge`], which exists until its scope is unregistered.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::counter`], or an error if one of its three series is
    /// already registered. To share the gauge, clone it.
    #[inline]
    pub fn peak_gauge(self) -> Result<PeakGauge, Error> {
        let private_registry = Registry::new();
        let values =
            private_registry.metric("values", "The values of a gauge.").precision(Precision::One);
        let values = register_slot(values, Kind::Histogram)?;
        let tracker = Arc::new(Tracker {
            value: AtomicU64::new(0),
            slot: values.slot(),
            window: ForkLock::default(),
            exported: Default::default(),
        });
        reset_in_children(&tracker);
        let sweeper = Arc::downgrade(&tracker);
        add_sweeper(self.registry, sweeper);
        let values = values.into_handle().expect("registered as a histogram");
        #[cfg(feature = "derive")]
        let origin = AssertUnwindSafe((self.registry.downgrade(), self.name.clone()));
        let gauge = PeakGauge(
            Arc::new(Inner {
                tracker,
                values,
                _registry: private_registry,
                #[cfg(feature = "derive")]
                origin,
            }),
            #[cfg(feature = "derive")]
            None,
        );

        // Returns a gauge callback that reads `Tracker::exported[index]`.
        let reader_of = |index: usize, divisor: u64| {
            let gauge = gauge.clone();
            move || f64::from_bits(gauge.0.tracker.exported[index].load(Relaxed)) / divisor as f64
        };
        // `NAME_min` and `NAME_max` do not end in the unit suffix, so they are registered without a
        // unit and converted here.
        let divisor = self.options.unit.divisor();
        let extremes = ["min", "max"].map(|suffix| {
            let help = peak_help(&self.name, suffix);
            let mut metric = self.registry.metric(format!("{}_{suffix}", self.name), help);
            metric.labels.clone_from(&self.labels);
            metric
        });

        let registry = self.registry;
        let labels = self.labels.clone();
        let mut registered: Vec<String> = Vec::new();
        for (index, metric) in std::iter::once(self).chain(extremes).enumerate() {
            let name = metric.name.clone();
            // The first metric is the gauge itself, which has a unit and needs no conversion here.
            let read = reader_of(index, if index == 0 { 1 } else { divisor });
            if let Err(error) = metric.gauge_from(read) {
                // Undo the registrations that succeeded.
                let labels: Vec<_> =
                    labels.iter().map(|(name, value)| (&**name, &**value)).collect();
                for name in &registered {
                    registry.unregister_series(name, &labels);
                }
                return Err(error);
            }
            registered.push(name);
        }
        Ok(gauge)
    }
}
