//! Records every metric that `inventory.txt` lists, and finds it in the scrape response. Also
//! checks each bundle's generated artefacts, such as dashboards and rules, against its declaration.

mod absent;
mod alerts_page;
mod artefacts;
mod custom;
mod declared;
mod drive;
mod event_store;
mod giving_way;
mod handles;
mod inventory;
mod paging;
mod panels;
mod prefixes;
mod roles;
mod units;

use artefacts::Artefacts;
use drive::Recording;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::rules::{RuleFile, RuleSettings, Rules};
use tachometer::{History, ManualClock, Registry, catalogue};
use test_support::{manual_engine, manual_engine_with_clock, render_text, text_format};

/// Records through every handle once, and returns the resulting scrape response.
fn record_and_scrape() -> (Recording, String) {
    let registry = Registry::new();
    let mut recording = Recording::default();
    handles::record_all(&registry, &mut recording);
    let scrape_text = render_text(&manual_engine(&registry));
    (recording, scrape_text)
}

#[test]
fn every_inventory_metric_is_recorded_and_exported() {
    let (recording, scrape_text) = record_and_scrape();
    let samples: BTreeMap<drive::Key, f64> = text_format::parse(&scrape_text)
        .into_iter()
        .map(|((name, labels), value)| {
            ((name, BTreeMap::from_iter(labels)), value.parse().unwrap())
        })
        .collect();
    let wrong: Vec<_> = recording
        .samples
        .iter()
        .filter(|(_, key, value)| {
            samples.get(key).is_none_or(|found| (found - value).abs() > 1e-9 * value.abs())
        })
        .collect();
    assert!(wrong.is_empty(), "missing or wrong in the scrape response: {wrong:#?}");

    let declared: BTreeMap<_, _> = recording
        .declared
        .iter()
        .flat_map(|bundle| bundle.series())
        .map(|series| (series.full_name().to_owned(), series))
        .collect();
    let mut problems = Vec::new();
    for line in inventory::lines() {
        let Some(series) = declared.get(line.name) else {
            problems.push(format!("{}: no bundle declares it", line.text));
            continue;
        };
        if !line.has_kind(series.kind()) {
            problems.push(format!("{}: it is a {:?}", line.text, series.kind()));
        }
        let labels: Vec<_> = series.labels().iter().map(|label| label.name.as_str()).collect();
        if !(labels.len() == line.labels.len()
            && labels.iter().all(|label| line.labels.contains_key(label)))
        {
            problems.push(format!("{}: its labels are {labels:?}", line.text));
        }
        if series.expression().is_some() {
            // Covered by `derived_series_have_the_expected_values`.
            continue;
        }
        let recorded: Vec<_> =
            recording.samples.iter().filter(|(name, ..)| name == line.name).collect();
        if recorded.is_empty() {
            problems.push(format!("{}: nothing drives it", line.text));
        }
        for (label, values) in &line.labels {
            let was_recorded = |value: &&str| {
                recorded.iter().any(|(_, (_, labels), _)| {
                    labels.get(*label).is_some_and(|actual| actual == value)
                })
            };
            let missing: Vec<_> = values.iter().filter(|value| !was_recorded(value)).collect();
            if !missing.is_empty() {
                problems.push(format!("{}: {label} lacks the values {missing:?}", line.text));
            }
        }
    }
    assert!(problems.is_empty(), "inventory lines that are not covered: {problems:#?}");
}

