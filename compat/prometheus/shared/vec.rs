//! Vectors: metrics with one series for each combination of label values.

use super::metric::family;
use crate::core::{Collector, Desc, Describer, Metric};
use crate::proto::{MetricFamily, MetricType};
use crate::{Error, Result};
use std::collections::HashMap;
use std::fmt;
use std::hash::BuildHasher;
use std::sync::Arc;
use tachometer_engine::adapter::LabelMap;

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
}

/// Implements [`MetricVecBuilder::build`] by the method `series`.
macro_rules! build_by_series {
    () => {
        by_version! {
            v13 {
                fn build(&self, opts: &Self::P, vals: &[&str]) -> Result<Self::M> {
                    self.series(opts, vals)
                }
            }
            v14 {
                fn build<V: AsRef<str>>(&self, opts: &Self::P, vals: &[V]) -> Result<Self::M> {
                    self.series(opts, vals)
                }
            }
        }
    };
}
pub(crate) use build_by_series;

/// A metric with one series for each combination of label values. There is no limit on their number.
///
/// Finding an existing series takes no lock. Clones share the same series.
#[derive(Clone)]
pub struct MetricVec<T: MetricVecBuilder>(Arc<Inner<T>>);

struct Inner<T: MetricVecBuilder> {
    series: LabelMap<T::M>,
    desc: Desc,
    metric_type: MetricType,
    builder: T,
    opts: T::P,
}

/// The methods that take label values, which are generic over their type from version 0.14 on.
macro_rules! label_methods {
    ([$($list:tt)*] [$($map:tt)*] $value:ty, $labels:ty) => {
        /// Returns the series with the label values `vals`, and creates it if necessary.
        ///
        /// Returns an error if the number of values is wrong.
        #[inline]
        pub fn get_metric_with_label_values<$($list)*>(&self, vals: &[$value]) -> Result<T::M> {
            self.0.series.get(vals).map_or_else(|| self.create_series(vals), Ok)
        }

        /// Like [`get_metric_with_label_values`](Self::get_metric_with_label_values), with values by label name.
        pub fn get_metric_with<$($map)*>(&self, labels: &$labels) -> Result<T::M> {
            self.get_metric_with_label_values(&self.in_order(labels)?)
        }

        /// Like [`get_metric_with_label_values`](Self::get_metric_with_label_values), but panics on an error.
        #[inline]
        #[track_caller]
        pub fn with_label_values<$($list)*>(&self, vals: &[$value]) -> T::M {
            match self.0.series.get(vals) {
                Some(series) => series,
                None => self.expect(self.create_series(vals)),
            }
        }

        /// Like [`get_metric_with`](Self::get_metric_with), but panics on an error.
        #[track_caller]
        pub fn with<$($map)*>(&self, labels: &$labels) -> T::M {
            self.expect(self.get_metric_with(labels))
        }

        /// Removes the series with the label values `vals`. Its handles keep working, but are no longer exported.
        ///
        /// Returns an error if there is no such series.
        pub fn remove_label_values<$($list)*>(&self, vals: &[$value]) -> Result<()> {
            self.0.desc.check_width(vals.len())?;
            if self.0.series.remove(vals) {
                return Ok(());
            }
            let values: Vec<&str> = vals.iter().map(AsRef::as_ref).collect();
            Err(Error::Msg(format!("{:?} has no series {values:?}", self.0.desc.fq_name)))
        }

        /// Like [`remove_label_values`](Self::remove_label_values), with values by label name.
        pub fn remove<$($map)*>(&self, labels: &$labels) -> Result<()> {
            self.remove_label_values(&self.in_order(labels)?)
        }
    };
}

impl<T: MetricVecBuilder> MetricVec<T> {
    /// Creates an empty vector whose series are made by `new_metric`.
    pub fn create(metric_type: MetricType, new_metric: T, opts: T::P) -> Result<MetricVec<T>> {
        let (desc, series) = (opts.describe()?, LabelMap::default());
        Ok(MetricVec(Arc::new(Inner { series, desc, metric_type, builder: new_metric, opts })))
    }

    by_version! {
        v13 { label_methods!([] [] &str, HashMap<&str, &str>); }
        v14 { label_methods!([V: AsRef<str>] [V: AsRef<str>, S: BuildHasher] V, HashMap<&str, V, S>); }
    }

    /// Removes all series.
    pub fn reset(&self) {
        self.0.series.clear();
    }

