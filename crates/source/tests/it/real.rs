//! Scrapes a real Prometheus server in every format that it supports.

use crate::Fixture;
use tachometer::source::{
    PageFormat, PageSource, PollLimits, PollSettings, SampleKind, SampleValue, Source,
};
use test_support::prometheus::server::Prometheus;

#[test]
#[ignore = "needs Prometheus"]
fn scrapes_real_prometheus_in_every_format() {
    let prometheus = Prometheus::with_arguments(None, &[]);
    let url = format!("http://{}/metrics", prometheus.address());
    let mut names_by_format: Vec<Vec<String>> = Vec::new();
    for format in [PageFormat::Text, PageFormat::OpenMetrics, PageFormat::Protobuf] {
        let mut source = PageSource::builder("p", &url).formats([format]).build().unwrap();
        let samples = source.poll(&PollLimits::default()).unwrap();
        let kind = |name: &str| samples.families.iter().find(|f| f.name == name).map(|f| f.kind);
        assert_eq!(kind("go_goroutines"), Some(SampleKind::Gauge), "{format:?}");
        assert_eq!(kind("go_gc_duration_seconds"), Some(SampleKind::Summary), "{format:?}");
        let total = "prometheus_tsdb_head_series_created_total";
        assert_eq!(kind(total), Some(SampleKind::Counter), "{format:?}");
        let histogram = "prometheus_tsdb_compaction_chunk_size_bytes";
        assert_eq!(kind(histogram), Some(SampleKind::Histogram), "{format:?}");
        let SampleValue::Classic(value) = &samples.get(histogram, &[]).unwrap().value else {
            panic!("{format:?}: {samples:?}");
        };
        assert!(value.buckets.len() > 2 && value.sum.is_some(), "{format:?}");
        let version = samples.get("prometheus_build_info", &[]).unwrap();
        assert!(version.label("goversion").is_some() && version.as_number() == Some(1.0));
        assert!(samples.len() > 100, "{format:?}: {}", samples.len());
        let mut found: Vec<_> = samples.families.iter().map(|family| family.name.clone()).collect();
        found.sort();
        // Ignore the metrics of Prometheus's HTTP handler, which depend on earlier requests.
        found.retain(|name| !name.starts_with("promhttp") && !name.contains("_http_"));
        names_by_format.push(found);
    }
    assert_eq!(names_by_format[0], names_by_format[1]);
    assert_eq!(names_by_format[0], names_by_format[2]);
    // Scrape into an engine, with the format that the server prefers.
    let fixture = Fixture::new();
    fixture.sources.add(PageSource::new("p", url).unwrap(), PollSettings::new()).unwrap();
    fixture.advance(0);
    let status = fixture.sources.status().remove(0);
    assert_eq!((status.error, status.left_out), (None, Vec::new()));
    let goroutines = fixture.engine.refresh().gauge("go_goroutines").unwrap();
    assert!(goroutines > 1.0);
}
