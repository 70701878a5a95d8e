//! Implements the traits of each supported version of `metrics`. All versions share one set of
//! series.

use super::handle::RefusedHandle;
use super::stripes::Stripe;
use super::thread_cache;
use super::{Recorder, SeriesStore};
use crate::registrar::Conversion;
use tachometer_engine::adapter::GaugeChange;
use tachometer_engine::{Counter, FloatHistogram, Gauge, Histogram, Kind, Summary};

/// Implements a recorder's `describe_*` and `register_*` methods for one type of metric.
///
/// `$store_field` names the field that stores the handles of that type. If it cannot provide a
/// handle for a key, the function `$fallback` is tried. The unit that is passed to `describe_*`
/// only affects histograms.
macro_rules! recorder_methods {
    ($describe:ident $register:ident $metric:ident $store_field:ident $($fallback:ident)?) => {
        fn $describe(&self, name: api::KeyName, unit: Option<api::Unit>, help: api::SharedString) {
            let SeriesStore { registrar, descriptions, .. } = &*self.series;
            let conversion = unit.map(conversion_of_unit);
            descriptions.describe(registrar, Kind::$metric, name.as_str(), &help, conversion);
        }

        #[inline]
        fn $register(&self, key: &api::Key, _: &api::Metadata<'_>) -> api::$metric {
            match self.handle(&self.series.$store_field, key) {
                Some(handle) => api::$metric::from_arc(handle),
                None => {
                    $(if let Some(fallback_handle) = $fallback(self, key) {
                        return fallback_handle;
                    })?
                    match self.refused_handle(Kind::$metric, key.name()) {
                        Some(refused) => api::$metric::from_arc(refused),
                        None => api::$metric::noop(),
                    }
                }
            }
        }
    };
}

/// Implements `HistogramFn` for the stripes of these types of metric.
macro_rules! impl_histogram_fn {
    ($($metric:ty => $record:ident),*) => { $(
        impl api::HistogramFn for Stripe<$metric> {
            #[inline]
            fn record(&self, value: f64) {
                self.0.$record(value, 1);
            }

            #[inline]
            fn record_many(&self, value: f64, count: usize) {
                self.0.$record(value, count as u64);
            }
        }
    )* };
}

/// Implements the handle traits for `RefusedHandle`. Every method counts one refused update.
macro_rules! impl_refused {
    ($($trait:ident: $($method:ident($number:ty))*;)*) => { $(
        impl api::$trait for RefusedHandle {
            $(fn $method(&self, _: $number) {
                self.0.refused.conflict.inc();
            })*
        }
    )* };
}

/// Implements the recorder and handle traits of the `metrics` version that is imported as `api`.
macro_rules! impl_version {
    () => {
        impl api::Recorder for Recorder {
            recorder_methods! { describe_counter register_counter Counter counters }
            recorder_methods! { describe_gauge register_gauge Gauge gauges }
            recorder_methods! { describe_histogram register_histogram Histogram histograms compat_histogram }
        }

        /// Returns the histogram of `key` if the recorder is in `prometheus_compat` mode.
        #[inline(never)]
        fn compat_histogram(recorder: &Recorder, key: &api::Key) -> Option<api::Histogram> {
            let series = &recorder.series;
            series.compat.get()?;
            // The histogram is a float histogram if it has buckets, and otherwise a summary. Check
            // the caches of both types before creating either.
            if let Some(handle) = thread_cache::find::<FloatHistogram, _>(recorder.id, key) {
                return Some(api::Histogram::from_arc(handle));
            }
            if let Some(summary) = thread_cache::find::<Summary, _>(recorder.id, key) {
                return Some(api::Histogram::from_arc(summary));
            }
            if let Some(handle) = recorder.find_or_create(&series.float_histograms, key) {
                return Some(api::Histogram::from_arc(handle));
            }
            let summary = recorder.find_or_create(&series.summaries, key)?;
            Some(api::Histogram::from_arc(summary))
        }

        /// Returns how a histogram converts values in `unit` to integers.
        fn conversion_of_unit(unit: api::Unit) -> Conversion {
            match unit {
                api::Unit::Seconds => Conversion::time(1e9),
                api::Unit::Milliseconds => Conversion::time(1e6),
                api::Unit::Microseconds => Conversion::time(1e3),
                api::Unit::Nanoseconds => Conversion::time(1.0),
                api::Unit::Tebibytes => Conversion::size((1_u64 << 40) as f64),
                api::Unit::Gibibytes => Conversion::size((1_u64 << 30) as f64),
                api::Unit::Mebibytes => Conversion::size((1_u64 << 20) as f64),
                api::Unit::Kibibytes => Conversion::size(1024.0),
                api::Unit::Bytes => Conversion::size(1.0),
                api::Unit::Count => Conversion::INTEGERS,
                _ => Conversion::BILLIONTHS,
            }
        }

        // The recording methods and their callers are `#[inline]`, so that they are compiled into
        // the application instead of this library. In an application, reading a thread-local is one
        // load. A library may become part of a shared object, so there the read is a function call.
        impl api::CounterFn for Stripe<Counter> {
            #[inline]
            fn increment(&self, value: u64) {
                self.0.add(value);
            }

            fn absolute(&self, value: u64) {
                self.0.advance_to(value);
            }
        }

        impl api::GaugeFn for Stripe<Gauge> {
            fn increment(&self, value: f64) {
                self.0.change(GaugeChange::Add(value));
            }

            fn decrement(&self, value: f64) {
                self.0.change(GaugeChange::Add(-value));
            }

            fn set(&self, value: f64) {
                self.0.change(GaugeChange::Set(value.to_bits()));
            }
        }

        impl_histogram_fn!(Histogram => record_n, FloatHistogram => record_float, Summary => record_float);

        impl_refused! {
            CounterFn: increment(u64) absolute(u64);
            GaugeFn: increment(f64) decrement(f64) set(f64);
            HistogramFn: record(f64);
        }
    };
}

mod v24 {
    use super::*;
    use metrics as api;
    impl_version!();
}

mod v25 {
    use super::*;
    use metrics_0_25 as api;
    impl_version!();
}
