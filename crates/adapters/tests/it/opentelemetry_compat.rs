//! Compares the OpenTelemetry adapter's `prometheus_compat` with the real Prometheus exporter.

use opentelemetry::KeyValue;
use opentelemetry::metrics::{Meter, MeterProvider as _};
use opentelemetry_sdk::metrics::SdkMeterProvider;
use std::collections::BTreeMap;
use tachometer::Registry;
use tachometer::facade::opentelemetry::MeterProvider;
use test_support::text_format::{parse, read, value};
use test_support::{manual_engine, render_text};

/// The units that the exporter knows, rates of them, and some that it does not know.
const UNITS: &str = "ns us ms s min h d By KiBy MiBy GiBy TiBy KBy MBy GBy TBy B KB MB GB TB m V A J \
    W g Cel Hz 1 % By/s m/m g/h J/d V/w A/mo %/y 1/s s/s ms/h {request}/s km/h /s By/ By/min By/s/s \
    {request} By{sent} kBy S seconds";

/// The type and value of each sample, by name and labels.
type Samples = BTreeMap<(String, Vec<(String, String)>), (Option<String>, f64)>;

fn samples(text: &str) -> Samples {
    let mut samples = Samples::new();
    for family in read(text.as_bytes()).unwrap() {
        for mut sample in family.samples.into_iter().filter(|s| !s.name.starts_with("tachometer_"))
        {
            for (_, bound) in sample.labels.iter_mut().filter(|(key, _)| key == "le") {
                *bound = bound.parse::<f64>().unwrap().to_string();
            }
            sample.labels.sort();
            let value = (family.kind.clone(), sample.number());
            samples.insert((sample.name, sample.labels), value);
        }
    }
    samples
}

/// Asserts that `work` gives the same samples with the exporter and with the adapter. Returns the
/// number of samples.
fn compare(work: impl Fn(&Meter)) -> usize {
    let theirs = prometheus::Registry::new();
    let exporter = opentelemetry_prometheus::exporter().with_registry(theirs.clone());
    let exporter = exporter.without_target_info().scope_info_enabled(false).build().unwrap();
    let provider = SdkMeterProvider::builder().with_reader(exporter).build();
    work(&provider.meter("shop"));
    let expected =
        samples(&prometheus::TextEncoder::new().encode_to_string(&theirs.gather()).unwrap());

    let ours = Registry::new();
    work(&MeterProvider::new(&ours).unwrap().prometheus_compat(true).meter("shop"));
    let actual = samples(&render_text(&manual_engine(&ours)));
    for key in expected.keys().chain(actual.keys()) {
        assert_eq!(actual.get(key), expected.get(key), "{key:?}");
    }
    expected.len()
}

/// 14 instruments with one sample, and two histograms with 16 buckets, a sum and a count.
const SAMPLES_OF_EVERY_KIND: usize = 14 + 2 * 18;

/// Uses one instrument of each kind. Each name is that of the kind, followed by `name`.
fn use_every_kind(meter: &Meter, name: &str, unit: &str) {
    let attributes = || [KeyValue::new("http.route", "/a"), KeyValue::new("shard", 7)];
    macro_rules! build {
        ($kind:ident) => {
            meter.$kind(format!("{}{name}", stringify!($kind))).with_unit(unit.to_owned())
        };
    }
    macro_rules! observe {
        ($($kind:ident $value:literal)*) => { $(
            build!($kind).with_callback(move |to| to.observe($value, &attributes())).build();
        )* };
    }
    build!(u64_counter).build().add(3, &attributes());
    build!(f64_counter).build().add(0.5, &attributes());
    build!(i64_up_down_counter).build().add(-3, &attributes());
    build!(f64_up_down_counter).build().add(-0.5, &attributes());
    build!(u64_gauge).build().record(3, &attributes());
    build!(i64_gauge).build().record(-3, &attributes());
    build!(f64_gauge).build().record(0.5, &attributes());
    for value in [0, 1_000, 1_001, 1 << 40] {
        build!(u64_histogram).build().record(value, &attributes());
    }
    for value in [-1.5, 0.25, 5.0, 5.015625, 3e10] {
        build!(f64_histogram).build().record(value, &attributes());
    }
    observe! {
        u64_observable_counter 3 f64_observable_counter 0.5
        i64_observable_up_down_counter -3 f64_observable_up_down_counter -0.5
        u64_observable_gauge 3 i64_observable_gauge -3 f64_observable_gauge 0.5
    }
}

#[test]
fn every_kind_and_unit_matches_the_exporter() {
    let units: Vec<_> = UNITS.split(' ').chain([""]).collect();
    let count = compare(|meter| {
        for (index, unit) in units.iter().enumerate() {
            use_every_kind(meter, &format!(".n{index}"), unit);
        }
    });
    assert_eq!(count, units.len() * SAMPLES_OF_EVERY_KIND);
}

#[test]
fn unusual_names_match_the_exporter() {
    let names = ".total _seconds .bytes_total _ms _ns .ratio .count _sum .bucket _info _created .Mixed-Case/x a..b_";
    for unit in ["", "s", "ms", "By", "1"] {
        let count = compare(|meter| {
            for (index, name) in names.split(' ').enumerate() {
                use_every_kind(meter, &format!(".n{index}{name}"), unit);
            }
        });
        assert_eq!(count, names.split(' ').count() * SAMPLES_OF_EVERY_KIND);
    }
}

#[test]
fn stated_bounds_match_the_exporter() {
    let many = (0..300).map(f64::from).collect();
    for bounds in [vec![-1.0, 0.005, 1.0], vec![1e12], vec![], many] {
        let count = compare(|meter| {
            let histogram = meter.f64_histogram("wait").with_unit("ms");
            let histogram = histogram.with_boundaries(bounds.clone()).build();
            for value in [-2.0, 1.0, 1.001953125] {
                histogram.record(value, &[]);
            }
        });
        assert_eq!(count, bounds.len() + 3);
    }
}

#[test]
fn invalid_bounds_get_the_defaults_and_invalid_values_are_counted() {
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().prometheus_compat(true).meter("shop");
    let invalid = meter.f64_histogram("invalid").with_boundaries(vec![2.0, 1.0]).build();
    for value in [7.0, f64::NAN, f64::INFINITY] {
        invalid.record(value, &[]);
    }
    // Building an instrument again without bounds keeps those that it has.
    meter.f64_histogram("again").with_boundaries(vec![8.0]).build();
    meter.f64_histogram("again").build().record(7.0, &[]);
    let samples = parse(&render_text(&manual_engine(&registry)));
    assert_eq!(value(&samples, "invalid_bucket", &[("le", "7500")]), Some("1"));
    assert_eq!(value(&samples, "again_bucket", &[("le", "8")]), Some("1"));
    let refused = value(&samples, "tachometer_facade_refused_total", &[("reason", "value")]);
    assert_eq!(refused, Some("2"));
}
