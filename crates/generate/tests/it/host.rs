//! The dashboards of nodes, processes and the whole system, over a real engine that reads this machine's `/proc`, scraped by a real
//! Prometheus: every query of every panel returns data.

use std::time::Duration;
use tachometer::catalogue::{node::NodeMetrics, process::ProcessMetrics, system::SystemMetrics};
use tachometer::source::{HostSource, PollSettings, Sources};
use tachometer::{Engine, Listener, Registry, facade::process, generate};
use test_support::loopback::wait;
use test_support::prometheus::panels::Open;
use test_support::prometheus::server::Prometheus;

/// What of the three bundles `/proc` does not tell.
const NOT_DRIVEN: [(&str, &str); 2] = [
    ("system_total_nodes", "who counts nodes is whoever places deployments on them"),
    ("system_active_deployments", "the same"),
];

#[test]
#[ignore = "needs Prometheus"]
fn every_query_of_the_hosts_panels_returns_data() {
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
    let mut open = Open::of(&dashboards, "5s");
    assert!(open.len() > 20, "{} queries", open.len());
    let names: Vec<_> = NOT_DRIVEN.iter().map(|(name, _)| *name).chain(["ALERTS"]).collect();
    let wanted = open.with(&names);
    wait(|| match open.ask(prometheus.address()) {
        left if *left == wanted => Ok(()),
        left => {
            let [nothing, something] = [left.difference(&wanted), wanted.difference(left)]
                .map(|queries| queries.cloned().collect::<Vec<_>>());
            Err(format!("nothing comes of {nothing:#?}; and NOT_DRIVEN are {something:#?}"))
        }
    });
    for (name, why) in NOT_DRIVEN {
        assert!(wanted.iter().any(|query| query.contains(name)), "{name} is on no panel: {why}");
    }
}
