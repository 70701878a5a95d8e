//! Registers a derived struct, and declares it as a bundle.

use super::description::{Field, Handle, Handles, Leaf, MetricField, Shape, Struct, as_prefix};
use super::text::Text;
use crate::declaration::{Bundle, Series};
use crate::logging::{Level, log_message};
use crate::options::Options;
use crate::registry::companions::peak_help;
use crate::registry::early_metrics::EarlyMetric;
use crate::registry::name_precedence::GivesWay;
use crate::registry::{declare_once, declare_unused, with_new_owner};
use crate::{Buckets, Error, Kind, MetricBuilder, Registry, SummarySettings, Unit};
use std::collections::BTreeSet;
use tachometer_kernel::sync::fork_lock::ForkLock;
use tachometer_model::definition::is_histogram;

/// A struct of metrics. Implement it with `#[derive(Metrics)]`, whose documentation lists the types
/// of field and the attributes.
///
/// The struct is a [bundle](crate::declare): the dashboard has a panel for each of its metrics, and
/// it implements [`Unregister`](crate::Unregister).
///
/// ```
/// use tachometer::{Counter, Metrics as _, Registry};
///
/// #[derive(tachometer::Metrics)]
/// #[metrics(prefix = "log")]
/// struct LogMetrics {
///     /// Entries committed.
///     commits: Counter,
/// }
///
/// let log = LogMetrics::register(&Registry::global().scope([("group", "orders")])?)?;
/// log.commits.inc();
/// assert_eq!(LogMetrics::declaration().series()[0].full_name(), "log_commits_total");
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// Importing the trait `as _` leaves the name `Metrics` free for a struct of your own.
#[diagnostic::on_unimplemented(note = "write `#[derive(tachometer::Metrics)]` before `{Self}`")]
pub trait Metrics: MetricField {
    #[doc(hidden)]
    const STRUCT: &'static Struct;

    /// Registers every metric in a registry or a [scope](Registry::scope), or reuses an identical
    /// registration.
    ///
    /// # Errors
    /// Returns an error if a metric is already registered with a different definition, a label is
    /// also one of the scope, or there are too many series. The call then adds no metric. If the
    /// cause arises only during the call, as when storage runs out, the metrics that it had added
    /// are [unregistered](Registry::unregister), and so appear in one snapshot.
    fn register(registry: &Registry) -> Result<Self, Error> {
        Self::register_as(registry, Self::STRUCT.prefix, |metric| metric)
    }

    /// Like [`register`](Metrics::register), but replaces the struct's prefix with `prefix`, also
    /// in its panels and alerts, and passes each metric through `adjust`. Unless `prefix` is empty,
    /// an underscore separates it from the names. Only histograms take buckets.
    ///
    /// ```
    /// use tachometer::{Buckets, FloatHistogram, Metrics as _, Registry};
    ///
    /// #[derive(tachometer::Metrics)]
    /// struct MeshMetrics {
    ///     /// Scores of peers.
    ///     score: FloatHistogram,
    /// }
    ///
    /// let bounds = vec![-10.0, 0.0, 10.0];
    /// let registry = Registry::new();
    /// let mesh = MeshMetrics::register_as(&registry, "gossip", |metric| match metric.name() {
    ///     "gossip_score" => metric.buckets(Buckets::computed(&bounds)),
    ///     _ => metric,
    /// })?;
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    ///
    /// # Errors
    /// Returns the errors of `register`, or an error if a resulting name or setting is invalid.
    fn register_as(
        registry: &Registry,
        prefix: &str,
        adjust: impl for<'a> Fn(MetricBuilder<'a>) -> MetricBuilder<'a>,
    ) -> Result<Self, Error> {
        let mut handles = register_all(Self::STRUCT, registry, &as_prefix(prefix), &adjust)?;
        Ok(Self::from_handles(&mut handles))
    }

    /// Returns the series, panels and alerts as data. Each nested struct is a section.
    fn declaration() -> Bundle {
        Self::declaration_as(Self::STRUCT.prefix)
    }

    /// Returns the declaration with the prefix of [`register_as`](Metrics::register_as).
    fn declaration_as(prefix: &str) -> Bundle {
        let is_used = true;
        declare(Self::STRUCT, &as_prefix(prefix), "", is_used)
    }
}

