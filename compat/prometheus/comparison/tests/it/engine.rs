//! What an engine's snapshots show of a registry.

use crate::{assert_has_lines, manual_engine, page};
use ours14::core::{Collector, Desc, Describer};
use ours14::proto::{Metric, MetricFamily, MetricType, Quantile};
use ours14::*;
use tachometer_engine::Engine;

fn included() -> (Registry, Engine) {
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    registry.include_in(&target);
    (registry, manual_engine(&target))
}

#[test]
fn the_default_registries_need_no_call() {
    ours13::register_int_counter!("old_total", "Before the engine.").unwrap().inc_by(13);
    let engine = manual_engine(tachometer_engine::Registry::global());
    register_gauge!("new", "After the engine.").unwrap().set(-1.5);
    let lines = ["# TYPE old_total counter", "old_total 13", "# TYPE new gauge", "new -1.5"];
    assert_has_lines(&page(&engine), &lines);
}

#[test]
fn names_types_and_buckets_are_kept() {
    let (registry, engine) = included();
    let spent = register_counter_with_registry!("spent", "Help.", registry).unwrap();
    let bounds = vec![0.5, 1.0];
    let sizes =
        register_histogram_vec_with_registry!("batch_count", "Help.", &["k"], bounds, registry);
    let sizes = sizes.unwrap();
    spent.inc_by(0.25);
    for value in [0.5, 1.0, 1.002] {
        sizes.with_label_values(&["x"]).observe(value);
    }
    let lines = [
        "# TYPE spent counter",
        "spent 0.25",
        "# TYPE batch_count histogram",
        r#"batch_count_bucket{k="x",le="0.5"} 1"#,
        r#"batch_count_bucket{k="x",le="1.0"} 2"#,
        r#"batch_count_bucket{k="x",le="+Inf"} 3"#,
        r#"batch_count_sum{k="x"} 2.502"#,
        r#"batch_count_count{k="x"} 3"#,
    ];
    assert_has_lines(&page(&engine), &lines);

    sizes.remove_label_values(&["x"]).unwrap();
    registry.unregister(Box::new(spent)).unwrap();
    engine.refresh();
    assert_eq!(page(&engine), "");
}

#[test]
fn negative_values_keep_their_buckets() {
    let (registry, engine) = included();
    let scores = register_histogram_with_registry!("score", "Help.", vec![-10.0, 0.0], registry);
    scores.unwrap().observe(-2.5);
    let lines = [r#"score_bucket{le="-10.0"} 0"#, r#"score_bucket{le="0.0"} 1"#, "score_sum -2.5"];
    assert_has_lines(&page(&engine), &lines);
}

#[test]
fn a_vector_has_no_limit() {
    let (registry, engine) = included();
    let counters = register_int_counter_vec_with_registry!("c", "Help.", &["k"], registry).unwrap();
    (0..3_000).for_each(|index| counters.with_label_values(&[index.to_string()]).inc());
    assert_eq!(page(&engine).lines().filter(|line| line.ends_with("\"} 1")).count(), 3_000);
}

struct Custom(Desc, fn() -> Vec<MetricFamily>);

impl Collector for Custom {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.0]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.1()
    }
}

fn summary() -> Vec<MetricFamily> {
    let (mut family, mut metric, mut median) =
        (MetricFamily::default(), Metric::default(), Quantile::default());
    median.set_quantile(0.5);
    median.set_value(7.0);
    metric.mut_summary().set_quantile(vec![median]);
    metric.mut_summary().set_sample_count(3);
    family.set_name("pause".to_owned());
    family.set_field_type(MetricType::SUMMARY);
    family.set_metric(vec![metric]);
    vec![family]
}

#[test]
fn a_custom_collector_appears_even_if_another_one_panics() {
    let (registry, engine) = included();
    let custom =
        |name, collect| Box::new(Custom(opts!(name, "Help.").describe().unwrap(), collect));
    registry.register(custom("pause", summary)).unwrap();
    registry.register(custom("broken", || panic!("as the test intends"))).unwrap();
    assert_has_lines(&page(&engine), &[r#"pause{quantile="0.5"} 7"#, "pause_count 3"]);
}
