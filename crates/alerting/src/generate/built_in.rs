//! The built-in dashboards, and the bundles that each one shows. A bundle is a set of metrics that
//! is declared together with its panels and alerts.

use super::dashboard::Dashboard;
use std::collections::HashSet;
use tachometer_catalogue::labels::REPLICA_LABELS;
use tachometer_engine::declare::{Bundle, Panel, PanelKind, PanelUnit};

/// The name of a bundle's struct, and the sections to show. An empty list selects all sections.
type BundleSections = (&'static str, &'static [&'static str]);

/// The title and the contents of each built-in dashboard, except for the fleet dashboard.
const DASHBOARDS: &[(&str, &[BundleSections])] = &[
    (
        "Consensus",
        &[
            ("RaftMetrics", &["Node and cluster", "Elections", "Commits", "Quorum"]),
            ("RaftOperationMetrics", &[]),
            ("RaftConditionMetrics", &[]),
            ("RaftGroupsMetrics", &[]),
            ("ConsensusMetrics", &[]),
            ("ParticipationMetrics", &[]),
            ("PerformanceMetrics", &[]),
            ("StateMetrics", &[]),
        ],
    ),
    (
        "Network",
        &[
            ("RaftMetrics", &["Replication", "RPC"]),
            ("NetworkMetrics", &[]),
            ("MixnetMetrics", &[]),
            ("HttpMetrics", &[]),
        ],
    ),
    ("Storage", &[("RaftMetrics", &["Snapshots", "Log"]), ("StorageMetrics", &[])]),
    ("System", &[("ProcessMetrics", &[]), ("StarvationMetrics", &[]), ("SystemMetrics", &[])]),
    (
        "Event store",
        &[
            ("EventStoreMetrics", &[]),
            ("EventStoreConditionMetrics", &[]),
            ("ControlPlaneMetrics", &[]),
            ("RouteMetrics", &[]),
        ],
    ),
    ("Nodes", &[("NodeMetrics", &[]), ("DeploymentMetrics", &[])]),
];

/// Returns the Grafana dashboards for `bundles`.
///
/// The consensus, network, storage, system, event store and nodes dashboards are each included if
/// any of their bundles is given. There is also a dashboard for each application-defined bundle,
/// and one for the whole fleet. Their uids and [file names](Dashboard::file_name) are distinct.
///
/// ```
/// use tachometer::{catalogue, generate};
/// let titles: Vec<_> = generate::grafana(&catalogue::declarations()).iter().map(|dashboard| dashboard.title().to_owned()).collect();
/// assert_eq!(titles, ["Consensus", "Network", "Storage", "System", "Event store", "Nodes", "Fleet"]);
/// ```
pub fn grafana(bundles: &[Bundle]) -> Vec<Dashboard> {
    // An application's bundle may have the same name as a built-in bundle in the catalogue, so
    // compare the titles too.
    let catalogue = tachometer_catalogue::declarations();
    let (built_in, custom): (Vec<&Bundle>, Vec<&Bundle>) = bundles.iter().partition(|bundle| {
        catalogue
            .iter()
            .any(|entry| entry.name() == bundle.name() && entry.title() == bundle.title())
    });

    let mut dashboards = Vec::new();
    for (title, parts) in DASHBOARDS {
        let mut bundle_sections = Vec::new();
        for (name, sections) in *parts {
            let matching = built_in.iter().filter(|bundle| bundle.name() == *name);
            bundle_sections.extend(matching.map(|bundle| (*bundle, *sections)));
        }
        if !bundle_sections.is_empty() {
            dashboards.push(Dashboard::from_sections(title, &bundle_sections));
        }
    }

    dashboards.extend(custom.into_iter().map(Dashboard::of_bundle));
    if !bundles.is_empty() {
        dashboards.push(fleet_dashboard(&built_in));
    }

    let mut taken_stems = HashSet::new();
    for dashboard in &mut dashboards {
        dashboard.name.make_unique(&taken_stems);
        taken_stems.insert(dashboard.name.file_stem());
    }
    dashboards
}

/// Builds the fleet dashboard: targets, firing alerts, and the main consensus metrics by instance.
///
/// `$window` in a query is a placeholder, which is replaced by Grafana's rate interval.
fn fleet_dashboard(built_in: &[&Bundle]) -> Dashboard {
    let find = |name: &str| built_in.iter().find(|bundle| bundle.name() == name);
    let prefix_of = |name: &str| find(name).map(|bundle| bundle.prefix());
    let mut overview = vec![
        Panel::new("Targets", PanelKind::Timeline)
            .asks("Which targets are up?")
            .plots("up", "{{job}} {{instance}}")
            .states(&[(0.0, "down"), (1.0, "up")]),
        Panel::new("Firing alerts", PanelKind::Lines)
            .asks("Which alerts are firing, and on which instances?")
            .plots(
                "count by (alertname, severity, instance) (ALERTS{alertstate=\"firing\"})",
                "{{alertname}} {{instance}}",
            ),
    ];
    if let Some(raft) = prefix_of("RaftMetrics") {
        // Any label may name a group, so these panels keep all labels, and show them as the legend.
        let replica = REPLICA_LABELS.join(", ");
        overview.extend([
            Panel::new("Raft: commits by instance", PanelKind::Lines)
                .asks("How many entries does each group commit on each instance?")
                .plots(
                    // Use `max`, because the replicas in one instance commit the same entries.
                    format!(
                        "max without ({replica}, node) (rate({raft}entries_committed_total[$window]))"
                    ),
                    "",
                )
                .shown_in(PanelUnit::PerSecond),
            Panel::new("Raft: slowest followers", PanelKind::Lines)
                .asks("Which followers lag behind the quorum?")
                .plots(
                    format!("topk(5, {raft}follower_lag_seconds)"),
                    "",
                )
                .shown_in(PanelUnit::Seconds),
        ]);
    }

    if let Some(hotstuff) = prefix_of("ConsensusMetrics") {
        overview.push(
            Panel::new("HotStuff: committed height by instance", PanelKind::Lines)
                .asks("Is any replica falling behind?")
                .plots(format!("{hotstuff}committed_height"), "{{instance}}"),
        );
    }

    if let Some(process) = prefix_of("ProcessMetrics") {
        overview.extend([
            Panel::new("Memory by instance", PanelKind::Lines)
                .asks("How much memory does each instance use?")
                .plots(format!("{process}resident_memory_bytes"), "{{instance}}")
                .shown_in(PanelUnit::Bytes),
            Panel::new("CPU usage by instance", PanelKind::Lines)
                .asks("How many CPU cores does each instance use?")
                .plots(format!("rate({process}cpu_seconds_total[$window])"), "{{instance}}"),
        ]);
    }

    overview.push(
        Panel::new("Scrape duration", PanelKind::Lines)
            .asks("Is any target slow to respond?")
            .plots("scrape_duration_seconds", "{{job}} {{instance}}")
            .shown_in(PanelUnit::Seconds),
    );
    let mut dashboard = Dashboard::new("Fleet").row("Overview", overview);
    if let Some(canary) = find("CanaryMetrics") {
        let panels = canary.series().iter().flat_map(|series| series.panels());
        dashboard = dashboard.closed_row(canary.title(), panels);
    }
    for (section, series) in find("FleetMetrics").iter().flat_map(|bundle| bundle.sections()) {
        let panels = series.into_iter().map(|series| series.panel());
        dashboard = dashboard.closed_row(format!("tacho fleet: {section}"), panels);
    }
    dashboard
}
