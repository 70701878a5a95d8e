//! Bundles: [`bundle!`](crate::bundle) declares a struct of handles together with the names, units,
//! help texts and labels of its metrics. The macro generates the struct, a function that returns
//! the declaration as data, and a list with a [`Field`] for each metric. [`Fields::register`],
//! which all bundles share, registers the metrics in that list.

use super::builder::MetricBuilder;
use super::family::Metric;
use super::family::element::Element;
use super::family::enums::{EnumLabels, LabelEnum};
use super::state_set::StateSet;
use crate::declaration::{Bundle, Label};
use crate::registry::{declare_once, with_new_owner};
use crate::{
    Counter, EnumFamily, Error, FloatCounter, FloatHistogram, Gauge, Histogram, IntGauge,
    IntHistogram, Kind, Registry, Summary, Timing, UpDownCounter,
};
use std::any::Any;
use std::cell::LazyCell;
use tachometer_model::layout::next_id;

/// Removes a [`bundle!`](crate::bundle) from its registry.
///
/// Prefer to register the bundle through a [scope](Registry::scope) and [unregister the
/// scope](Registry::unregister), which also removes the component's callbacks and other metrics.
/// Use this trait to remove only a part of a scope.
///
/// This is a trait so that an application can still define its own `unregister` method on a bundle.
pub trait Unregister {
    /// Unregisters every metric of the bundle. Their final values appear in one more snapshot, and
    /// the bundle can be registered again.
    ///
    /// Each call of `register` makes an owner, which the clones of its result share. A series ends with
    /// its last owner, so a bundle can be registered before the one that it replaces is unregistered.
    fn unregister(&self);
}

/// A type that can be a field of a [`bundle!`](crate::bundle): any handle or family.
#[doc(hidden)]
pub trait BundleField: Sized {
    /// The kind of its series.
    const KIND: Kind;

    /// Returns the labels of its series. `keys` names the labels whose values are known only at run
    /// time.
    fn labels(keys: &[String]) -> Vec<Label>;

    /// Registers the metric as this type.
    ///
    /// # Errors
    /// See [`MetricBuilder::counter`].
    fn from_builder(metric: MetricBuilder<'_>) -> Result<Self, Error>;

    /// Calls [`FamilyOf::forget`](crate::FamilyOf::forget) on a family with dynamic labels. The default implementation does
    /// nothing.
    fn forget(&self, _label: &str, _value: &str) {}

    /// Unregisters the field's series. The default implementation does nothing.
    fn unregister_field(&self) {}
}

/// Implements [`BundleField`] for a handle type that has one series. `$register` is the builder
/// method that returns such a handle.
macro_rules! single_series_field {
    ($handle:ident, $register:path) => {
        impl BundleField for $handle {
            const KIND: Kind = $handle::SERIES_KIND;
            fn labels(_: &[String]) -> Vec<Label> {
                Vec::new()
            }
            fn from_builder(metric: MetricBuilder<'_>) -> Result<Self, Error> {
                $register(metric)
            }
            fn unregister_field(&self) {
                self.unregister();
            }
        }
    };
}
single_series_field!(Counter, MetricBuilder::counter);
single_series_field!(UpDownCounter, MetricBuilder::up_down_counter);
single_series_field!(Gauge, MetricBuilder::gauge);
single_series_field!(IntGauge, MetricBuilder::int_gauge);
single_series_field!(Timing, MetricBuilder::timing);
single_series_field!(IntHistogram, MetricBuilder::declared_int_histogram);
single_series_field!(Histogram, MetricBuilder::histogram);
single_series_field!(Summary, MetricBuilder::summary);
single_series_field!(FloatCounter, MetricBuilder::float_counter);
single_series_field!(FloatHistogram, MetricBuilder::declared_float_histogram);

impl<S: LabelEnum> BundleField for StateSet<S> {
    const KIND: Kind = Kind::StateSet;
    /// A state set has one label, which is named after the metric. The name is left empty here, and
    /// the declaration fills it in later.
    fn labels(_: &[String]) -> Vec<Label> {
        vec![Label { name: String::new(), values: Some(S::VALUES) }]
    }
    fn from_builder(metric: MetricBuilder<'_>) -> Result<Self, Error> {
        metric.state_set()
    }
    fn unregister_field(&self) {
        self.unregister();
    }
}

impl<M: Metric, L: EnumLabels> BundleField for EnumFamily<M, L> {
    const KIND: Kind = M::KIND;
    fn labels(_: &[String]) -> Vec<Label> {
        L::labels()
    }
    fn from_builder(metric: MetricBuilder<'_>) -> Result<Self, Error> {
        metric.enum_family()
    }
    fn unregister_field(&self) {
        self.unregister();
    }
}

/// A [`BundleField`] whose type is erased.
#[doc(hidden)]
pub trait AnyField: Any {
    /// See [`BundleField::unregister_field`].
    fn unregister_any(&self);
}

impl<F: BundleField + 'static> AnyField for F {
    fn unregister_any(&self) {
        self.unregister_field();
    }
}

