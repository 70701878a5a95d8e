//! Every query on the node, process and system dashboards returns data when a real Prometheus
//! scrapes an engine that reads this machine's `/proc`.

use std::time::Duration;
use tachometer::catalogue::{node::NodeMetrics, process::ProcessMetrics, system::SystemMetrics};
use tachometer::source::{HostSource, PollSettings, Sources};
use tachometer::{Engine, Listener, Registry, facade::process, generate};
use test_support::loopback::wait;
use test_support::prometheus::panels::PendingQueries;
use test_support::prometheus::server::Prometheus;

/// The metrics of the three bundles that `/proc` does not provide, and why.
const NOT_IN_PROC: [(&str, &str); 2] = [
    ("system_total_nodes", "only a scheduler knows the number of nodes"),
    ("system_active_deployments", "only a scheduler knows the number of deployments"),
];

#[test]
#[ignore = "needs Prometheus"]
fn every_host_panel_query_returns_data() {
    let registry = Registry::new();
    process::register(&registry).unwrap();
    let engine =
        Engine::builder().registry(&registry).interval(Duration::from_millis(200)).start().unwrap();
    let settings = PollSettings::new().interval(Duration::from_millis(500));
    let sources = Sources::builder().source(HostSource::new("host").node_id("n1"), settings);
    let _sources = sources.start(&engine).unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    let prometheus = Prometheus::scraping(listener.local_addr());

    let bundles =
        [NodeMetrics::declaration(), ProcessMetrics::declaration(), SystemMetrics::declaration()];
    let dashboards: Vec<_> =
        generate::grafana(&bundles).iter().map(generate::Dashboard::to_json).collect();
    // `pending` holds the queries that have not returned data yet. Each poll removes those that do.
    let mut pending = PendingQueries::from_dashboards(&dashboards, "5s");
    assert!(pending.len() > 20, "{} queries", pending.len());
    // The queries of metrics that `/proc` lacks are expected to stay empty. The same
    // holds for `ALERTS`, because this Prometheus has no rules.
    let names: Vec<_> = NOT_IN_PROC.iter().map(|(name, _)| *name).chain(["ALERTS"]).collect();
    let expected_empty = pending.containing(&names);
    wait(|| match pending.poll(prometheus.address()) {
        empty if *empty == expected_empty => Ok(()),
        empty => {
            let [missing, unexpected] =
                [empty.difference(&expected_empty), expected_empty.difference(empty)]
                    .map(|queries| queries.cloned().collect::<Vec<_>>());
            Err(format!("missing data: {missing:#?}; unexpected data: {unexpected:#?}"))
        }
    });
    for (name, reason) in NOT_IN_PROC {
        assert!(
            expected_empty.iter().any(|query| query.contains(name)),
            "{name} is on no panel: {reason}"
        );
    }
}
