//! Rules and rate windows follow the interval at which series are sampled.

use super::{advance, body, config_file, manual_builder};
use std::time::Duration;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::source::{
    PageFormat, PollLimits, PollSettings, Samples, Source, SourceError, Sources,
};
use tachometer::{Clock as _, ManualClock, Registry};

#[test]
fn the_rules_of_bundles_follow_the_interval_of_the_engine() {
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry).unwrap();
    let (builder, clock) = manual_builder(&registry);
    let monitor =
        builder.config_file(config_file("slow", "engine.interval = '30s'")).start().unwrap();
    for index in 1..=10 {
        // Each snapshot sees an uncommitted entry. A rule with a 15 s window would see only one
        // sample, so commits would appear stalled unless the window is widened for the interval.
        raft.commit_index.set(f64::from(100 * index));
        raft.last_log_index.set(f64::from(100 * index + 1));
        clock.advance(Duration::from_secs(30));
        monitor.engine().refresh();
        assert!(!body(&monitor, "/api/v1/alerts").contains("firing"));
    }
}

/// A named source whose counter grows by 100 per second of the clock.
struct JobSource(&'static str, ManualClock);

impl Source for JobSource {
    fn name(&self) -> &str {
        self.0
    }

    fn poll(&mut self, _: &PollLimits) -> Result<Samples, SourceError> {
        let jobs = 100 * self.1.now().elapsed.as_secs();
        let text = format!("# TYPE jobs_total counter\njobs_total {jobs}\n");
        Samples::parse(PageFormat::Text, text.as_bytes())
    }
}

#[test]
fn the_rate_window_fits_the_slowest_target_although_snapshots_are_more_frequent() {
    let (builder, clock) = manual_builder(&Registry::new());
    let monitor = builder.start().unwrap();
    let sources = Sources::builder().start(monitor.engine()).unwrap();
    for (name, seconds) in [("fast", 5), ("slow", 30)] {
        let settings = PollSettings::new().interval(Duration::from_secs(seconds));
        sources.add(JobSource(name, clock.clone()), settings.label("instance", name)).unwrap();
    }
    for _ in 0..400 {
        sources.poll_due();
        advance(&monitor, &clock, 1);
    }
    let end = clock.now().unix.as_secs();
    // The query is `round(rate(jobs_total[$window]))`. The listener chooses `$window`.
    let query = "query=round(rate(jobs_total%5B$window%5D))";
    let range = body(
        &monitor,
        &format!("/api/v1/query_range?{query}&start={}&end={end}&step=1", end - 199),
    );
    // Both sources have a rate of 100 at each of the 200 steps.
    assert_eq!(range.matches(",\"100\"]").count(), 2 * 200, "{range}");
    let instant = body(&monitor, &format!("/api/v1/query?{query}"));
    assert_eq!(instant.matches(",\"100\"]").count(), 2, "{instant}");
}