/// A metric of a struct, or of a struct in it.
struct Entry {
    name: String,
    field: &'static Field,
    leaf: &'static Leaf,
}

fn entries(owner: &'static Struct, prefix: &Text) -> Vec<Entry> {
    let mut list = Vec::new();
    for field in owner.fields {
        match &field.shape {
            Shape::Metric(leaf) => list.push(Entry::new(field, leaf, owner, prefix)),
            Shape::Nested(nested) => {
                list.extend(entries(nested, &field.nested_prefix(nested, prefix)));
            }
        }
    }
    list
}

impl Entry {
    fn new(field: &'static Field, leaf: &'static Leaf, owner: &Struct, prefix: &Text) -> Entry {
        Entry { name: field.full_name(leaf, owner, prefix).as_str().to_owned(), field, leaf }
    }

    fn keys(&self) -> Vec<String> {
        self.field.label_names(self.leaf).iter().map(|name| (*name).to_owned()).collect()
    }

    /// Returns the settings that are constants, which excludes computed buckets.
    fn constant_options(&self) -> Options {
        let Field { unit, buckets, precision, limit, expire_after, .. } = *self.field;
        let unit = unit.unwrap_or(Unit::None);
        let buckets = buckets.map_or(Buckets::Auto, Buckets::Fixed);
        Options { unit, buckets, precision, limit, expire_after, ..Options::DEFAULT }
    }

    /// Returns the kind of the series, and the settings that they are registered with.
    fn settings(&self) -> (Kind, Options) {
        let mut options = self.constant_options();
        if let Some(compute) = self.field.computed_buckets {
            options.buckets = Buckets::computed(&compute());
        }
        (self.kind(&mut options), options)
    }

    /// Returns the kind of the series, and sets the unit that a `Timing` records in.
    fn kind(&self, options: &mut Options) -> Kind {
        options.is_whole = self.leaf.is_whole;
        if self.leaf.is_timing {
            options.set_timing();
        }
        self.leaf.kind
    }

    fn builder<'a>(&self, registry: &'a Registry) -> MetricBuilder<'a> {
        let help = Vec::from_iter(self.field.help.split_whitespace()).join(" ");
        let mut metric = registry.metric(&self.name, help);
        (metric.keys, metric.options) = (self.keys(), self.settings().1);
        self.with_own_buckets(metric)
    }

    /// Gives a summary its quantiles and window. Removes the buckets of any other metric that is no
    /// histogram, because the caller may pass the same buckets to every metric.
    fn with_own_buckets<'a>(&self, metric: MetricBuilder<'a>) -> MetricBuilder<'a> {
        match self.leaf.kind {
            Kind::Summary => {
                let mut settings = SummarySettings::new();
                if let Some(quantiles) = self.field.quantiles {
                    settings = settings.quantiles(quantiles);
                }
                if let Some(window) = self.field.window {
                    settings = settings.window(window);
                }
                metric.quantiles(settings)
            }
            kind if is_histogram(kind) => metric,
            _ => metric.buckets(Buckets::Auto),
        }
    }

    /// Like [`Entry::builder`], but a family without a limit does not make the settings of
    /// `registry` final.
    fn global_builder<'a>(&self, registry: &'a Registry) -> MetricBuilder<'a> {
        let mut metric = self.builder(registry);
        metric.options.follows_settings = true;
        metric
    }

    /// Whether this is a family that takes its limit from the settings when it is registered.
    fn has_default_limit(&self) -> bool {
        self.leaf.dynamic_labels.is_some() && self.field.limit.is_none()
    }

    fn register(&self, metric: MetricBuilder<'_>) -> Result<Box<dyn Handle>, Error> {
        (self.leaf.register)(metric, self.field)
    }

    /// Checks `metric` against its registry, and returns whether it is already registered there.
    fn check(&self, mut metric: MetricBuilder<'_>) -> Result<bool, Error> {
        if let Some(check) = self.leaf.check {
            return check(metric, self.field);
        }
        let kind = self.kind(&mut metric.options);
        if kind == Kind::FloatHistogram {
            metric.options.buckets = Buckets::Fixed(metric.take_bounds());
        }
        let mut labels = (self.leaf.labels)(&metric.keys);
        if kind == Kind::StateSet {
            labels[0].name.clone_from(&self.name);
        }
        let registry = metric.registry.scope(metric.labels)?;
        let definition = metric.options.definition(&registry, kind, metric.name, metric.help);
        let encodings = self.leaf.dynamic_labels.map(|labels| labels.encodings);
        registry.check_registration(&definition, &labels, encodings)
    }

    /// Lets the metric, which a global struct has registered, follow later settings.
    fn follow_settings(&self, registry: &Registry) {
        let stated_precision = self.field.precision;
        let precision = matches!(self.settings().0, Kind::Histogram | Kind::Summary)
            .then(|| registry.precision_of(Kind::Histogram, &self.name, stated_precision));
        registry.follow_settings(EarlyMetric {
            name: self.name.clone(),
            precision,
            stated_precision,
            has_default_limit: self.has_default_limit(),
        });
    }
}