/// Returns the expected value of each derived series, if `recording` is repeated every second.
///
/// NaN stands for any positive value. Every histogram records only the value 1,000 ns, so each
/// quantile is 1e-6 s. A series with labels is checked for the label value `one`.
fn expected_derived_values(recording: &Recording) -> BTreeMap<&'static str, f64> {
    let total = |name: &str| recording.sum_of(name, &[]);
    let total_with =
        |name: &str, label: &str, value: &str| recording.sum_of(name, &[(label, value)]);
    let failures = total("hotstuff_connection_failures_total");
    let sent = total("hotstuff_messages_sent_total");
    let lost = total("hotstuff_messages_lost_total");
    let committed = total("hotstuff_blocks_committed_total");
    let failed_views = total_with("hotstuff_view_changes_total", "reason", "timeout")
        + total_with("hotstuff_view_changes_total", "reason", "byzantine");
    let first_deployment = |name: &str| total_with(name, "deployment_id", "one");
    BTreeMap::from([
        ("hotstuff_transaction_throughput", total("hotstuff_transactions_committed_total")),
        ("hotstuff_block_throughput", committed),
        ("raft:stage_seconds:p50", f64::NAN),
        ("hotstuff_consensus_throughput", total("hotstuff_quorum_certificates_total")),
        ("hotstuff_consensus_efficiency", committed / (committed + failed_views)),
        (
            "hotstuff_network_efficiency",
            1.0 - (lost + failures) / (sent + total("hotstuff_peer_connections_total") + failures),
        ),
        (
            "hotstuff_storage_efficiency",
            total_with("hotstuff_cache_requests_total", "result", "hit")
                / total("hotstuff_cache_requests_total"),
        ),
        ("hotstuff_message_delivery_ratio", 1.0 - lost / sent),
        (
            "hotstuff_bandwidth_utilization_ratio",
            (total("hotstuff_bytes_sent_total") + total("hotstuff_bytes_received_total"))
                / total("hotstuff_bandwidth_limit_bytes"),
        ),
        (
            "hotstuff_storage_utilization_ratio",
            total("hotstuff_storage_size_bytes") / total("hotstuff_storage_capacity_bytes"),
        ),
        ("hotstuff:block_commit_duration_seconds:p99", 1e-6),
        ("allsource_events_ingestion_rate", total("allsource_events_ingested_total")),
        ("deployment_request_rate", first_deployment("deployment_requests_total")),
        (
            "deployment_error_rate",
            first_deployment("deployment_errors_total")
                / first_deployment("deployment_requests_total"),
        ),
        ("raft:commit_latency_seconds:p99", 1e-6),
        ("raft:leader_changes:increase5m", f64::NAN),
        ("raft:rpc_errors:ratio1m", {
            let calls =
                |labels: &[(&str, &str)]| recording.sum_of("raft_rpc_requests_total", labels);
            calls(&[("peer", "one"), ("result", "error")]) / calls(&[("peer", "one")])
        }),
    ])
}

