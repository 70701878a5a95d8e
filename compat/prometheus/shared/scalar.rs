//! The code that counters and gauges share.

/// Generates the methods that counters and gauges share. `$name` must have the fields `series` and
/// `custom`, and the function `engine_type`.
macro_rules! scalar_metric {
    ($name:ident, $builder:ident, $metric_type:ident) => {
        impl<P: Atomic> $name<P> {
            /// Creates a metric with a name and a help text. Returns an error if either is invalid.
            pub fn new<S1: Into<String>, S2: Into<String>>(name: S1, help: S2) -> Result<Self> {
                Self::with_opts(Opts::new(name, help))
            }

            /// Creates a metric from options. Returns an error if they are invalid.
            pub fn with_opts(opts: Opts) -> Result<Self> {
                $builder(std::marker::PhantomData).build_series(&opts, &[""; 0])
            }

            /// Returns the value. This takes no lock, but for a counter it reads one word per
            /// recording thread.
            #[inline]
            pub fn get(&self) -> P::T {
                if let Some(custom) = self.custom() {
                    return custom.get();
                }
                let bits = self.series.bits();
                // Only the cast whose argument has the type `P::T` succeeds.
                let value = cast(bits).or(cast(bits.cast_signed())).or(cast(f64::from_bits(bits)));
                value.expect("the engine has only these types")
            }

            /// Returns the atomic that holds the value if the engine does not support `P`.
            #[inline(always)]
            fn custom(&self) -> Option<&P> {
                // The condition is a compile-time constant, so the field is never read for a
                // supported type.
                if Self::engine_type().is_some() { None } else { self.custom.as_deref() }
            }
        }

        impl<P: Atomic> Clone for $name<P> {
            #[inline]
            fn clone(&self) -> Self {
                Self { series: self.series.clone(), custom: self.custom.clone() }
            }
        }

        impl<P: Atomic> Metric for $name<P> {
            fn metric(&self) -> proto::Metric {
                scalar_message(&self.series, MetricType::$metric_type, self.get().into_f64())
            }
        }

        impl<P: Atomic> Collector for $name<P> {
            fn desc(&self) -> Vec<&Desc> {
                vec![desc_of(&self.series)]
            }

            fn collect(&self) -> Vec<proto::MetricFamily> {
                let desc = desc_of(&self.series);
                vec![family_message(desc, MetricType::$metric_type, [self.metric()])]
            }

            fn tachometer_series(&self) -> Option<Native> {
                let is_native = self.custom.is_none();
                is_native.then(|| Native::from_series(&self.series, MetricType::$metric_type))
            }
        }

        /// Creates the series of one vector.
        #[derive(Debug)]
        pub struct $builder<P: Atomic>(std::marker::PhantomData<P>);

        impl<P: Atomic> $builder<P> {
            fn build_series(&self, opts: &Opts, values: &[impl AsRef<str>]) -> Result<$name<P>> {
                let value_type = $name::<P>::engine_type();
                let custom = value_type.is_none().then(|| Arc::new(P::new(P::T::from_i64(0))));
                // With a custom number type, the series only holds the descriptor and labels, so
                // its type does not matter.
                let series = new_series(|| Ok(value_type.unwrap_or(Type::Counter)), opts, values)?;
                Ok($name { series: series.into(), custom })
            }
        }

        impl<P: Atomic> Clone for $builder<P> {
            fn clone(&self) -> Self {
                Self(self.0)
            }
        }

        impl<P: Atomic> MetricVecBuilder for $builder<P> {
            type M = $name<P>;
            type P = Opts;
            super::vec::impl_build!();

            fn tachometer_type(_: &Opts) -> Option<super::vec::Private<Type>> {
                $name::<P>::engine_type().map(super::vec::Private)
            }

            #[inline(always)]
            fn tachometer_handle(series: super::vec::Private<Arc<Series>>) -> $name<P> {
                $name { series: series.0.into(), custom: None }
            }
        }

        impl<P: Atomic> MetricVec<$builder<P>> {
            /// Creates an empty vector with the given label names. Returns an error if the options
            /// or names are invalid.
            pub fn new(opts: Opts, label_names: &[&str]) -> Result<Self> {
                let builder = $builder(std::marker::PhantomData);
                Self::create(MetricType::$metric_type, builder, opts.with_label_names(label_names))
            }
        }
    };
}
pub(crate) use scalar_metric;
