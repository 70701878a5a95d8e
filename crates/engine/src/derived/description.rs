//! A derived struct as constant data, and the rule that gives its metrics their names.

use super::text::Text;
use crate::declaration::{Label, Series};
use crate::options::Encoding;
use crate::record::bundle::BundleField;
use crate::{Error, Kind, Labels, MetricBuilder, Precision, Unit};
use std::any::Any;
use std::borrow::Borrow;
use std::time::Duration;

/// A struct that derives `Metrics`. The fields are its name, its doc comment and its attributes.
#[derive(Debug)]
#[allow(missing_docs)]
pub struct Struct {
    pub name: &'static str,
    pub help: &'static str,
    /// As it was written; see [`as_prefix`].
    pub prefix: &'static str,
    pub title: &'static str,
    pub suffixes: bool,
    /// The fields that are not skipped.
    pub fields: &'static [Field],
}

/// A field of a [`Struct`], with its attributes.
#[derive(Debug)]
#[allow(missing_docs)]
pub struct Field {
    pub identifier: &'static str,
    pub shape: Shape,
    pub help: &'static str,
    pub name: Option<&'static str>,
    pub unit: Option<Unit>,
    pub labels: Option<&'static [&'static str]>,
    pub buckets: Option<&'static [f64]>,
    /// Returns bounds that are not constants.
    pub computed_buckets: Option<fn() -> Vec<f64>>,
    pub quantiles: Option<&'static [f64]>,
    pub window: Option<Duration>,
    pub precision: Option<Precision>,
    pub limit: Option<usize>,
    pub expire_after: Option<Duration>,
    /// Applies the methods that declare the panel and the alerts.
    pub panel: Option<fn(Series) -> Series>,
}

/// What the type of a field says about it.
#[derive(Clone, Copy, Debug)]
pub enum Shape {
    /// One metric.
    Metric(Leaf),
    /// Another derived struct.
    Nested(&'static Struct),
}

/// The type of a field that is one metric.
#[derive(Clone, Copy, Debug)]
pub struct Leaf {
    pub(crate) kind: Kind,
    /// Whether its series are [`Timing`](crate::Timing)s, whose kind depends on their buckets.
    pub(crate) is_timing: bool,
    /// Whether the series are `IntHistogram`s.
    pub(crate) is_whole: bool,
    /// Whether it also exports the gauges `NAME_min` and `NAME_max`.
    pub(crate) has_peaks: bool,
    pub(crate) dynamic_labels: Option<DynamicLabels>,
    pub(crate) labels: fn(&[String]) -> Vec<Label>,
    /// Replaces the usual check before a registration. Returns whether the metric exists.
    pub(crate) check: Option<Step<bool>>,
    pub(crate) register: Step<Box<dyn Handle>>,
}

/// A step of the registration of a field.
pub(crate) type Step<T> = fn(MetricBuilder<'_>, &Field) -> Result<T, Error>;

/// The labels of a family that finds its series in a table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DynamicLabels {
    /// `None` if there is one label for each name.
    pub(crate) count: Option<usize>,
    /// The names that the type gives, if any.
    pub(crate) names: &'static [&'static str],
    /// Empty without a `count`.
    pub(crate) encodings: &'static [Encoding],
}

impl DynamicLabels {
    pub(crate) const fn of<L: Labels>() -> DynamicLabels {
        DynamicLabels { count: L::COUNT, names: L::NAMES, encodings: L::ENCODINGS }
    }
}

/// A registered field whose type is erased, so that all structs share the code that registers.
pub(crate) trait Handle: Any {
    fn unregister(&self);
}

impl<F: BundleField + 'static> Handle for F {
    fn unregister(&self) {
        self.unregister_field();
    }
}

impl Leaf {
    pub(crate) const fn of<F: BundleField + 'static>() -> Leaf {
        Leaf {
            kind: F::KIND,
            is_timing: false,
            is_whole: false,
            has_peaks: false,
            dynamic_labels: None,
            labels: F::labels,
            check: None,
            register: |metric, _| Ok(Box::new(F::from_builder(metric)?)),
        }
    }
}

