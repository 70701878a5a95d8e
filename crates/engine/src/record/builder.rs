//! Registering metrics at run time: `registry.metric("name", "help").unit(…).label(…).histogram()`.

use super::family::Metric;
use super::family::enums::{EnumFamily, EnumLabels, LabelEnum};
use super::handle::RawHandle;
use super::state_set::{StateSet, state_labels};
use crate::options::Options;
use crate::registry::dynamic::DynamicFamily;
use crate::registry::{Registry, SlotGuard};
use crate::{
    Buckets, Counter, Definition, Error, Gauge, Histogram, IntGauge, Kind, Precision, Unit,
    UpDownCounter,
};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::Statistic;
use tachometer_model::layout::{GaugeCallback, ValueSource};

/// A builder for registering a metric. Create one with [`Registry::metric`], and finish with the
/// method named after the metric type.
///
/// Registering the same definition with the same labels again returns the same series.
#[derive(Clone, Debug)]
#[must_use = "the metric is not registered until a method such as `counter` is called"]
pub struct MetricBuilder<'a> {
    pub(crate) registry: &'a Registry,
    pub(crate) name: String,
    pub(crate) help: String,
    /// The names and values of the constant labels.
    pub(crate) labels: Vec<(String, String)>,
    /// The names of a family's dynamic labels, whose values are only known at run time.
    pub(crate) keys: Vec<String>,
    pub(crate) options: Options,
}