/// Registers all metrics of `owner`, or none.
fn register_all(
    owner: &'static Struct,
    registry: &Registry,
    prefix: &Text,
    adjust: &dyn for<'a> Fn(MetricBuilder<'a>) -> MetricBuilder<'a>,
) -> Result<Handles, Error> {
    let registry = &with_new_owner(registry);
    let entries = entries(owner, prefix);
    // Check first, because even a series that is unregistered at once appears in a snapshot.
    let mut metrics = Vec::with_capacity(entries.len());
    let mut existed = Vec::with_capacity(entries.len());
    for entry in &entries {
        let metric = entry.with_own_buckets(adjust(entry.builder(registry)));
        existed.push(entry.check(metric.clone())?);
        metrics.push(metric);
    }
    let mut handles = Vec::with_capacity(entries.len());
    for (entry, metric) in entries.iter().zip(metrics) {
        match entry.register(metric) {
            Ok(handle) => handles.push(handle),
            Err(error) => {
                for (handle, _) in handles.iter().zip(existed).filter(|(_, existed)| !existed) {
                    handle.unregister();
                }
                return Err(error);
            }
        }
    }
    add_declaration(owner, registry, prefix);
    Ok(Handles(handles.into_iter()))
}

/// Registers the metrics of the global struct at `address`, for a caller that cannot return an
/// error. A metric that is refused is logged, and gets a handle that is not exported.
///
/// Returns an error only if even that handle cannot be created.
pub(super) fn register_global(owner: &'static Struct, address: usize) -> Result<Handles, Error> {
    let registry = Registry::global().with_precedence(GivesWay::NeverAsGlobal(address));
    let prefix = as_prefix(owner.prefix);
    let mut handles = Vec::new();
    for entry in entries(owner, &prefix) {
        match entry.register(entry.global_builder(&registry)) {
            Ok(handle) => {
                entry.follow_settings(&registry);
                handles.push(handle);
            }
            Err(error) => {
                let (name, owner) = (&entry.name, owner.name);
                let message = format!("the metric {name:?} of `{owner}` is not exported: {error}");
                log_message(Level::Error, message);
                let unexported = Registry::new();
                let mut metric = entry.builder(&unexported);
                if entry.field.computed_buckets.is_some() {
                    // The compiler has not checked these bounds, so they may be the cause.
                    metric.options.buckets = Buckets::Fixed(&[1.0]);
                }
                let handle = entry.register(metric)?;
                // Once it has ended, a family discards its updates instead of counting them as
                // overflow.
                handle.unregister();
                handles.push(handle);
            }
        }
    }
    add_declaration(owner, &registry, &prefix);
    Ok(Handles(handles.into_iter()))
}

