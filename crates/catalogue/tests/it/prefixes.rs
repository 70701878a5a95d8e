//! Under another prefix, the rules and panels of a bundle read no series with the default prefix.

use std::collections::BTreeSet;
use tachometer::catalogue::{
    self, deployment, event_store, fleet, hotstuff2, mixnet, node, process, raft, system,
};
use tachometer::declare::Bundle;
use tachometer::generate;

fn declarations_as(prefix: &str) -> Vec<Bundle> {
    let mut all = vec![
        raft::RaftMetrics::declaration_as(prefix),
        raft::RaftOperationMetrics::declaration_as(prefix),
        raft::RaftConditionMetrics::declaration_as(prefix),
        raft::RaftGroupsMetrics::declaration_as(prefix),
        hotstuff2::ParticipationMetrics::declaration_as(prefix),
        event_store::EventStoreMetrics::declaration_as(prefix),
        event_store::ControlPlaneMetrics::declaration_as(prefix),
        node::NodeMetrics::declaration_as(prefix),
        deployment::DeploymentMetrics::declaration_as(prefix),
        mixnet::MixnetMetrics::declaration_as(prefix),
        system::SystemMetrics::declaration_as(prefix),
        process::ProcessMetrics::declaration_as(prefix),
        process::StarvationMetrics::declaration_as(prefix),
        fleet::FleetMetrics::declaration_as(prefix),
        catalogue::canary::CanaryMetrics::declaration_as(prefix),
        catalogue::http::HttpMetrics::declaration_as(prefix),
        event_store::RouteMetrics::declaration_as(prefix),
        event_store::EventStoreConditionMetrics::declaration_as(prefix),
    ];
    all.extend(hotstuff2::HotStuffMetrics::declarations_as(prefix));
    all
}

/// Returns the names with a default prefix that the rules and panels of `renamed` read.
fn default_names(renamed: &[Bundle]) -> Vec<String> {
    let rules = generate::rules(renamed).unwrap().into_iter().map(|file| file.to_yaml());
    let dashboards = generate::grafana(renamed);
    let panels = dashboards.iter().flat_map(|dashboard| dashboard.panels());
    let queries = panels.flat_map(|panel| &panel.targets).map(|target| target.expression("1m"));
    let text = rules.chain(queries).collect::<Vec<_>>().join(" ");

    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_:".contains(c));
    let stems: BTreeSet<_> = words
        .flat_map(|word| ["", "_bucket", "_count", "_sum"].map(|end| word.strip_suffix(end)))
        .flatten()
        .collect();
    let shipped = catalogue::declarations();
    let names = shipped
        .iter()
        .flat_map(Bundle::series)
        .flat_map(|series| series.steps().map(|(name, _)| name).chain([series.full_name()]));
    names.filter(|name| stems.contains(name)).map(str::to_owned).collect()
}

#[test]
fn no_rule_template_or_panel_keeps_the_default_prefix() {
    let renamed = declarations_as("other_");
    assert_eq!(renamed.len(), catalogue::declarations().len());
    // Only series of unrelated bundles keep their names.
    let (fleet, others): (Vec<_>, Vec<_>) =
        renamed.into_iter().partition(|bundle| bundle.title() == "Fleet");
    assert_eq!(
        default_names(&fleet),
        ["raft_current_leader", "raft_node_info", "raft_serving", "raft:group_served:info"]
    );
    assert_eq!(
        default_names(&others),
        [
            "raft_commit_index",
            "raft_running",
            "hotstuff_own_timeout_seconds",
            "process_start_time_seconds",
            "process_paused_seconds_total",
            "process_pauses_total",
            "fleet_target_up"
        ]
    );
}

#[test]
fn a_template_is_rewritten_once_for_each_prefix() {
    let [first, second] = [(); 2].map(|()| {
        let bundle = raft::RaftConditionMetrics::declaration_as("meta_");
        bundle.alerts().find(|alert| alert.name == "RaftWritesSlow").unwrap().description
    });
    assert!(first.contains("rate(meta_slowest_write_stage_seconds_total{"), "{first}");
    assert!(std::ptr::eq(first, second));
}
