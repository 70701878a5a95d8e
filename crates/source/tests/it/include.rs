//! Tests of `source::include`, which adds another library's text output to each snapshot. They use
//! the real `prometheus` and `prometheus-client` crates.

use prometheus::{CounterVec, Gauge, HistogramOpts, HistogramVec, IntCounter, Opts};
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::{counter, family::Family, gauge, histogram, info::Info};
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use tachometer::source::{self, PageFormat, SampleKind, SampleValue, Samples};
use tachometer::{Engine, Registry};
use tachometer_engine::runtime::EngineExt as _;
use test_support::{manual_engine, render_text};

/// The name, type, labels and value of a series.
type Series = (String, SampleKind, Vec<(String, String)>, SampleValue);

/// Parses `exposition` into a sorted list of series that can be compared with another such list.
///
/// Numbers and histogram sums are converted to whole billionths, to hide rounding errors. Info
/// metrics count as gauges, because `include` turns them into gauges.
fn series(format: PageFormat, exposition: &str) -> Vec<Series> {
    let mut all = Vec::new();
    for family in Samples::parse(format, exposition.as_bytes()).unwrap().families {
        for mut sample in family.series {
            match &mut sample.value {
                SampleValue::Classic(histogram) => {
                    histogram.sum = histogram.sum.map(|sum| (sum * 1e9).round())
                }
                SampleValue::Number(number) => *number = (*number * 1e9).round(),
                _ => {}
            }
            sample.labels.sort();
            let kind =
                if family.kind == SampleKind::Info { SampleKind::Gauge } else { family.kind };
            all.push((family.name.clone(), kind, sample.labels, sample.value));
        }
    }
    all.sort_by(|a, b| (&a.0, &a.2).cmp(&(&b.0, &b.2)));
    all
}

/// Returns an engine and a mutex. Each snapshot includes the metrics text that the mutex holds.
/// While the mutex holds `None`, the `include` callback fails.
fn engine_with_include(registry: &Registry) -> (Engine, Arc<Mutex<Option<&'static str>>>) {
    let text = Arc::new(Mutex::new(Some("")));
    let shared_text = text.clone();
    source::include(registry, move |exposition| {
        shared_text.lock().unwrap().map(|text| exposition.push_str(text)).ok_or("on purpose")
    });
    (manual_engine(registry), text)
}

#[test]
fn metrics_of_the_prometheus_crate_keep_their_types_and_buckets() {
    let (external, registry) = (prometheus::Registry::new(), Registry::new());
    let histogram = |name: &str, bounds: &[f64]| {
        let options = HistogramOpts::new(name, "Help.").buckets(bounds.to_vec());
        let histogram = HistogramVec::new(options, &["kind"]).unwrap();
        external.register(Box::new(histogram.clone())).unwrap();
        histogram
    };
    let latency = histogram("latency_seconds", &[1e-5, 0.25, 1.0, 1.004, 60.0]);
    let sizes = histogram("size", &prometheus::exponential_buckets(1e3, 1e3, 5).unwrap());
    let integer = IntCounter::new("jobs", "Help.").unwrap();
    let float = CounterVec::new(Opts::new("power_total", "Help."), &["kind"]).unwrap();
    let level = Gauge::new("level", "Help.").unwrap();
    external.register(Box::new(integer.clone())).unwrap();
    external.register(Box::new(float.clone())).unwrap();
    external.register(Box::new(level.clone())).unwrap();
    let gathered = external.clone();
    let encoder = prometheus::TextEncoder::new;
    source::include(&registry, move |exposition| {
        encoder().encode_utf8(&gathered.gather(), exposition)
    });
    let engine = manual_engine(&registry);
    let values = [1.0, 1.002, 0.0, 1e-5, 0.3, 61.0, 0.25, 1.0041, 7200.0, 2e-6];
    for (round, value) in values.into_iter().enumerate() {
        let kind = [["a"], ["b \"\n"]][round % 2];
        // Update several buckets between two snapshots.
        for value in &values[round / 2..=round] {
            latency.with_label_values(&kind).observe(*value);
        }
        sizes.with_label_values(&kind).observe((value * 1e12).round());
        float.with_label_values(&kind).inc_by(value);
        integer.inc();
        level.set(-value);
        match round {
            5 => latency.remove_label_values(&["a"]).unwrap(),
            7 => integer.reset(),
            _ => {}
        }
        let expected = encoder().encode_to_string(&external.gather()).unwrap();
        let exposition = render_text(&engine);
        assert_eq!(
            series(PageFormat::Text, &exposition),
            series(PageFormat::Text, &expected),
            "{exposition}"
        );
    }
    // The counter was incremented twice after its reset in round 7.
    assert_eq!(engine.refresh().counter("jobs"), Ok(2));
}

