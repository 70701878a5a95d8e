//! Checks the pages and the gaps on the recordings of real etcd clusters in `tests/backends`.

use std::time::Duration;

use serde_json::Value;
use tachometer::rules::AlertState;
use tachometer::{catalogue, generate};
use tachometer_alerting::built_in::{Scraper, roster_rules};
use tachometer_diagnosis::survey;

use super::*;

/// The seconds at which each fault begins, and at which its recording ends.
const BEGAN: i64 = 187;
pub(super) const LAST: i64 = 420;

/// Returns a scrape every `interval` seconds, without the series that start with `dropped`.
pub(super) fn load(fault: &str, interval: usize, dropped: Option<&str>) -> MemorySource {
    let path = format!("{}/../tests/backends/etcd/{fault}.json.gz", env!("CARGO_MANIFEST_DIR"));
    let file = flate2::read::GzDecoder::new(std::fs::File::open(&path).expect(&path));
    let recording: Value = serde_json::from_str(&std::io::read_to_string(file).unwrap()).unwrap();
    let mut source = MemorySource::default();
    for (member, scrapes) in recording["scrapes"].as_object().unwrap() {
        let scrapes = scrapes.as_array().unwrap();
        let keys = scrapes.iter().filter_map(Value::as_object).flat_map(|it| it.keys());
        let keys = keys.filter(|key| dropped.is_none_or(|prefix| !key.starts_with(prefix)));
        for key in BTreeSet::from_iter(keys.map(String::as_str).chain(["up"])) {
            let values = scrapes.iter().map(|scrape| match key {
                "up" => f64::from(scrape.is_object()),
                _ => scrape[key].as_str().map_or(STALE, |text| text.parse().unwrap()),
            });
            let samples = (START_MS..).step_by(15_000).zip(values).step_by(interval / 15);
            let query = Query::parse(key).unwrap();
            let labels = query.matchers().unwrap().iter().map(|it| (it.name(), it.value()));
            let labels = Vec::from_iter(labels.chain([("job", "etcd"), ("instance", member)]));
            source = source.with(&labels, &Vec::from_iter(samples));
        }
    }
    source
}

/// Returns the rules of a fleet for the bundles whose prefix starts with `prefix`.
pub(super) fn built_in(prefix: &str, interval: usize) -> Vec<RuleFile> {
    let bundles =
        catalogue::declarations().into_iter().filter(|it| it.prefix().starts_with(prefix));
    let files = generate::rules(&Vec::from_iter(bundles.map(|it| it.where_present()))).unwrap();
    let interval = Duration::from_secs(interval as u64);
    let files = files.into_iter().map(|file| file.sampled_every(interval));
    files.chain([roster_rules(Scraper::Prometheus, interval)]).collect()
}

/// Returns the seconds from the fault to the first page, with an evaluation every `step` seconds.
fn first_page(fault: &str, interval: usize, step: usize) -> Option<i64> {
    first_page_of(|_| true, fault, interval, step)
}

/// Like [`first_page`], for the alerts whose name `counts`.
fn first_page_of(
    counts: fn(&str) -> bool,
    fault: &str,
    interval: usize,
    step: usize,
) -> Option<i64> {
    let source = Mapped::new(Arc::new(load(fault, interval, None)));
    let mut rules = Rules::new(built_in("raft_", interval), RuleSettings::default());
    let page = (180..=LAST).step_by(step).find(|second| {
        rules.evaluate(START_MS + second * 1_000, &source);
        for (rule, status) in
            rules.status().flat_map(|(_, group, all)| group.rules().iter().zip(all))
        {
            assert_eq!(status.last_error, None, "{} during {fault}", rule.name());
        }
        let mut firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        firing.any(|(_, name, alert)| {
            counts(name) && alert.labels.get("severity") == Some("critical")
        })
    });
    page.map(|second| second - BEGAN)
}

