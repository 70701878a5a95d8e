//! Vectors: metrics with one series for each combination of label values.

use super::metric::{Native, family_message};
use crate::core::{Collector, Desc, Describer, Metric};
use crate::proto::{MetricFamily, MetricType};
use crate::{Error, Result};
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::hash::BuildHasher;
use std::sync::Arc;
use tachometer_engine::standalone::{self, ForkLock, Series, SeriesMap, Totals, Type};

/// Creates the series of a [`MetricVec`].
pub trait MetricVecBuilder: Send + Sync + Clone {
    /// The type of a series.
    type M: Metric + 'static;
    /// The type of the options.
    type P: Describer + Sync + Send + Clone;

    by_version! {
        v13 {
            /// Creates the series with the given label values.
            fn build(&self, opts: &Self::P, vals: &[&str]) -> Result<Self::M>;
        }
        v14 {
            /// Creates the series with the given label values.
            fn build<V: AsRef<str>>(&self, opts: &Self::P, vals: &[V]) -> Result<Self::M>;
        }
    }

    /// Returns the series type if tachometer's engine can create the vector's series itself. If
    /// this returns `Some`, `build` is never called.
    #[doc(hidden)]
    fn tachometer_type(_: &Self::P) -> Option<Private<Type>> {
        None
    }

    /// Wraps a series of the type that `tachometer_type` returned.
    #[doc(hidden)]
    fn tachometer_handle(_: Private<Arc<Series>>) -> Self::M {
        unreachable!("only the builders of this crate have a type")
    }
}

/// A wrapper that other crates cannot name or construct, so they cannot override the hidden methods
/// of [`MetricVecBuilder`].
#[derive(Debug)]
pub struct Private<T>(pub(crate) T);

/// Implements [`MetricVecBuilder::build`] by calling the builder's `build_series` method.
macro_rules! impl_build {
    () => {
        by_version! {
            v13 {
                fn build(&self, opts: &Self::P, vals: &[&str]) -> Result<Self::M> {
                    self.build_series(opts, vals)
                }
            }
            v14 {
                fn build<V: AsRef<str>>(&self, opts: &Self::P, vals: &[V]) -> Result<Self::M> {
                    self.build_series(opts, vals)
                }
            }
        }
    };
}
pub(crate) use impl_build;

/// A metric with one series for each combination of label values. There is no limit on the number
/// of series.
///
/// Finding an existing series takes no lock. Clones share the same series.
#[derive(Clone)]
pub struct MetricVec<T: MetricVecBuilder>(Arc<Inner<T>>);

struct Inner<T: MetricVecBuilder> {
    series: Storage<T::M>,
    desc: Arc<Desc>,
    metric_type: MetricType,
    builder: T,
    opts: T::P,
}

enum Storage<M> {
    /// Series that tachometer's engine creates and stores.
    Engine(Arc<SeriesMap>),
    /// Series that use another crate's builder or number type. They are stored separately, because
    /// that crate's code must not run during the engine's lookups.
    Custom(ForkLock<BTreeMap<Vec<String>, Arc<M>>>),
}

// No application code runs while a map is being changed, so a panic cannot corrupt it.
impl<M> std::panic::UnwindSafe for Storage<M> {}
impl<M> std::panic::RefUnwindSafe for Storage<M> {}

fn to_strings(values: &[impl AsRef<str>]) -> Vec<String> {
    values.iter().map(|value| value.as_ref().to_owned()).collect()
}

/// Defines the methods that take label values. Since version 0.14, they are generic over the value
/// type.
///
/// The methods that take a slice have the generic parameters `$list` and the element type `$value`.
/// The methods that take a map have the generic parameters `$map` and the map type `$labels`.
macro_rules! label_methods {
    ([$($list:tt)*] [$($map:tt)*] $value:ty, $labels:ty) => {
        /// Returns the series with the label values `vals`, and creates it if necessary.
        ///
        /// Returns an error if the number of values is wrong.
        #[inline(always)]
        pub fn get_metric_with_label_values<$($list)*>(&self, vals: &[$value]) -> Result<T::M> {
            match self.find(vals) {
                Some(series) => Ok(T::tachometer_handle(Private(series))),
                None => self.find_or_create(vals),
            }
        }

        /// Like [`get_metric_with_label_values`](Self::get_metric_with_label_values), with values
        /// by label name.
        pub fn get_metric_with<$($map)*>(&self, labels: &$labels) -> Result<T::M> {
            self.with_values_in_order(labels, |values| self.get_metric_with_label_values(values))
        }

        /// Like [`get_metric_with_label_values`](Self::get_metric_with_label_values), but panics on
        /// an error.
        #[inline(always)]
        #[track_caller]
        pub fn with_label_values<$($list)*>(&self, vals: &[$value]) -> T::M {
            match self.find(vals) {
                Some(series) => T::tachometer_handle(Private(series)),
                None => self.expect_series(self.find_or_create(vals)),
            }
        }

        /// Like [`get_metric_with`](Self::get_metric_with), but panics on an error.
        #[track_caller]
        pub fn with<$($map)*>(&self, labels: &$labels) -> T::M {
            self.expect_series(self.get_metric_with(labels))
        }

        /// Removes the series with the label values `vals`. Its handles keep working, but are no
        /// longer exported.
        ///
        /// Returns an error if there is no such series.
        pub fn remove_label_values<$($list)*>(&self, vals: &[$value]) -> Result<()> {
            self.0.desc.check_label_count(vals.len())?;
            let values: Vec<&str> = vals.iter().map(AsRef::as_ref).collect();
            if self.remove_series(&values) {
                return Ok(());
            }
            Err(Error::Msg(format!("{:?} has no series {values:?}", self.0.desc.fq_name)))
        }

        /// Like [`remove_label_values`](Self::remove_label_values), with values by label name.
        pub fn remove<$($map)*>(&self, labels: &$labels) -> Result<()> {
            self.with_values_in_order(labels, |values| self.remove_label_values(values))
        }
    };
}