#[test]
fn metrics_of_the_prometheus_client_crate_keep_their_types_and_buckets() {
    let mut external = prometheus_client::registry::Registry::with_prefix("node");
    let votes = Family::<Vec<(&str, &str)>, counter::Counter>::default();
    let height = gauge::Gauge::<i64>::default();
    let rounds = histogram::Histogram::new([0.0, 0.5, 1.0, 2.0]);
    external.register("votes", "Votes", votes.clone());
    external.register("height", "Height", height.clone());
    external.register("round_seconds", "Rounds", rounds.clone());
    external.register("build", "Build", Info::new(vec![("version", "1.2")]));
    let (external, registry) = (Arc::new(external), Registry::new());
    let encoded = external.clone();
    source::include(&registry, move |exposition| encode(exposition, &encoded));
    let engine = manual_engine(&registry);
    for value in [0.75, 1.002, 0.0, 9.0] {
        votes.get_or_create(&vec![("step", "prevote"), ("from", "a")]).inc();
        height.dec();
        rounds.observe(value);
        let mut expected = String::new();
        encode(&mut expected, &external).unwrap();
        let exported = series(PageFormat::Text, &render_text(&engine));
        assert_eq!(exported, series(PageFormat::OpenMetrics, &expected));
    }
    let now = engine.refresh();
    assert_eq!(now.counter("node_votes_total"), Ok(4));
    let rounds = now.histogram("node_round_seconds").unwrap();
    assert_eq!(rounds.explicit().unwrap().cumulative(), [1, 1, 2, 3]);
    assert_eq!((rounds.min(), rounds.max()), (None, None), "only the buckets are known");
}

#[test]
fn negative_and_large_values_keep_their_types() {
    let (engine, text) = engine_with_include(&Registry::new());
    *text.lock().unwrap() = Some(
        "# TYPE score histogram\nscore_bucket{le=\"-10\"} 1\nscore_bucket{le=\"+Inf\"} 3\nscore_sum -7.5\nscore_count 3\n\
         # TYPE stake counter\nstake 20000000000.5\n\
         # TYPE wait summary\nwait{quantile=\"0.5\"} 4\nwait_sum 9\nwait_count 2\n",
    );
    let now = engine.refresh();
    let score = now.histogram("score").unwrap();
    let score = score.explicit().unwrap();
    assert_eq!((score.bounds(), score.cumulative()), (&[-10.0][..], &[1][..]));
    assert_eq!((score.sum(), score.count()), (-7.5, 3));
    assert_eq!(now.float_counter("stake"), Ok(20_000_000_000.5));
    let summary = "# TYPE wait summary\nwait{quantile=\"0.5\"} 4\nwait_sum 9\nwait_count 2\n";
    assert!(render_text(&engine).ends_with(summary), "{}", render_text(&engine));
}

#[test]
fn conflict_or_failure_drops_only_the_affected_series() {
    let registry = Registry::new();
    registry.counter("own_total", "Ours.").unwrap().add(5);
    source::include(&registry.scope([("shard", "1")]).unwrap(), |exposition| {
        exposition.push_str("other 1\n");
        Ok::<_, Infallible>(())
    });
    let (engine, text) = engine_with_include(&registry);
    *text.lock().unwrap() = Some("# TYPE own_total counter\nown_total 9\nbroken{ 1\nlevel 2\n");
    let now = engine.refresh();
    assert_eq!((now.counter("own_total"), now.gauge("level")), (Ok(5), Ok(2.0)));
    *text.lock().unwrap() = None;
    let now = engine.refresh();
    assert!(now.gauge("level").is_err(), "no stale value");
    assert_eq!(now.gauge_with("other", &[("shard", "1")]), Ok(1.0));
}