/// The manual has these times.
#[test]
#[ignore = "slow"]
fn outages_page_at_every_scrape_interval() {
    let expected = [
        ("dead-majority", [38, 68, 143]),
        ("hung-database-of-one", [53, 98, 203]),
        ("hung-databases-of-five", [53, 98, 203]),
        ("hung-log-of-one", [53, 98, 203]),
        ("quota", [53, 68, 143]),
        ("corruption", [53, 98, 203]),
    ];
    let times = |fault| [15, 30, 60].map(|it| first_page(fault, it, 15).unwrap_or(i64::MAX));
    assert_eq!(expected.map(|(fault, _)| (fault, times(fault))), expected);
}

#[test]
#[ignore = "slow"]
fn a_fault_that_clients_do_not_notice_does_not_page() {
    for fault in ["dead-follower", "crash-loop", "hung-database-of-follower"] {
        assert_eq!(first_page(fault, 30, 60), None, "{fault}");
    }
}

/// The only member returns with an empty data directory. It serves at once, but its 185 commits are gone.
#[test]
#[ignore = "slow"]
fn a_replaced_only_member_pages_for_its_lost_data_alone() {
    assert_eq!(first_page_of(|name| name == "RaftCommitsLost", "replaced", 30, 60), Some(113));
    assert_eq!(first_page_of(|name| name != "RaftCommitsLost", "replaced", 30, 60), None);
}

#[test]
fn a_missing_series_is_named() {
    for (fault, dropped, is_doubt) in [
        ("quota", "grpc_server_handled_total", true),
        ("corruption", "grpc_server_handled_total", true),
        ("idle", "grpc_server_handled_total", false),
        ("idle", "etcd_server_id", true),
        ("idle", "etcd_server_proposals_applied_total", true),
        ("healthy", "etcd_network_peer_round_trip_time_seconds", false),
    ] {
        let source = Mapped::new(Arc::new(load(fault, 60, Some(dropped))));
        let found =
            survey(&source, START_MS + LAST * 1_000, &Settings::default(), None, &[]).unwrap();
        let names = |list: &[String]| list.iter().any(|sentence| sentence.starts_with(dropped));
        assert_eq!((names(&found.doubts), names(&found.unchecked)), (is_doubt, true), "{found:?}");
    }
}

/// Adds a program that only links etcd's server, and is up until the second `end`.
fn with_linking_program(mut source: MemorySource, job: &str, end: i64) -> MemorySource {
    for (name, value, afterwards) in [
        ("up", 1.0, 0.0),
        ("process_start_time_seconds", 1.0, STALE),
        ("etcd_server_has_leader", 0.0, STALE),
        ("etcd_server_is_leader", 0.0, STALE),
        ("etcd_server_proposals_committed_total", 0.0, STALE),
        ("etcd_server_proposals_applied_total", 0.0, STALE),
    ] {
        let sample = |at| (START_MS + at * 1_000, if at <= end { value } else { afterwards });
        let labels = [("__name__", name), ("job", job), ("instance", "logs")];
        source = source.with(&labels, &Vec::from_iter((0..=LAST).step_by(15).map(sample)));
    }
    source
}

#[test]
#[ignore = "slow"]
fn a_program_that_only_links_etcd_is_no_member() {
    for (job, end) in [("logs", LAST), ("etcd", LAST), ("logs", LAST - 120)] {
        let source = Mapped::new(Arc::new(with_linking_program(load("idle", 15, None), job, end)));
        let found =
            survey(&source, START_MS + LAST * 1_000, &Settings::default(), None, &[]).unwrap();
        assert!(found.faults.is_empty() && found.doubts.is_empty(), "{job} {end}: {found:?}");

        let mut rules = Rules::new(built_in("raft_", 15), RuleSettings::default());
        for second in [LAST - 120, LAST] {
            assert_eq!(rules.evaluate(START_MS + second * 1_000, &source).failures, 0);
        }
        assert_eq!(Vec::from_iter(rules.alerts().map(|(_, name, _)| name)), [""; 0], "{job} {end}");
    }
}