/// The registered metrics of a struct and of the structs in it, in the order of their fields.
pub struct Handles(pub(super) std::vec::IntoIter<Box<dyn Handle>>);

impl std::fmt::Debug for Handles {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Handles").field(&self.0.len()).finish()
    }
}

impl Handles {
    pub(crate) fn take<F: 'static>(&mut self) -> F {
        let handle: Box<dyn Any> = self.0.next().expect("each field was registered");
        *handle.downcast().expect("each field was registered as its type")
    }
}

/// A type that can be a field of a derived struct.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a metric",
    label = "write `#[metrics(skip)]` before a plain field",
    note = "a field is a handle such as `Counter`, a family, or a struct that derives `Metrics`"
)]
pub trait MetricField: Sized {
    /// Describes the type.
    const SHAPE: Shape;
    /// Takes as many handles as [`Self::SHAPE`] has metrics.
    fn from_handles(handles: &mut Handles) -> Self;
    /// Unregisters the metrics of `field`.
    fn unregister_all(field: &Self);
}

/// A type that can be a field with `#[metrics(skip)]`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no `Default`",
    label = "state the field's value with `#[metrics(skip = …)]`"
)]
pub trait PlainField {
    /// Returns the default.
    fn initial_value() -> Self;
}

#[diagnostic::do_not_recommend]
impl<T: Default> PlainField for T {
    fn initial_value() -> Self {
        T::default()
    }
}

/// Returns `stated` with an underscore at its end, unless it is empty or has one.
pub(super) const fn as_prefix(stated: &str) -> Text {
    let mut prefix = Text::of(&[stated]);
    if !stated.is_empty() && !prefix.ends_with("_") {
        prefix.push("_");
    }
    prefix
}

/// Collects the result of the closure in `buckets = || …`.
pub fn collect_bounds(bounds: impl IntoIterator<Item: Borrow<f64>>) -> Vec<f64> {
    bounds.into_iter().map(|bound| *bound.borrow()).collect()
}

impl Field {
    /// Returns the name of the metric. `prefix` includes that of the field's struct, `owner`.
    pub(super) const fn full_name(&self, leaf: &Leaf, owner: &Struct, prefix: &Text) -> Text {
        let mut name = *prefix;
        if let Some(stated) = self.name {
            name.push(stated);
            return name;
        }
        name.push(self.identifier);
        let is_counter = matches!(leaf.kind, Kind::Counter | Kind::FloatCounter);
        // The unit goes before `_total`.
        let has_total = is_counter && (name.strip("_total") || owner.suffixes);
        let unit = match self.unit {
            Some(unit) => suffix_of(unit),
            None if leaf.is_timing && owner.suffixes => "_seconds",
            None => "",
        };
        if !name.ends_with(unit) {
            name.push(unit);
        }
        if has_total {
            name.push("_total");
        }
        name
    }

    /// Returns the prefix of the metrics of `nested`, which is this field's type.
    pub(super) const fn nested_prefix(&self, nested: &Struct, prefix: &Text) -> Text {
        match self.name {
            Some(stated) => Text::of(&[prefix.as_str(), stated, "_"]),
            None => Text::of(&[prefix.as_str(), as_prefix(nested.prefix).as_str()]),
        }
    }

    /// Returns the names of the dynamic labels.
    pub(super) const fn label_names(&self, leaf: &Leaf) -> &'static [&'static str] {
        match (self.labels, leaf.dynamic_labels) {
            (Some(names), _) | (None, Some(DynamicLabels { names, .. })) => names,
            (None, None) => &[],
        }
    }
}

/// Like [`Unit::suffix`], with the underscore.
pub(super) const fn suffix_of(unit: Unit) -> &'static str {
    match unit {
        Unit::Nanoseconds | Unit::Seconds => "_seconds",
        Unit::Bytes => "_bytes",
        Unit::Ratio => "_ratio",
        _ => "",
    }
}