#[test]
fn a_conflict_or_a_failure_degrades_monitoring() {
    let cases = [
        (None, "series of an included registry are left out; see the log"),
        (Some("broken{ 1\n"), "series of an included registry are left out"),
        (Some("own_total 9\n"), "a series is omitted from snapshots"),
    ];
    for (exposition, expected) in cases {
        let registry = Registry::new();
        registry.counter("own_total", "Ours.").unwrap();
        let (engine, text) = engine_with_include(&registry);
        let is_reported = |exposition| {
            *text.lock().unwrap() = exposition;
            engine.refresh();
            engine
                .handle()
                .degradations()
                .iter()
                .any(|degradation| degradation.what.starts_with(expected))
        };
        // The problem is reported only while it lasts.
        assert_eq!(
            [Some(""), exposition, Some("")].map(is_reported),
            [false, true, false],
            "{exposition:?}"
        );
    }
}

#[test]
fn a_series_that_earlier_readings_lacked_has_no_start_time() {
    use tachometer::{Encoder as _, OpenMetricsEncoder};
    let page = Some("# TYPE jobs_total counter\njobs_total 1000000\n");
    for earlier in [&[None][..], &[Some("")], &[page, Some(""), Some("")]] {
        let (engine, text) = engine_with_include(&Registry::new());
        for &reading in earlier.iter().chain([&page]) {
            *text.lock().unwrap() = reading;
            engine.refresh();
        }
        let body =
            String::from_utf8(OpenMetricsEncoder::new().created(true).to_vec(&engine.snapshot()))
                .unwrap();
        assert!(body.contains("jobs_total 1") && !body.contains("_created"), "{body}");
    }
}

#[test]
fn buckets_are_left_out_instead_of_distorting_the_quantiles_of_a_timing() {
    let registry = Registry::new();
    let own = registry.metric("job_seconds", "Jobs.").label("in", "own").timing().unwrap();
    own.record(std::time::Duration::from_millis(200));
    let (engine, text) = engine_with_include(&registry);
    // These jobs took 0.2 s too.
    *text.lock().unwrap() = Some(
        "# TYPE job_seconds histogram\njob_seconds_bucket{le=\"5\"} 10\n\
         job_seconds_bucket{le=\"+Inf\"} 10\njob_seconds_sum 2\njob_seconds_count 10\n",
    );
    let median = engine.refresh().histogram("job_seconds").unwrap().quantile(0.5).unwrap();
    assert!(median.abs_diff(200_000_000) < 2_000_000, "{median}");
    let degradations = format!("{:?}", engine.handle().degradations());
    assert!(degradations.contains("job_seconds"), "{degradations}");
}

#[test]
fn an_included_series_keeps_its_start_when_a_timing_with_its_buckets_is_registered() {
    let registry = Registry::new();
    let (engine, text) = engine_with_include(&registry);
    let page = "# HELP job_seconds Jobs.\n# TYPE job_seconds histogram\n\
                job_seconds_bucket{le=\"1\"} 2\njob_seconds_bucket{le=\"+Inf\"} 3\n\
                job_seconds_sum 9\njob_seconds_count 3\n";
    *text.lock().unwrap() = Some(page);
    let starts = || {
        let json =
            tachometer::Encoder::to_vec(&mut tachometer::OtlpEncoder::json(), &engine.refresh());
        let json = String::from_utf8(json).unwrap();
        let (_, points) = json.split_once("job_seconds").unwrap();
        let start = |rest: &str| rest.split(',').next().unwrap().to_owned();
        Vec::from_iter(points.split("startTimeUnixNano").skip(1).map(start))
    };
    let before = starts();
    let own = registry.metric("job_seconds", "Jobs.").label("in", "own");
    let _own = own.buckets(tachometer::Buckets::Fixed(&[1.0])).timing().unwrap();
    for _ in 0..2 {
        assert_eq!(starts()[0], before[0]);
        assert_eq!(engine.refresh().histogram("job_seconds").unwrap().count(), 3);
    }
}