/// Moves `metric` to a registry that nothing exports, if `is_hidden` holds for its name. This leaves
/// metrics out of a bundle. All hidden handles of one name share their series.
pub fn hidden_if(metric: MetricBuilder<'_>, is_hidden: impl Fn(&str) -> bool) -> MetricBuilder<'_> {
    static HIDDEN: once_cell::race::OnceBox<Registry> = once_cell::race::OnceBox::new();
    if !is_hidden(&metric.name) {
        return metric;
    }
    MetricBuilder { registry: HIDDEN.get_or_init(Box::default), ..metric }
}

impl Registry {
    /// Returns a builder for a metric with the given name and help text.
    ///
    /// ```
    /// use tachometer::{Registry, Unit};
    /// let registry = Registry::new();
    /// let size = registry
    ///     .metric("snapshot_size_bytes", "Size of a snapshot.")
    ///     .unit(Unit::Bytes)
    ///     .label("group", "orders/0")
    ///     .histogram()?;
    /// size.record(4096);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn metric(&self, name: impl Into<String>, help: impl Into<String>) -> MetricBuilder<'_> {
        MetricBuilder {
            registry: self,
            name: name.into(),
            help: help.into(),
            labels: Vec::new(),
            keys: Vec::new(),
            options: Options::DEFAULT,
        }
    }

    /// Registers a counter with no unit and no additional labels.
    ///
    /// Prefer a `static`, or [`Registry::metric`], which can also set a unit and labels.
    ///
    /// # Errors
    /// Returns an error if the name is invalid or already registered with a different definition,
    /// or if there are too many series.
    pub fn counter(&self, name: &str, help: &str) -> Result<Counter, Error> {
        self.metric(name, help).counter()
    }

    /// Registers an up-down counter with no unit and no additional labels.
    ///
    /// Prefer a `static`, or [`Registry::metric`], which can also set a unit and labels.
    ///
    /// # Errors
    /// See [`Registry::counter`].
    pub fn up_down_counter(&self, name: &str, help: &str) -> Result<UpDownCounter, Error> {
        self.metric(name, help).up_down_counter()
    }

    /// Registers a gauge with no unit and no additional labels.
    ///
    /// Prefer a `static`, or [`Registry::metric`], which can also set a unit and labels.
    ///
    /// # Errors
    /// See [`Registry::counter`].
    pub fn gauge(&self, name: &str, help: &str) -> Result<Gauge, Error> {
        self.metric(name, help).gauge()
    }

    /// Registers an info metric, whose `labels` describe the program and whose value is 1. It
    /// exists until it is unregistered. The name must end in `_info`.
    ///
    /// Prefer [`Registry::metric`] with [`MetricBuilder::info`], which this method calls.
    ///
    /// ```
    /// use tachometer::Registry;
    /// let registry = Registry::new();
    /// registry.info("build_info", "What runs here.", [("version", "1.2.3"), ("commit", "0a1b2c")])?;
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    ///
    /// # Errors
    /// See [`Registry::counter`].
    pub fn info<K: Into<String>, V: Into<String>>(
        &self,
        name: &str,
        help: &str,
        labels: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(), Error> {
        let metric = self.metric(name, help);
        labels.into_iter().fold(metric, |metric, (key, value)| metric.label(key, value)).info()
    }

    /// Registers a state set with no additional labels.
    ///
    /// Prefer [`Registry::metric`], which can also add labels.
    ///
    /// # Errors
    /// Returns the errors of [`Registry::counter`], or an error if the name is not also a valid
    /// label name.
    pub fn state_set<S: LabelEnum>(&self, name: &str, help: &str) -> Result<StateSet<S>, Error> {
        self.metric(name, help).state_set()
    }

    /// Registers a histogram with no unit and no additional labels.
    ///
    /// Prefer a `static`, or [`Registry::metric`], which can also set a unit and labels.
    ///
    /// # Errors
    /// See [`Registry::counter`].
    pub fn histogram(&self, name: &str, help: &str) -> Result<Histogram, Error> {
        self.metric(name, help).histogram()
    }
}

impl MetricBuilder<'_> {
    /// Returns the metric's full name, by which the `adjust` of a struct's `register_as` can tell
    /// its metrics apart.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sets the unit; see [`Unit`] for the suffix that the name must have.
    pub fn unit(mut self, unit: Unit) -> Self {
        self.options.unit = unit;
        self
    }

    /// Adds a constant label, in addition to those of the registry's [`scope`](Registry::scope).
    ///
    /// As in Prometheus, a label with an empty value is the same as no label, and is not exported.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.push((name.into(), value.into()));
        self
    }

    /// Names the labels of a [family](MetricBuilder::family_of), whose values are known only at
    /// run time.
    pub fn keys(mut self, keys: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.keys = keys.into_iter().map(|key| key.as_ref().to_owned()).collect();
        self
    }

    crate::setters! {
        /// Sets the precision of a histogram. The default comes from the [registry's
        /// settings](crate::RegistrySettings).
        precision(precision: Precision) => options.precision;
        /// Sets the bucket boundaries with which a histogram is exported.
        buckets(buckets: Buckets) => options.buckets;
        /// Sets the maximum number of series in a family with dynamic labels. The default comes
        /// from the [registry's settings](crate::RegistrySettings).
        limit(series: usize) => options.limit;
        /// Expires the series of a family with dynamic labels after they have been idle for this
        /// long. See [`FamilyOf::expire_after`](crate::FamilyOf::expire_after).
        expire_after(idle: Duration) => options.expire_after;
    }

    /// Moves the name and the help text into a definition.
    fn take_definition(&mut self, kind: Kind) -> Definition {
        let (name, help) = (std::mem::take(&mut self.name), std::mem::take(&mut self.help));
        self.options.definition(self.registry, kind, name, help)
    }

    /// Registers a counter.
    ///
    /// # Errors
    /// Returns an error if a name is invalid, the metric is already registered with a different
    /// definition, or there are too many series.
    pub fn counter(self) -> Result<Counter, Error> {
        self.register_single()
    }

    /// Registers an up-down counter.
    ///
    /// # Errors
    /// See [`MetricBuilder::counter`].
    pub fn up_down_counter(self) -> Result<UpDownCounter, Error> {
        self.register_single()
    }

    /// Registers a gauge.
    ///
    /// # Errors
    /// See [`MetricBuilder::counter`].
    pub fn gauge(self) -> Result<Gauge, Error> {
        self.register_single()
    }

    /// Registers a gauge that takes integers.
    ///
    /// # Errors
    /// See [`MetricBuilder::counter`].
    #[inline]
    pub fn int_gauge(self) -> Result<IntGauge, Error> {
        self.gauge().map(IntGauge)
    }

    /// Registers a gauge whose value comes from `read`. The function is called for each snapshot,
    /// after the recorded metrics have been collected. It runs on a thread of the engine, or on the
    /// thread that takes the snapshot if the engine has a manual clock.
    ///
    /// If `read` blocks for longer than [`CALLBACK_TIMEOUT`](crate::limits::CALLBACK_TIMEOUT),
    /// snapshots stop waiting for it. The gauge is NaN until `read` returns, and the health report
    /// names the metric. With a manual clock there is no timeout.
    ///
    /// If `read` panics, the panic is caught, the gauge is NaN, and
    /// `tachometer_callback_panics_total` is incremented.
    ///
    /// [`Registry::unregister_series`] removes the callback, and so does unregistering its scope.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::counter`], or an error if the series already has a
    /// callback. The exception is a callback of another scope with the same labels, as of a component
    /// that is being replaced. The latest callback whose scope is still registered is then called.
    pub fn gauge_from(
        mut self,
        read: impl Fn() -> f64 + Send + Sync + 'static,
    ) -> Result<(), Error> {
        let definition = self.take_definition(Kind::Gauge);
        let source = ValueSource::Callback(Arc::new(GaugeCallback(Box::new(read))));
        self.registry.bind_without_slot(&definition, self.labels, source)
    }

    /// Registers an info metric, which has the builder's labels and the value 1.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::counter`], or an error if the name does not end in
    /// `_info`.
    pub fn info(mut self) -> Result<(), Error> {
        let definition = self.take_definition(Kind::Info);
        self.registry.bind_without_slot(&definition, self.labels, ValueSource::One)
    }

    /// Registers a counter that exports a process-wide statistic, or reuses an identical
    /// registration.
    pub(crate) fn statistic(mut self, statistic: Statistic) -> Result<(), Error> {
        let definition = self.take_definition(Kind::Counter);
        self.registry.bind_without_slot(&definition, self.labels, ValueSource::Process(statistic))
    }

    /// Registers a state set, which has one series per state. The label that holds the state has
    /// the same name as the metric.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::counter`], or an error if the name is not also a
    /// valid label name.
    pub fn state_set<S: LabelEnum>(mut self) -> Result<StateSet<S>, Error> {
        let definition = self.take_definition(Kind::StateSet);
        let with_constant_labels =
            |state: Vec<(String, String)>| [&self.labels[..], &state[..]].concat();
        let states: Vec<_> =
            state_labels::<S>(&definition.name).into_iter().map(with_constant_labels).collect();
        Ok(StateSet::from_guard(self.registry.bind(&definition, &states)?, self.registry))
    }

    /// Registers a histogram.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::counter`], or an error if the bucket boundaries are
    /// not finite and ascending.
    pub fn histogram(self) -> Result<Histogram, Error> {
        self.register_single()
    }

    /// Registers a metric that has one series, and returns its handle.
    fn register_single<M: Metric>(self) -> Result<M, Error> {
        let registry = self.registry;
        Ok(M::handle(RawHandle::owned(register_slot(self, M::KIND)?, registry)))
    }

    /// Registers a family whose labels are Rust enums, with one series for every combination of
    /// values.
    ///
    /// # Errors
    /// See [`MetricBuilder::counter`].
    pub fn enum_family<M: Metric, L: EnumLabels>(self) -> Result<EnumFamily<M, L>, Error> {
        let registry = self.registry;
        Ok(EnumFamily::from_guard(self.bind_combinations(M::KIND, L::COUNT, L::pairs)?, registry))
    }

    /// Registers the series of an enum family, which has `count` combinations of label values.
    /// `pairs` returns the label names and values of the combination at an index.
    ///
    /// This function is not generic, so it is compiled only once.
    fn bind_combinations(
        mut self,
        kind: Kind,
        count: usize,
        pairs: fn(usize) -> Vec<(String, String)>,
    ) -> Result<SlotGuard, Error> {
        let definition = self.take_definition(kind);
        let with_constant_labels = |index| {
            let mut labels = pairs(index);
            labels.extend_from_slice(&self.labels);
            labels
        };
        let combinations: Vec<_> = (0..count).map(with_constant_labels).collect();
        self.registry.bind(&definition, &combinations)
    }

    /// Registers a family with dynamic labels. This function is not generic, so it is compiled only
    /// once.
    pub(crate) fn register_dynamic(mut self, kind: Kind) -> Result<Arc<DynamicFamily>, Error> {
        let definition = self.take_definition(kind);
        let keys: Vec<&str> = self.keys.iter().map(String::as_str).collect();
        DynamicFamily::register(self.registry, self.labels, &definition, &keys, self.options)
    }
}

/// Registers one series of `kind`, and returns its slot: the storage that it records in.
///
/// # Errors
/// See [`MetricBuilder::counter`].
pub fn register_slot(mut metric: MetricBuilder<'_>, kind: Kind) -> Result<SlotGuard, Error> {
    let definition = metric.take_definition(kind);
    metric.registry.bind(&definition, &[metric.labels])
}

/// Registers a counter that copies a total. If that total began before the start time that a new
/// series would get, pass its current value as `earlier_total`.
///
/// # Errors
/// See [`MetricBuilder::counter`].
pub fn copied_counter(
    metric: MetricBuilder<'_>,
    earlier_total: Option<u64>,
) -> Result<Counter, Error> {
    let registry = metric.registry;
    let slot = register_slot(metric, Kind::Counter)?;
    if let Some(total) = earlier_total {
        slot.expect_earlier_total(total);
    }
    Ok(Counter::from_raw(RawHandle::owned(slot, registry)))
}