/// Registers a metric as the field type `F`, and returns the boxed handle.
#[doc(hidden)]
pub fn field<F: BundleField + 'static>(
    metric: MetricBuilder<'_>,
) -> Result<Box<dyn AnyField>, Error> {
    Ok(Box::new(F::from_builder(metric)?))
}

/// How to register one field of a bundle.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// The name without the prefix.
    pub name: &'static str,
    /// The field's doc comment, which becomes the help text.
    pub comment: &'static str,
    /// Applies the settings of the declaration.
    pub configure: for<'a> fn(MetricBuilder<'a>) -> MetricBuilder<'a>,
    /// The function [`field`], instantiated for this field's type.
    pub register: fn(MetricBuilder<'_>) -> Result<Box<dyn AnyField>, Error>,
}

/// The names and handles of a bundle's fields, in declaration order. Their types are erased so that all
/// bundles share one registration loop.
#[doc(hidden)]
#[allow(missing_debug_implementations)]
pub struct Fields(std::vec::IntoIter<(String, Box<dyn AnyField>)>);

impl Fields {
    /// Registers the `fields` of a bundle under `prefix`, or none of them.
    ///
    /// `declaration` builds the bundle's declaration, with its panels and alerts. It costs about
    /// as much as the registration, so it is called only if the registry does not have the
    /// declaration yet, or if a metric's name has the form `level:metric:operation`.
    ///
    /// # Errors
    /// See [`MetricBuilder::counter`].
    pub fn register(
        registry: &Registry,
        (_name, prefix): (&str, &str),
        declaration: fn(&str) -> Bundle,
        adjust: &dyn for<'a> Fn(MetricBuilder<'a>) -> MetricBuilder<'a>,
        fields: &[Field],
    ) -> Result<Fields, Error> {
        let registry = &with_new_owner(registry);
        let bundle = LazyCell::new(|| declaration(prefix));
        let (mut handles, first_id) = (Vec::with_capacity(fields.len()), next_id());
        for (index, field) in fields.iter().enumerate() {
            // A name in the style of a recording rule, `level:metric:operation`, does not start
            // with the prefix. The declaration puts the prefix in the right place.
            let full_name = if field.name.contains(':') {
                bundle.series()[index].full_name().to_owned()
            } else {
                [prefix, field.name].concat()
            };
            let metric = (field.configure)(registry.metric(full_name, field.comment.trim()));
            let metric = adjust(metric);
            let name = metric.name.clone();
            match (field.register)(metric) {
                Ok(handle) => handles.push((name, handle)),
                Err(error) => {
                    handles.retain(|(name, _)| !registry.had_series_before(name, first_id));
                    handles.iter().for_each(|(_, handle)| handle.unregister_any());
                    return Err(error);
                }
            }
        }
        declare_once(registry, (declaration as usize, prefix), || Bundle::clone(&bundle));
        Ok(Fields(handles.into_iter()))
    }

    /// Returns the next field. `F` must be the type that the field was registered as. The macro
    /// ensures this by taking the fields in the order in which it listed them.
    ///
    /// `extern "C"` guarantees that this does not unwind, so the caller needs no code to drop the
    /// fields that it has already taken.
    #[allow(improper_ctypes_definitions, reason = "called by Rust only")]
    #[inline(never)]
    pub extern "C" fn take<F: 'static>(&mut self) -> F {
        match self.0.next().map(|(_, field)| (field as Box<dyn Any>).downcast()) {
            Some(Ok(field)) => *field,
            _ => unreachable!("each field was registered as its type"),
        }
    }
}