#[test]
#[ignore = "slow"]
fn derived_series_have_the_expected_values() {
    let registry = Registry::new();
    let start = Duration::from_secs(1_700_000_000);
    let clock = ManualClock::at(start);
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    let file = RuleFile::of_bundles("all.yml", &catalogue::declarations()).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    // Record the same increments every second, for longer than the rules' one-minute windows.
    let mut recording = Recording::default();
    for _ in 0..70 {
        recording = Recording::default();
        handles::record_all(&registry, &mut recording);
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    let now_ms = start.as_millis() as i64 + 70_000;
    // Evaluate twice, because a bundle's rules may precede the rules that they depend on.
    for time_ms in [now_ms - 1, now_ms] {
        let evaluation = rules.evaluate(time_ms, &history);
        assert_eq!(evaluation.failures, 0, "{:?}", rules.status().collect::<Vec<_>>());
    }
    let source = rules.source(&history);
    let expected = expected_derived_values(&recording);
    let mut checked = 0;
    for series in recording.declared.iter().flat_map(|bundle| bundle.series()) {
        if series.expression().is_none() {
            continue;
        }
        let name = series.full_name();
        let value = |label: &str| if label == "stage" { "apply" } else { "one" };
        let matchers: Vec<_> = series
            .labels()
            .iter()
            .map(|label| format!("{}=\"{}\"", label.name, value(&label.name)))
            .collect();
        let query = Query::parse(&format!("{name}{{{}}}", matchers.join(",")));
        let result = query.unwrap().instant(&source, now_ms, &Settings::default()).unwrap();
        let Answer::Vector(found) = &result else { panic!("{name}: {result:?}") };
        let value = found.first().and_then(|sample| sample.value.as_float());
        let value = value.unwrap_or_else(|| panic!("{name} is missing"));
        let expected =
            *expected.get(name).unwrap_or_else(|| panic!("{name} has no expected value"));
        let is_near = (value - expected).abs() <= 0.02 * expected.abs().max(1e-9);
        assert!(is_near || expected.is_nan() && value > 0.0, "{name} is {value}, not {expected}");
        checked += 1;
    }
    assert_eq!(checked, expected.len());
}

/// Returns the metric names, without their prefix, of the bundle struct named `bundle`.
fn handle_names(bundle: &str) -> Option<&'static [&'static str]> {
    use tachometer::catalogue::{
        deployment, event_store, fleet, hotstuff2, mixnet, node, process, raft, system,
    };
    let all = [
        ("RaftMetrics", raft::RaftMetrics::NAMES),
        ("RaftOperationMetrics", raft::RaftOperationMetrics::NAMES),
        ("RaftConditionMetrics", raft::RaftConditionMetrics::NAMES),
        ("RaftGroupsMetrics", raft::RaftGroupsMetrics::NAMES),
        ("ConsensusMetrics", hotstuff2::ConsensusMetrics::NAMES),
        ("PerformanceMetrics", hotstuff2::PerformanceMetrics::NAMES),
        ("NetworkMetrics", hotstuff2::NetworkMetrics::NAMES),
        ("StorageMetrics", hotstuff2::StorageMetrics::NAMES),
        ("StateMetrics", hotstuff2::StateMetrics::NAMES),
        ("ParticipationMetrics", hotstuff2::ParticipationMetrics::NAMES),
        ("EventStoreMetrics", event_store::EventStoreMetrics::NAMES),
        ("ControlPlaneMetrics", event_store::ControlPlaneMetrics::NAMES),
        ("NodeMetrics", node::NodeMetrics::NAMES),
        ("DeploymentMetrics", deployment::DeploymentMetrics::NAMES),
        ("MixnetMetrics", mixnet::MixnetMetrics::NAMES),
        ("SystemMetrics", system::SystemMetrics::NAMES),
        ("ProcessMetrics", process::ProcessMetrics::NAMES),
        ("StarvationMetrics", process::StarvationMetrics::NAMES),
        ("FleetMetrics", fleet::FleetMetrics::NAMES),
        ("CanaryMetrics", catalogue::canary::CanaryMetrics::NAMES),
        ("HttpMetrics", catalogue::http::HttpMetrics::NAMES),
        ("RouteMetrics", event_store::RouteMetrics::NAMES),
        ("EventStoreConditionMetrics", event_store::EventStoreConditionMetrics::NAMES),
    ];
    all.into_iter().find(|(name, _)| *name == bundle).map(|(_, names)| names)
}

#[test]
#[ignore = "slow"]
fn all_artefacts_match_their_declarations() {
    let (recording, scrape_text) = record_and_scrape();
    let shipped = catalogue::declarations();
    assert_eq!(recording.declared, shipped, "all bundles are driven");
    for bundle in &shipped {
        let names =
            handle_names(bundle.name()).unwrap_or_else(|| panic!("{}: no handles", bundle.name()));
        let path =
            format!("{}/../../docs/catalogue/{}.md", env!("CARGO_MANIFEST_DIR"), bundle.id());
        let documentation =
            std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
        // Bundles share prefixes, so check each against its own families only.
        let families: String = families_of_bundle(&scrape_text, bundle);
        let mismatches =
            Artefacts::new(bundle, names, &families, &documentation).mismatches(bundle);
        assert!(mismatches.is_empty(), "{}: {mismatches:#?}", bundle.title());
    }
    let is_declared = |name: &str| {
        shipped.iter().flat_map(|bundle| bundle.series()).any(|series| series.full_name() == name)
    };
    for line in scrape_text.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
        let name = line.split(' ').next().unwrap();
        assert!(is_declared(name), "/metrics has {name}, which no bundle declares");
    }
}

/// Returns the families in a scrape response that `bundle` declares.
fn families_of_bundle(scrape_text: &str, bundle: &tachometer::declare::Bundle) -> String {
    let mut out = String::new();
    let mut is_declared = false;
    for line in scrape_text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let name = rest.split(' ').next().unwrap();
            is_declared = bundle.series().iter().any(|series| series.full_name() == name);
        }
        if is_declared {
            out += &format!("{line}\n");
        }
    }
    out
}