/// Exports the series of the unused global struct at `address` at zero, as
/// [placeholders](crate::registry::name_precedence), and declares its panels.
///
/// A placeholder that is refused is not an error. The struct's first use logs any that matters.
///
/// No expression of the application runs here, because it may need its component to have started.
pub(super) fn register_placeholders(owner: &'static Struct, address: usize) {
    let adoptable = Registry::global().with_precedence(GivesWay::ToAll(Some(address)));
    let replaceable = Registry::global().with_precedence(GivesWay::ToAll(None));
    let prefix = as_prefix(owner.prefix);
    let is_used = false;
    if !declare_unused(&adoptable, declare(owner, &prefix, "", is_used)) {
        return;
    }
    for entry in entries(owner, &prefix) {
        if entry.leaf.has_peaks {
            let _ = entry.builder(&replaceable).gauge();
            for suffix in ["min", "max"] {
                let name = format!("{}_{suffix}", entry.name);
                let _ = replaceable.gauge(&name, &peak_help(&entry.name, suffix));
            }
        } else if entry.leaf.kind != Kind::Summary && entry.field.computed_buckets.is_none() {
            // A summary has no quantiles to show yet.
            let _ = entry.register(entry.global_builder(&adoptable));
        }
    }
}

fn add_declaration(owner: &'static Struct, registry: &Registry, prefix: &Text) {
    let source = (std::ptr::from_ref(owner).addr(), prefix.as_str());
    let is_used = true;
    declare_once(registry, source, || declare(owner, prefix, "", is_used));
}

/// Returns the declaration of `owner` under `prefix`, with its own series in `section`. Unless the
/// struct `is_used`, that has only the default panels, and no alerts or computed buckets.
///
/// A nested struct is declared by itself and then appended, because its expressions are written
/// with its own prefix.
fn declare(owner: &'static Struct, prefix: &Text, section: &str, is_used: bool) -> Bundle {
    let without_prefix = |name: &str| keep(name.strip_prefix(prefix.as_str()).unwrap_or(name));
    let (mut series, mut nested_series) = (Vec::new(), Vec::new());
    for field in owner.fields {
        match &field.shape {
            Shape::Metric(leaf) => {
                let entry = Entry::new(field, leaf, owner, prefix);
                let mut options =
                    if is_used { entry.settings().1 } else { entry.constant_options() };
                let mut kind = entry.kind(&mut options);
                if let Buckets::Explicit(bounds) = options.buckets {
                    // The panel shows seconds even if the name has no suffix.
                    (kind, options.unit) = (Kind::FloatHistogram, Unit::Seconds);
                    options.buckets = Buckets::Fixed(bounds);
                }
                let declared = Series::recorded(without_prefix(&entry.name), field.help)
                    .in_section(section)
                    .with_settings(entry.keys(), options)
                    .of(kind, leaf.labels);
                series.push(match field.panel {
                    Some(panel) if is_used => panel(declared),
                    _ => declared,
                });
            }
            Shape::Nested(nested) => {
                let section = if nested.title.is_empty() { field.identifier } else { nested.title };
                let prefix = field.nested_prefix(nested, prefix);
                nested_series.extend(declare(nested, &prefix, section, is_used).series);
            }
        }
    }
    let nested_names =
        Vec::from_iter(nested_series.iter().map(|it| without_prefix(it.full_name())));
    // An empty title would be replaced by the prefix.
    let is_untitled = owner.title.is_empty() && owner.prefix.is_empty();
    let title = if is_untitled { owner.name } else { owner.title };
    let declared_prefix = as_prefix(owner.prefix);
    let names = (declared_prefix.as_str(), prefix.as_str(), &[&nested_names[..]][..]);
    let mut bundle = Bundle::new((owner.name, title, owner.help), names, series);
    bundle.series.extend(nested_series);
    bundle
}

/// Returns a copy of `name` that is never freed, as a [`Series`] needs. Each distinct name is stored
/// once, so the program's source bounds the memory.
fn keep(name: &str) -> &'static str {
    static NAMES: ForkLock<BTreeSet<&'static str>> = ForkLock::new(BTreeSet::new());
    let mut names = NAMES.lock();
    let kept = names.get(name).copied().unwrap_or_else(|| name.to_owned().leak());
    names.insert(kept);
    kept
}
