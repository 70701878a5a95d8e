//! `RegistrySettings::buckets_of` and each kind of histogram.

use crate::{assert_logs, samples};
use renamed::{
    Buckets, FamilyOf, FloatHistogram, Histogram, IntHistogram, Metrics, Registry,
    RegistrySettings, Timing,
};
use std::time::Duration;
use test_support::manual_engine;

#[derive(Metrics)]
#[metrics(prefix = "library")]
struct Library {
    wait: Timing,
    #[metrics(buckets = [1.0, 5.0])]
    size: Histogram,
    #[metrics(buckets = [1.0, 5.0])]
    query: Timing,
    #[metrics(buckets = [1.0, 5.0])]
    rows: IntHistogram,
    cost: FloatHistogram,
    #[metrics(buckets = [1.0, 5.0], labels = ["shard"])]
    scan: FamilyOf<Timing, u8>,
    #[metrics(buckets = [1.0, 5.0], labels = ["shard"])]
    pages: FamilyOf<IntHistogram, u8>,
    #[metrics(buckets = [1.0, 5.0], labels = ["shard"])]
    share: FamilyOf<FloatHistogram, u8>,
}

/// Returns the bound and the count of each bucket, in the order of the samples.
fn buckets(registry: &Registry) -> Vec<String> {
    let samples = samples(&manual_engine(registry));
    samples.iter().filter_map(|line| Some(line.split_once("le=")?.1.to_owned())).collect()
}

#[test]
fn configured_bounds_replace_those_of_each_kind_of_histogram() {
    let registry = Registry::new();
    registry.configure(RegistrySettings::new().buckets_of("library_*", &[10.0, 60.0])).unwrap();
    Library::register(&registry).unwrap();
    let library = Library::register(&registry).unwrap();
    let duration = Duration::from_secs(20);
    library.wait.record(duration);
    library.size.record(20);
    library.query.record(duration);
    library.rows.record(20);
    library.cost.record(20.0);
    library.scan.at(1).record(duration);
    library.pages.at(1).record(20);
    library.share.handle(1).record(20.0);
    let metric = |name: &str| registry.metric(name, "");
    metric("library_built").float_histogram(&[1.0]).unwrap().record(20.0);
    let family = metric("library_family")
        .buckets(Buckets::computed(&[1.0]))
        .keys(["shard"])
        .family_of::<FloatHistogram, Vec<String>>()
        .unwrap();
    family.at(&["1"]).record(20.0);
    assert_eq!(buckets(&registry), [r#""+Inf"} 1"#, r#""10.0"} 0"#, r#""60.0"} 1"#].repeat(10));
}

#[test]
fn a_float_histogram_that_precedes_the_settings_keeps_its_bounds_with_a_warning() {
    assert_logs(&[r#"ignored `buckets_of` for "early""#], || {
        let registry = Registry::new();
        let register = || registry.metric("early", "").float_histogram(&[1.0]).unwrap();
        register().record(0.5);
        registry.configure(RegistrySettings::new().buckets_of("*", &[10.0])).unwrap();
        register().record(0.5);
        assert_eq!(buckets(&registry), [r#""+Inf"} 2"#, r#""1.0"} 2"#]);
    });
}
