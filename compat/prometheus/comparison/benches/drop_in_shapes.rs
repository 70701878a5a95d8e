//! The original `prometheus` crate and its replacement in each shape of application; see
//! `bench_workloads::shapes`. The replacement runs with an engine, whose CPU time is counted.

#[cfg(not(target_os = "linux"))]
fn main() {
    eprintln!("drop_in_shapes: this benchmark needs Linux");
}

#[cfg(target_os = "linux")]
fn main() -> std::io::Result<()> {
    use bench_workloads::fresh;
    use bench_workloads::shapes::{self, Nothing, Register, register};

    const ROUNDS: usize = 3;
    let libraries: [(&str, Register); 3] = [
        ("nothing", Nothing::register),
        ("prometheus", register::<original::Vectors>),
        ("drop-in", |shape| {
            std::mem::forget(tachometer::Engine::builder().start().unwrap());
            register::<replacement::Vectors>(shape)
        }),
    ];
    match fresh::case() {
        Some(case) => shapes::measure_case(&case, &libraries),
        None => shapes::table(&libraries, ROUNDS),
    }
}

/// Defines the module `$module`, which implements the workload with the crate `$prometheus`.
macro_rules! workload {
    ($module:ident, $prometheus:ident) => {
        #[cfg(target_os = "linux")]
        mod $module {
            use bench_workloads::shapes::{
                COUNTERS, GAUGE, HISTOGRAMS, LABELS, Library, StepMetrics, bounds_seconds,
            };
            use $prometheus::*;

            pub struct Vectors(StepMetrics<IntCounterVec, HistogramVec, IntGaugeVec>);

            impl Library for Vectors {
                type Handles = StepMetrics<IntCounter, Histogram, IntGauge>;

                fn start() -> Self {
                    let counter = |name| register_int_counter_vec!(name, "c", &LABELS).unwrap();
                    let histogram = |name| {
                        register_histogram_vec!(name, "h", &LABELS, bounds_seconds()).unwrap()
                    };
                    let gauge = register_int_gauge_vec!(GAUGE, "g", &LABELS).unwrap();
                    Self((COUNTERS.map(counter), HISTOGRAMS.map(histogram), gauge))
                }

                fn handles(&self, labels: [&'static str; 2]) -> Self::Handles {
                    let (counters, histograms, gauge) = &self.0;
                    (
                        counters.each_ref().map(|vector| vector.with_label_values(&labels)),
                        histograms.each_ref().map(|vector| vector.with_label_values(&labels)),
                        gauge.with_label_values(&labels),
                    )
                }

                #[inline]
                fn record((counters, histograms, gauge): &Self::Handles, values_ns: [u64; 2]) {
                    for counter in counters {
                        counter.inc();
                    }
                    histograms[0].observe(values_ns[0] as f64 * 1e-9);
                    histograms[1].observe(values_ns[1] as f64 * 1e-9);
                    gauge.set(values_ns[0] as i64);
                }

                #[inline]
                fn look_up_and_record(&self, labels: [&'static str; 2], values_ns: [u64; 2]) {
                    let (counters, histograms, gauge) = &self.0;
                    for counter in counters {
                        counter.with_label_values(&labels).inc();
                    }
                    histograms[0].with_label_values(&labels).observe(values_ns[0] as f64 * 1e-9);
                    histograms[1].with_label_values(&labels).observe(values_ns[1] as f64 * 1e-9);
                    gauge.with_label_values(&labels).set(values_ns[0] as i64);
                }

                fn observations(&self, groups: &[Self::Handles]) -> u64 {
                    groups.iter().flat_map(|group| &group.1).map(Histogram::get_sample_count).sum()
                }
            }
        }
    };
}

workload!(original, real14);
workload!(replacement, ours14);