impl<T: MetricVecBuilder> MetricVec<T> {
    /// Creates an empty vector whose series are made by `new_metric`.
    pub fn create(metric_type: MetricType, new_metric: T, opts: T::P) -> Result<MetricVec<T>> {
        let desc = Arc::new(opts.describe()?);
        let series = match T::tachometer_type(&opts) {
            Some(Private(value_type)) => {
                Storage::Engine(Arc::new(SeriesMap::new(value_type, desc.clone())))
            }
            None => Storage::Custom(ForkLock::default()),
        };
        Ok(MetricVec(Arc::new(Inner { series, desc, metric_type, builder: new_metric, opts })))
    }

    by_version! {
        v13 { label_methods!([] [] &str, HashMap<&str, &str>); }
        v14 { label_methods!([V: AsRef<str>] [V: AsRef<str>, S: BuildHasher] V, HashMap<&str, V, S>); }
    }

    /// Removes all series.
    pub fn reset(&self) {
        match &self.0.series {
            Storage::Engine(map) => map.clear(),
            Storage::Custom(map) => {
                // The series are dropped after the lock is released.
                let _removed = std::mem::take(&mut *map.lock());
            }
        }
    }

    fn remove_series(&self, values: &[&str]) -> bool {
        match &self.0.series {
            Storage::Engine(map) => map.remove(values),
            Storage::Custom(map) => {
                // The series is dropped after the lock is released.
                let removed = map.lock().remove(&to_strings(values));
                removed.is_some()
            }
        }
    }

    /// Returns an existing series of the engine. The caller wraps it in a handle. If a function that
    /// is not inlined returned the handle, the caller would copy it with loads that are wider than
    /// the stores that wrote it, which stalls the CPU.
    #[inline(always)]
    fn find(&self, values: &[impl AsRef<str>]) -> Option<Arc<Series>> {
        match &self.0.series {
            Storage::Engine(map) => map.get(values),
            Storage::Custom(_) => None,
        }
    }

    #[cold]
    #[inline(never)]
    fn find_or_create(&self, values: &[impl AsRef<str>]) -> Result<T::M> {
        self.0.desc.check_label_count(values.len())?;
        let values: Vec<&str> = values.iter().map(AsRef::as_ref).collect();
        match &self.0.series {
            Storage::Engine(map) => Ok(T::tachometer_handle(Private(map.get_or_create(&values)))),
            Storage::Custom(map) => {
                let key = to_strings(&values);
                let existing = map.lock().get(&key).cloned();
                // Clone the metric after unlocking, because its `clone` is the application's code.
                if let Some(series) = existing {
                    return Ok(T::M::clone(&series));
                }
                // Build outside the lock. If another thread inserts the series first, `new` is
                // dropped after the lock is released.
                let new = Arc::new(self.0.builder.build(&self.0.opts, &values)?);
                let mut map = map.lock();
                let series = map.entry(key).or_insert_with(|| new.clone()).clone();
                drop(map);
                Ok(T::M::clone(&series))
            }
        }
    }

    fn native(&self, map: &Arc<SeriesMap>) -> Native {
        let metric = standalone::Metric::Many(map.clone());
        Native { metric, desc: self.0.desc.clone(), metric_type: self.0.metric_type }
    }

    #[inline(never)]
    #[track_caller]
    fn expect_series(&self, series: Result<T::M>) -> T::M {
        match series {
            Ok(series) => series,
            Err(error) => panic!("no series of {:?}: {error:?}", self.0.desc.fq_name),
        }
    }

    /// Calls `f` with the values of `labels`, in the order of the vector's label names.
    fn with_values_in_order<R>(
        &self,
        labels: &HashMap<&str, impl AsRef<str>, impl BuildHasher>,
        f: impl FnOnce(&[&str]) -> Result<R>,
    ) -> Result<R> {
        /// A lookup with more labels than this allocates.
        const LABELS_ON_STACK: usize = 16;
        let desc = &self.0.desc;
        desc.check_label_count(labels.len())?;
        let (mut on_stack, mut on_heap) = ([""; LABELS_ON_STACK], Vec::new());
        let values = on_stack.get_mut(..labels.len()).unwrap_or_else(|| {
            on_heap.resize(labels.len(), "");
            &mut on_heap[..]
        });
        for (value, name) in values.iter_mut().zip(&desc.variable_labels) {
            let entry = labels.iter().find(|(key, _)| *key == name);
            let missing = || Error::Msg(format!("{:?} needs the label {name:?}", desc.fq_name));
            *value = entry.ok_or_else(missing)?.1.as_ref();
        }
        f(values)
    }
}

impl<T: MetricVecBuilder> Collector for MetricVec<T> {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.0.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        match &self.0.series {
            Storage::Engine(map) => {
                let native = self.native(map);
                let series = native.metric.series();
                let totals = Totals::of(&series);
                vec![native.read(series, &totals)]
            }
            Storage::Custom(map) => {
                let map = map.lock();
                let series: Vec<_> = map.values().cloned().collect();
                drop(map);
                let metrics = series.iter().map(|series| series.metric());
                vec![family_message(&self.0.desc, self.0.metric_type, metrics)]
            }
        }
    }

    fn tachometer_series(&self) -> Option<Native> {
        match &self.0.series {
            Storage::Engine(map) => Some(self.native(map)),
            Storage::Custom(_) => None,
        }
    }
}

impl<T: MetricVecBuilder> fmt::Debug for MetricVec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MetricVec").field(&self.0.desc.fq_name).finish()
    }
}
