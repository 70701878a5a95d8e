//! Registers a derived struct, and declares it as a bundle.

use super::description::{Field, Handle, Handles, Leaf, MetricField, Shape, Struct};
use super::text::Text;
use crate::declaration::{Bundle, Series};
use crate::logging::{Level, log_message};
use crate::options::Options;
use crate::record::timing::timing_kind;
use crate::registry::declare_once;
use crate::{Buckets, Error, Kind, MetricBuilder, Registry, Unit};
use std::collections::BTreeSet;
use tachometer_kernel::sync::fork_lock::ForkLock;

/// A struct of metrics. Implement it with `#[derive(Metrics)]`, whose documentation lists the types
/// of field and the attributes.
///
/// The struct is a [bundle](crate::declare): the dashboard has a panel for each of its metrics, and
/// it implements [`Unregister`](crate::Unregister).
///
/// ```
/// use tachometer::{Counter, Metrics, Registry};
///
/// #[derive(Metrics)]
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
#[diagnostic::on_unimplemented(note = "write `#[derive(Metrics)]` before `{Self}`")]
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
        Ok(Self::from_handles(&mut register_all(Self::STRUCT, registry)?))
    }

    /// Returns the series, panels and alerts as data. Each nested struct is a section.
    fn declaration() -> Bundle {
        declare(Self::STRUCT, &Text::of(&[Self::STRUCT.prefix]), "")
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

    /// Returns the kind of the series, and the settings that they are registered with.
    fn settings(&self) -> (Kind, Options) {
        let Field { unit, buckets, precision, limit, expire_after, .. } = *self.field;
        let (unit, buckets) =
            (unit.unwrap_or(Unit::None), buckets.map_or(Buckets::Auto, Buckets::Fixed));
        let mut options =
            Options { unit, buckets, precision, limit, expire_after, ..Options::DEFAULT };
        let kind = if self.leaf.is_timing { timing_kind(&mut options) } else { self.leaf.kind };
        (kind, options)
    }

    fn builder<'a>(&self, registry: &'a Registry) -> MetricBuilder<'a> {
        let help = Vec::from_iter(self.field.help.split_whitespace()).join(" ");
        let mut metric = registry.metric(&self.name, help);
        (metric.keys, metric.options) = (self.keys(), self.settings().1);
        metric
    }

    fn register(&self, registry: &Registry) -> Result<Box<dyn Handle>, Error> {
        (self.leaf.register)(self.builder(registry))
    }

    /// Checks the metric against `registry`, and returns whether it is already registered there.
    fn check(&self, registry: &Registry) -> Result<bool, Error> {
        let (mut metric, kind) = (self.builder(registry), self.settings().0);
        if kind == Kind::FloatHistogram {
            metric.options.buckets = Buckets::Fixed(metric.take_bounds());
        }
        let mut labels = (self.leaf.labels)(&metric.keys);
        if kind == Kind::StateSet {
            labels[0].name.clone_from(&self.name);
        }
        let definition = metric.options.definition(registry, kind, metric.name, metric.help);
        let encodings = self.leaf.dynamic_labels.map(|labels| labels.encodings);
        registry.check_registration(&definition, &labels, encodings)
    }
}

/// Registers all metrics of `owner`, or none.
fn register_all(owner: &'static Struct, registry: &Registry) -> Result<Handles, Error> {
    let entries = entries(owner, &Text::of(&[owner.prefix]));
    // Check first, because even a series that is unregistered at once appears in a snapshot.
    let mut existed = Vec::with_capacity(entries.len());
    for entry in &entries {
        existed.push(entry.check(registry)?);
    }
    let mut handles = Vec::with_capacity(entries.len());
    for entry in &entries {
        match entry.register(registry) {
            Ok(handle) => handles.push(handle),
            Err(error) => {
                for (handle, _) in handles.iter().zip(existed).filter(|(_, existed)| !existed) {
                    handle.unregister();
                }
                return Err(error);
            }
        }
    }
    add_declaration(owner, registry);
    Ok(Handles(handles.into_iter()))
}

/// Registers the metrics of `owner` in the global registry, for a caller that cannot return an
/// error. A metric that is refused is logged, and gets a handle that is not exported.
///
/// Returns an error only if even that handle cannot be created.
pub(super) fn register_or_log(owner: &'static Struct) -> Result<Handles, Error> {
    let mut handles = Vec::new();
    for entry in entries(owner, &Text::of(&[owner.prefix])) {
        handles.push(entry.register(Registry::global()).or_else(|error| {
            let (name, owner) = (&entry.name, owner.name);
            let message = format!("the metric {name:?} of `{owner}` is not exported: {error}");
            log_message(Level::Error, message);
            // Once it has ended, a family discards its updates instead of counting them as overflow.
            entry.register(&Registry::new()).inspect(|handle| handle.unregister())
        })?);
    }
    add_declaration(owner, Registry::global());
    Ok(Handles(handles.into_iter()))
}

fn add_declaration(owner: &'static Struct, registry: &Registry) {
    let source = (std::ptr::from_ref(owner).addr(), owner.prefix);
    declare_once(registry, source, || declare(owner, &Text::of(&[owner.prefix]), ""));
}

/// Returns the declaration of `owner` under `prefix`, with its own series in `section`.
///
/// A nested struct is declared by itself and then appended, because its expressions are written
/// with its own prefix.
fn declare(owner: &'static Struct, prefix: &Text, section: &str) -> Bundle {
    let without_prefix = |name: &str| keep(name.strip_prefix(prefix.as_str()).unwrap_or(name));
    let (mut series, mut nested_series) = (Vec::new(), Vec::new());
    for field in owner.fields {
        match &field.shape {
            Shape::Metric(leaf) => {
                let entry = Entry::new(field, leaf, owner, prefix);
                let (kind, mut options) = entry.settings();
                if leaf.is_timing && kind == Kind::FloatHistogram {
                    // The panel shows seconds even if the name has no suffix.
                    options.unit = Unit::Seconds;
                }
                let declared = Series::recorded(without_prefix(&entry.name), field.help)
                    .in_section(section)
                    .with_settings(entry.keys(), options)
                    .of(kind, leaf.labels);
                series.push(match field.panel {
                    Some(panel) => panel(declared),
                    None => declared,
                });
            }
            Shape::Nested(nested) => {
                let section = if nested.title.is_empty() { field.identifier } else { nested.title };
                let prefix = field.nested_prefix(nested, prefix);
                nested_series.extend(declare(nested, &prefix, section).series);
            }
        }
    }
    let nested_names =
        Vec::from_iter(nested_series.iter().map(|it| without_prefix(it.full_name())));
    // An empty title would be replaced by the prefix.
    let is_untitled = owner.title.is_empty() && owner.prefix.is_empty();
    let title = if is_untitled { owner.name } else { owner.title };
    let names = (owner.prefix, prefix.as_str(), &[&nested_names[..]][..]);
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
