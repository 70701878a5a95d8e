//! The macros that create and register metrics.

/// Creates a `HashMap` of labels from `name => value` pairs.
#[macro_export]
macro_rules! labels {
    ($($name:expr => $value:expr),* $(,)?) => {
        <::std::collections::HashMap<_, _>>::from([$(($name, $value)),*])
    };
}

/// Creates [`Opts`](crate::Opts) from a name, a help text and any number of maps of constant
/// labels.
#[macro_export]
macro_rules! opts {
    ($name:expr, $help:expr $(, $labels:expr)* $(,)?) => {
        $crate::Opts::new($name, $help).const_labels(::std::iter::Iterator::collect(
            ::std::iter::empty::<(::std::string::String, ::std::string::String)>()
                $(.chain($labels.iter().map(|(name, value)| {
                    ($crate::__LabelText::new(name).text(), $crate::__LabelText::new(value).text())
                })))*
        ))
    };
}

/// Converts a label's name or value in [`opts!`] to a string. A `Copy` type that implements
/// `Into<String>` is converted that way, as in the original crate. Any other type uses `ToString`.
///
/// This uses autoderef specialization: if `T` does not meet the bounds of this type's `text`,
/// method resolution falls back to the `Deref` target.
#[doc(hidden)]
#[derive(Debug)]
pub struct LabelText<'a, T>(DisplayedLabel<'a, T>);

/// The fallback of [`LabelText`], which uses `ToString`.
#[doc(hidden)]
#[derive(Debug)]
pub struct DisplayedLabel<'a, T>(&'a T);

impl<'a, T> LabelText<'a, T> {
    pub fn new(label: &'a T) -> Self {
        LabelText(DisplayedLabel(label))
    }
}

impl<T: Copy + Into<String>> LabelText<'_, T> {
    pub fn text(&self) -> String {
        (*self.0.0).into()
    }
}

impl<'a, T> std::ops::Deref for LabelText<'a, T> {
    type Target = DisplayedLabel<'a, T>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<T: ToString> DisplayedLabel<'_, T> {
    pub fn text(&self) -> String {
        self.0.to_string()
    }
}

/// Creates [`HistogramOpts`](crate::HistogramOpts) from a name, a help text, and optionally bounds
/// and constant labels.
#[macro_export]
macro_rules! histogram_opts {
    ($name:expr, $help:expr $(, $buckets:expr $(, $labels:expr)?)? $(,)?) => {
        $crate::HistogramOpts::new($name, $help) $(.buckets($buckets) $(.const_labels($labels))?)?
    };
}

/// Registers a newly created metric and returns it. Panics if it could not be created.
#[doc(hidden)]
#[macro_export]
macro_rules! __register {
    ($created:expr, $registry:expr) => {{
        let metric = $created.expect("the options of the metric are invalid");
        let collector = ::std::boxed::Box::new(::std::clone::Clone::clone(&metric));
        $registry.register(collector).map(|()| metric)
    }};
}

/// Declares the `register_*!` macros of one type of metric, and of its vector.
///
/// `$d` must be a dollar sign, which the generated macros need for their own parameters. `$buckets`
/// is the name of the setter for bucket bounds, and is given only for histograms.
macro_rules! declare {
    (
        $d:tt $opts:ident $($buckets:ident)?,
        $type:ident: $single:ident $single_with_registry:ident,
        $vec_type:ident: $vec:ident $vec_with_registry:ident
    ) => {
        #[doc = concat!("Creates a `", stringify!($type), "` and adds it to the default registry.")]
        ///
        /// Takes options, or a name and a help text. For a histogram, the bounds may follow the
        /// help text.
        #[macro_export]
        macro_rules! $single {
            ($d ($d argument:expr),+ $d (,)?) => {
                $crate::$single_with_registry!($d ($d argument,)+ $crate::default_registry())
            };
        }

        #[doc = concat!("Like `", stringify!($single), "!`, with a registry as the last argument.")]
        #[macro_export]
        macro_rules! $single_with_registry {
            ($d options:expr, $d registry:expr $d (,)?) => {
                $crate::__register!($crate::$type::with_opts($d options), $d registry)
            };
            ($d name:expr, $d help:expr, $d registry:expr $d (,)?) => {
                $crate::$single_with_registry!($crate::$opts::new($d name, $d help), $d registry)
            };
            $(($d name:expr, $d help:expr, $d bounds:expr, $d registry:expr $d (,)?) => {
                $crate::$single_with_registry!($crate::$opts::new($d name, $d help).$buckets($d bounds), $d registry)
            };)?
        }

        #[doc = concat!("Creates a `", stringify!($vec_type), "` and adds it to the default registry.")]
        ///
        /// Takes options and label names, or a name, a help text and label names. For a histogram,
        /// the bounds may follow the label names.
        #[macro_export]
        macro_rules! $vec {
            ($d ($d argument:expr),+ $d (,)?) => {
                $crate::$vec_with_registry!($d ($d argument,)+ $crate::default_registry())
            };
        }

        #[doc = concat!("Like `", stringify!($vec), "!`, with a registry as the last argument.")]
        #[macro_export]
        macro_rules! $vec_with_registry {
            ($d options:expr, $d labels:expr, $d registry:expr $d (,)?) => {
                $crate::__register!($crate::$vec_type::new($d options, $d labels), $d registry)
            };
            ($d name:expr, $d help:expr, $d labels:expr, $d registry:expr $d (,)?) => {
                $crate::$vec_with_registry!($crate::$opts::new($d name, $d help), $d labels, $d registry)
            };
            $(($d name:expr, $d help:expr, $d labels:expr, $d bounds:expr, $d registry:expr $d (,)?) => {
                $crate::$vec_with_registry!(
                    $crate::$opts::new($d name, $d help).$buckets($d bounds), $d labels, $d registry
                )
            };)?
        }
    };
}

declare!($ Opts,
    Counter: register_counter register_counter_with_registry,
    CounterVec: register_counter_vec register_counter_vec_with_registry);
declare!($ Opts,
    IntCounter: register_int_counter register_int_counter_with_registry,
    IntCounterVec: register_int_counter_vec register_int_counter_vec_with_registry);
declare!($ Opts,
    Gauge: register_gauge register_gauge_with_registry,
    GaugeVec: register_gauge_vec register_gauge_vec_with_registry);
declare!($ Opts,
    IntGauge: register_int_gauge register_int_gauge_with_registry,
    IntGaugeVec: register_int_gauge_vec register_int_gauge_vec_with_registry);
declare!($ HistogramOpts buckets,
    Histogram: register_histogram register_histogram_with_registry,
    HistogramVec: register_histogram_vec register_histogram_vec_with_registry);