    #[cold]
    fn create_series(&self, values: &[impl AsRef<str>]) -> Result<T::M> {
        self.0.desc.check_width(values.len())?;
        let values: Vec<&str> = values.iter().map(AsRef::as_ref).collect();
        let series = self.0.builder.build(&self.0.opts, &values)?;
        Ok(self.0.series.insert(&values, series, usize::MAX).expect("the map has no limit"))
    }

    #[track_caller]
    fn expect(&self, series: Result<T::M>) -> T::M {
        match series {
            Ok(series) => series,
            Err(error) => panic!("no series of {:?}: {error:?}", self.0.desc.fq_name),
        }
    }

    /// The values of `labels`, in the order of the vector's label names.
    fn in_order<'a>(
        &self,
        labels: &'a HashMap<&str, impl AsRef<str>, impl BuildHasher>,
    ) -> Result<Vec<&'a str>> {
        let desc = &self.0.desc;
        desc.check_width(labels.len())?;
        let value = |name: &String| {
            let found = labels.iter().find(|(key, _)| *key == name);
            let missing = || Error::Msg(format!("{:?} needs the label {name:?}", desc.fq_name));
            found.map(|(_, value)| value.as_ref()).ok_or_else(missing)
        };
        desc.variable_labels.iter().map(value).collect()
    }
}

impl<T: MetricVecBuilder> Collector for MetricVec<T> {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.0.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let metrics = self.0.series.read_all(|_, series| series.metric());
        vec![family(&self.0.desc, self.0.metric_type, metrics)]
    }
}

impl<T: MetricVecBuilder> fmt::Debug for MetricVec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MetricVec").field(&self.0.desc.fq_name).finish()
    }
}

/// Writes what counters and gauges have in common. `$name` wraps an `Arc` of something with an `identity`.
macro_rules! scalar_metric {
    ($name:ident, $builder:ident, $metric_type:ident, $set:ident) => {
        impl<P: Atomic> $name<P> {
            /// Creates a metric with a name and a help text. Returns an error if either is invalid.
            pub fn new<S1: Into<String>, S2: Into<String>>(name: S1, help: S2) -> Result<Self> {
                Self::with_opts(Opts::new(name, help))
            }

            /// Creates a metric from options. Returns an error if they are invalid.
            pub fn with_opts(opts: Opts) -> Result<Self> {
                Identity::new(&OnceLock::new(), &opts, &[""; 0]).map(Self::of)
            }
        }

        impl<P: Atomic> Clone for $name<P> {
            #[inline]
            fn clone(&self) -> Self {
                Self(self.0.clone())
            }
        }

        impl<P: Atomic> Metric for $name<P> {
            fn metric(&self) -> proto::Metric {
                let mut metric = self.0.identity.metric();
                metric.$set().set_value(self.get().into_f64());
                metric
            }
        }

        impl<P: Atomic> Collector for $name<P> {
            fn desc(&self) -> Vec<&Desc> {
                vec![&self.0.identity.desc]
            }

            fn collect(&self) -> Vec<proto::MetricFamily> {
                vec![family(&self.0.identity.desc, MetricType::$metric_type, [self.metric()])]
            }
        }

        /// Creates the series of one vector.
        #[derive(Debug)]
        pub struct $builder<P: Atomic>(OnceLock<Arc<Desc>>, std::marker::PhantomData<P>);

        impl<P: Atomic> $builder<P> {
            fn series(&self, opts: &Opts, values: &[impl AsRef<str>]) -> Result<$name<P>> {
                Identity::new(&self.0, opts, values).map($name::of)
            }
        }

        impl<P: Atomic> Clone for $builder<P> {
            fn clone(&self) -> Self {
                Self(self.0.clone(), self.1)
            }
        }

        impl<P: Atomic> MetricVecBuilder for $builder<P> {
            type M = $name<P>;
            type P = Opts;
            super::vec::build_by_series!();
        }

        impl<P: Atomic> MetricVec<$builder<P>> {
            /// Creates an empty vector with the given label names. Returns an error if the options or names are invalid.
            pub fn new(opts: Opts, label_names: &[&str]) -> Result<Self> {
                let builder = $builder(OnceLock::new(), std::marker::PhantomData);
                Self::create(MetricType::$metric_type, builder, opts.with_label_names(label_names))
            }
        }
    };
}
pub(crate) use scalar_metric;