/// Declares a struct of metric handles.
///
/// Each field is one metric. The field's doc comment is the help text, and its type determines the
/// metric type.
///
/// - The metric's name can be followed by settings, which are methods of
///   [`MetricBuilder`](crate::MetricBuilder).
/// - After `=>`, methods of [`declare::Series`](crate::declare::Series) declare the question that
///   the metric answers, its panel and its alerts.
/// - A heading such as `"Memory":` before a field starts a new section of the bundle's dashboard.
/// - After its doc comment, a field can have `#[cfg(…)]`, and the struct `#[non_exhaustive]`.
/// - A `derived` block after the struct declares series that recording rules compute from other
///   series.
///
/// The first string after the struct's name is the prefix of all metric names, which can be
/// replaced at registration. An optional second string is the bundle's title. The strings can be
/// followed by `; beside OtherMetrics`, with one or more bundles that are registered under the same
/// prefix. Expressions can then refer to the series of those bundles.
///
/// The macro also generates these associated items:
///
/// - `register(&registry)` registers every metric, or reuses an identical registration. A
///   [scope](crate::Registry::scope) adds constant labels to the whole bundle, so it can be
///   registered once per group, shard or tenant.
/// - `register_as(&registry, prefix, adjust)` does the same with another prefix, and passes each
///   metric through `adjust`, for example to change its precision.
/// - `NAMES` lists the names without the prefix, in declaration order.
/// - `forget(label, value)` removes the series with that label value. See
///   [`FamilyOf::forget`](crate::FamilyOf::forget).
/// - [`Unregister::unregister`](crate::Unregister::unregister) removes all series of the bundle.
/// - `declaration()` and `declaration_as(prefix)` return the declaration as data. See
///   [`declare`](crate::declare), which also has an example with panels and alerts.
///
/// ```
/// use tachometer::{Counter, EnumFamily, FamilyOf, Histogram, Registry, Unit};
/// tachometer::labels! { pub enum Outcome("outcome") { Ok = "ok", Failed = "failed" } }
/// tachometer::bundle! {
///     /// What a store records.
///     pub struct StoreMetrics("store_") {
///         /// Reads by outcome.
///         pub reads: EnumFamily<Counter, Outcome> = "reads_total";
///         /// How long a write took.
///         pub write: Histogram = "write_duration_seconds", unit(Unit::Nanoseconds);
///         /// Bytes written by table.
///         pub bytes: FamilyOf<Counter, String> = "bytes_total", unit(Unit::Bytes), keys(["table"]);
///     }
/// }
/// let registry = Registry::new();
/// let store = StoreMetrics::register(&registry.scope([("shard", "7")])?)?;
/// store.reads.at(Outcome::Ok).inc();
/// store.bytes.at("orders").add(512);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[macro_export]
macro_rules! bundle {
    ($(#[doc = $about:literal])* $(#[non_exhaustive $($nothing:tt)?])? $vis:vis struct $bundle:ident($prefix:literal $(, $title:literal)? $(; beside $($sibling:ty),+)?) {
        $($($section:literal:)?
          $(#[doc = $help:literal])+
          $(#[cfg($($cfg:tt)+)])*
          $field_vis:vis $field:ident: $type:ty = $name:literal $(, $setting:ident($($value:expr),*))*
          $(=> $($method:ident($($argument:expr),* $(,)?)),+)?;)+
    }
    $(derived {
        $($($derived_section:literal:)?
          $(#[doc = $derived_help:literal])+
          $derived_name:literal = $expression:expr $(, $derived_setting:ident($($derived_value:expr),*))*
          $(=> $($derived_method:ident($($derived_argument:expr),* $(,)?)),+)?;)+
    })?) => {
        $(#[doc = $about])*
        $(#[non_exhaustive $($nothing)?])?
        #[derive(Clone, Debug)]
        $vis struct $bundle {
            $($(#[doc = $help])+ $(#[cfg($($cfg)+)])* $field_vis $field: $type,)+
        }

        impl $crate::Unregister for $bundle {
            #[inline]
            fn unregister(&self) {
                $($(#[cfg($($cfg)+)])* <$type as $crate::declare::BundleField>::unregister_field(&self.$field);)+
            }
        }

        #[allow(dead_code)]
        impl $bundle {
            /// The default prefix of every metric name.
            pub const PREFIX: &'static str = $prefix;
            /// The names of all metrics, without the prefix, in declaration order.
            pub const NAMES: &'static [&'static str] = &[$($(#[cfg($($cfg)+)])* $name),+];

            /// Registers every metric of the bundle, or reuses an identical registration.
            ///
            /// # Errors
            /// Returns an error if a metric is already registered with a different definition, or
            /// if there are too many series. The series that the call has created then end.
            #[inline]
            pub fn register(registry: &$crate::Registry) -> ::core::result::Result<Self, $crate::Error> {
                Self::register_as(registry, Self::PREFIX, |metric| metric)
            }

            /// Registers every metric under `prefix`, after passing it through `adjust`.
            ///
            /// # Errors
            /// Returns the errors of `register`, or an error if the prefix produces an invalid
            /// name.
            #[inline]
            pub fn register_as(
                registry: &$crate::Registry,
                prefix: &str,
                adjust: impl for<'a> Fn($crate::MetricBuilder<'a>) -> $crate::MetricBuilder<'a>,
            ) -> ::core::result::Result<Self, $crate::Error> {
                // A separate function, so that it is compiled once rather than for each `adjust`.
                #[inline]
                fn from_fields(mut fields: $crate::declare::Fields) -> $bundle {
                    $bundle { $($(#[cfg($($cfg)+)])* $field: fields.take(),)+ }
                }
                let fields = const { &[$($(#[cfg($($cfg)+)])* $crate::declare::Field {
                    name: $name,
                    comment: concat!($($help),+),
                    configure: |metric| {
                        $(let metric = $crate::bundle!(@configure metric, $setting($($value),*));)*
                        $($(let metric = $crate::bundle!(@configure metric, $method($($argument),*));)+)?
                        metric
                    },
                    register: $crate::declare::field::<$type>,
                }),+] };
                let bundle = (stringify!($bundle), prefix);
                $crate::declare::Fields::register(registry, bundle, Self::declaration_as, &adjust, fields)
                .map(from_fields)
            }

            /// Removes all series whose label `label` is `value`, once they have no handles and are
            /// no longer updated.
            #[inline]
            pub fn forget(&self, label: &str, value: &str) {
                $($(#[cfg($($cfg)+)])* <$type as $crate::declare::BundleField>::forget(&self.$field, label, value);)+
            }

            /// Returns the bundle's declaration as data.
            #[inline]
            pub fn declaration() -> $crate::declare::Bundle {
                Self::declaration_as(Self::PREFIX)
            }

            /// Returns the bundle's declaration as data, with another prefix.
            #[inline]
            pub fn declaration_as(prefix: &str) -> $crate::declare::Bundle {
                let mut series = ::std::vec::Vec::with_capacity(Self::NAMES.len());
                $($(#[cfg($($cfg)+)])*
                series.push(
                    $crate::declare::Series::recorded($name, concat!($($help),+))
                        $(.in_section($section))?
                        $(.$setting($($value),*))*
                        .of(<$type as $crate::declare::BundleField>::KIND, <$type as $crate::declare::BundleField>::labels)
                        $($(.$method($($argument),*))+)?
                );)+
                $($(series.push(
                    $crate::declare::Series::derived($derived_name, concat!($($derived_help),+), $expression)
                        $(.in_section($derived_section))?
                        $(.$derived_setting($($derived_value),*))*
                        $($(.$derived_method($($derived_argument),*))+)?
                );)+)?
                $crate::declare::Bundle::new(
                    (stringify!($bundle), concat!($($title)?), concat!($($about),*)),
                    (Self::PREFIX, prefix, &[$($(<$sibling>::NAMES),+)?]),
                    series,
                )
            }
        }
    };
    (@configure $metric:ident, unit $arguments:tt) => { $metric.unit $arguments };
    (@configure $metric:ident, label $arguments:tt) => { $metric.label $arguments };
    (@configure $metric:ident, keys $arguments:tt) => { $metric.keys $arguments };
    (@configure $metric:ident, precision $arguments:tt) => { $metric.precision $arguments };
    (@configure $metric:ident, buckets $arguments:tt) => { $metric.buckets $arguments };
    (@configure $metric:ident, limit $arguments:tt) => { $metric.limit $arguments };
    (@configure $metric:ident, expire_after $arguments:tt) => { $metric.expire_after $arguments };
    // The other methods of `Series` do not affect the registration.
    (@configure $metric:ident, $other:ident $arguments:tt) => { $metric };
}
