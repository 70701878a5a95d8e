//! A derived struct as constant data, and the rule that gives its metrics their names.

use super::text::Text;
use crate::declaration::{Label, Series};
use crate::options::Encoding;
use crate::{BundleField, Error, Kind, MetricBuilder, Precision, Unit};
use std::any::Any;
use std::time::Duration;

/// A struct that derives `Metrics`. The fields are its name, its doc comment and its attributes.
#[derive(Debug)]
#[allow(missing_docs)]
pub struct Struct {
    pub name: &'static str,
    pub help: &'static str,
    /// Empty, or ends in `_`.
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
    pub(super) kind: Kind,
    /// Whether its series are [`Timing`](crate::Timing)s, whose kind depends on their buckets.
    pub(super) is_timing: bool,
    pub(super) dynamic_labels: Option<DynamicLabels>,
    pub(super) labels: fn(&[String]) -> Vec<Label>,
    pub(super) register: fn(MetricBuilder<'_>) -> Result<Box<dyn Handle>, Error>,
}

/// The labels of a family that finds its series in a table.
#[derive(Clone, Copy, Debug)]
pub(super) struct DynamicLabels {
    pub(super) count: usize,
    /// The names that the type gives, if any.
    pub(super) names: &'static [&'static str],
    /// Empty if all labels are strings.
    pub(super) encodings: &'static [Encoding],
}

/// A registered field whose type is erased, so that all structs share the code that registers.
pub(super) trait Handle: Any {
    fn unregister(&self);
}

impl<F: BundleField + 'static> Handle for F {
    fn unregister(&self) {
        self.unregister_field();
    }
}

impl Leaf {
    pub(super) const fn of<F: BundleField + 'static>() -> Leaf {
        Leaf {
            kind: F::KIND,
            is_timing: false,
            dynamic_labels: None,
            labels: F::labels,
            register: |metric| Ok(Box::new(F::register(metric)?)),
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
    pub(super) fn take<F: 'static>(&mut self) -> F {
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
            None => Text::of(&[prefix.as_str(), nested.prefix]),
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
