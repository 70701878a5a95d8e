//! Metrics that `tacho fleet` records about its scrape targets, and about each target's peers in a
//! consensus group.
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::fleet::{FleetMetrics, Reload};
//! let fleet = FleetMetrics::register(&Registry::new())?;
//! fleet.targets.set(1.0);
//! // The series exists for as long as this handle does.
//! let up = fleet.target_up.member(["n1:9464"]);
//! up.set(1.0);
//! fleet.reloads.at(Reload::Applied).inc();
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! # Alerts
//!
//! The alerts also read these series of `tacho fleet`, which have the label `instance`:
//!
//! | Series | Value |
//! |---|---|
//! | `fleet_target_node` | 1 for each Raft ID of a target, in the label `node`. It stays while the target is down. |
//! | `fleet_target_redundant` | 1 if another voter would report the loss of this target. |
//! | `fleet_target_in_outage` | 1 while the target is stale together with many others, and for up to a minute after fewer than ten are left. |
//! | `fleet_target_failed_scrapes` | The scrapes that have failed in a row. |
//! | `fleet_target_unjudged` | 1 while the target has no recent data and the fleet is short of CPU. |
//! | `fleet_target_failure` | Why the last scrape failed: 0 it did not, 1 refused or closed, 2 no response, 3 another reason. |
//!
//! A fleet is short of CPU if its scrapes start over a second late. Timeouts and old data then
//! raise none of the `FleetTarget` alerts, unless the target was already stale. A refused
//! connection still counts.
//!
//! A target that is added later has five minutes to answer. The fleet's first targets get no such
//! time, because it cannot tell them from dead ones.

use crate::meaning::{Meaning, Pattern, Role, Topic};
use crate::thresholds::PEER_RATIO;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit, Severity};
use tachometer_engine::limits::MAX_FAMILY_LIMIT;
use tachometer_engine::{Combine, Counter, EnumFamily, FamilyOf, Gauge, Unit, bundle, labels};

labels! {
    /// The result of reloading a changed configuration.
    pub enum Reload("result") {
        /// The new configuration's targets are now scraped.
        Applied = "applied",
        /// The new configuration is invalid, or some of its targets could not be started.
        Refused = "refused",
    }
}

/// The name of the warning that a target cannot be scraped.
pub(crate) const TARGET_DOWN: &str = "FleetTargetDown";

/// The display names of the values of `fleet_target_up`.
const UP_STATES: &[(f64, &str)] = &[(0.0, "down"), (1.0, "up")];

/// The condition of `FleetTargetProblem`. It leaves out the targets that the fleet is too short of
/// CPU to judge, which `FleetOverloaded` reports.
const TARGET_PROBLEM: &str = "tachometer_source_problem > 0 unless on (source) \
    label_replace(fleet_target_unjudged == 1, \"source\", \"$1\", \"instance\", \"(.*)\")";

/// Returns the condition of `FleetTargetStale`: a target is stale, and no other page covers it.
///
/// A redundant target does not page, because its Raft group reports a lost quorum itself for as
/// long as one voter can be scraped. The exception is a leader that is too starved to answer a
/// scrape and has not been replaced, because only the leader reports slow writes. If many targets
/// are stale at once, `FleetOutage` pages for them.
fn stale_target() -> String {
    format!(
        "fleet_target_stale > 0 unless (fleet_target_redundant == 1 unless (fleet_target_failure == 2 \
         and on (instance) (fleet_target_node and on (node) count_values(\"node\", {})))) \
         unless fleet_target_in_outage == 1",
        crate::raft::unless_served("raft_current_leader >= 0"),
    )
}

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts. `plots`
// takes a PromQL query and a legend, which may be empty.
//
// The families below allow the most series that a family can have. The series of removed targets
// last for some snapshots, so the default limit would leave no room for the targets that replace
// them.
bundle! {
    /// The status of a fleet's scrape targets.
    #[non_exhaustive]
    pub struct FleetMetrics("fleet_", "Fleet") {
        "Targets":
        /// The number of scrape targets.
        pub targets: Gauge = "targets" => asks("How many targets are there, and how many are up?"), titled("Targets"),
               plots("fleet_targets", "listed"), plots("sum(fleet_target_up)", "up");
        /// Whether the last scrape of a target succeeded: 1 or 0.
        pub target_up: FamilyOf<Gauge, [String; 1]> = "target_up", keys(["instance"]), limit(MAX_FAMILY_LIMIT)
            => asks("Which target is down?"), titled("Targets up"), combined(Combine::Min), headline(), states(UP_STATES),
               plots("fleet_target_up", "{{instance}}"),
               // A single failed scrape, as in a restart, is not an alert.
               alert(Alert::when(
                       TARGET_DOWN,
                       "fleet_target_up < 1 unless fleet_target_failed_scrapes == 1 unless fleet_target_unjudged == 1",
                   )
                   .hold(Duration::from_secs(3))
                   .component("fleet")
                   .summary("{{ $labels.instance }} is down")
                   .description("Scrapes of {{ $labels.instance }} are failing.")
                   .action("Check that its process is running and its listener responds. The FleetTargetProblem alert \
                            and tachometer_source_problem show why scrapes fail.")),
               alert(Alert::when("FleetTargetProblem", TARGET_PROBLEM)
                   .hold(Duration::from_secs(15))
                   .component("fleet")
                   .summary("{{ $labels.source }}: {{ $labels.problem }}")
                   .description("Some or all metrics of {{ $labels.source }} have been skipped for 15 s.")
                   .action("Fix the problem in the summary, at the target or in its settings. The log has the full error."));
        /// Whether a target's series have ended and it has had no successful scrape for three intervals: 1 or 0.
        pub target_stale: FamilyOf<Gauge, [String; 1]> = "target_stale", keys(["instance"]), limit(MAX_FAMILY_LIMIT)
            => asks("Which targets have no recent data?"), titled("Stale targets"), combined(Combine::Max),
               alert(Alert::when("FleetTargetStale", stale_target())
                   .hold(Duration::from_secs(5))
                   .severity(Severity::Critical)
                   .component("fleet")
                   .summary("No recent data from {{ $labels.instance }}")
                   .description("{{ $labels.instance }} has had no successful scrape for at least three intervals.")
                   .action("Check that the machine is reachable. Remove the target if it was decommissioned.")),
               // `keep_firing` bridges the end of an outage: if a few targets stay stale, this
               // alert lasts until their own alerts fire.
               alert(Alert::when("FleetOutage", "count without (instance) (fleet_target_in_outage == 1)")
                   .keep_firing(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("fleet")
                   .summary("No recent data from {{ $value }} targets")
                   .description("Many targets have had no successful scrape for at least three intervals. FleetTargetDown names each.")
                   .action("Look for what they share, such as a network, a site or a deployment, and check the fleet's own network."));
        /// The time since a target's last successful scrape.
        pub target_age: FamilyOf<Gauge, [String; 1]> = "target_age_seconds", unit(Unit::Seconds), keys(["instance"]), limit(MAX_FAMILY_LIMIT)
            => asks("How old is each target's data?"), titled("Age of samples"),
               alert(Alert::when("FleetOverloaded", "count without (instance) (fleet_target_unjudged == 1)")
                   .hold(Duration::from_secs(60))
                   .severity(Severity::Critical)
                   .component("fleet")
                   .summary("The fleet is short of CPU")
                   .description("Its scrapes start late, so it cannot tell whether {{ $value }} targets without recent data are at fault.")
                   .action("Give the fleet more CPU time, raise its --interval, or let Prometheus scrape the targets and pass --backend."));
        /// The number of series that a target currently has.
        pub target_series: FamilyOf<Gauge, [String; 1]> = "target_series", keys(["instance"]), limit(MAX_FAMILY_LIMIT)
            => asks("How many series does each target have?"), titled("Series of targets");
        /// Series that were skipped because their type differs from that of the catalogue's metric of the same name.
        pub contradicting: FamilyOf<Counter, [String; 1]> = "target_contradicting_series_total", keys(["instance"]), limit(MAX_FAMILY_LIMIT)
            => asks("Which targets report a known metric with the wrong type?"), titled("Contradicting series");
        /// Configuration reloads, by result.
        pub reloads: EnumFamily<Counter, Reload> = "configuration_reloads_total"
            => asks("Was the last configuration change applied?"), titled("Configuration changes");

        "Peers":
        /// How slow a peer is relative to the median of the other peers, by measure: `follower_lag` and `peer_latency` as the
        /// instance observes them, and `log_append` from the peer's own series.
        pub peer_slowness: FamilyOf<Gauge, [String; 3]> = "peer_slowness_ratio", keys(["instance", "peer", "measure"]), limit(MAX_FAMILY_LIMIT)
            => asks("Which peers are slower than the others?"), titled("Slowness of peers"), combined(Combine::Max), headline(),
               plots("topk(10, fleet_peer_slowness_ratio)", "{{peer}} by {{instance}}, {{measure}}"),
               shown_in(PanelUnit::Number),
               // Leave out the nodes of a Raft adapter. They have `RaftNodeSlowerThanPeers`, which
               // also checks whether writes wait for the slow node.
               alert(Alert::when_beyond(
                       "FleetPeerSlow",
                       "(fleet_peer_slowness_ratio unless on (instance) raft_node_info)",
                       Bound::Above(PEER_RATIO),
                   )
                   .hold(Duration::from_secs(60))
                   .component("consensus")
                   .summary("{{ $labels.peer }} is slower than its peers")
                   .description("Measured by {{ $labels.measure }}, {{ $labels.peer }} has been {{ $value | humanize }} times as slow as \
                                 the median of the others for a minute.")
                   .action("Check its disk, its load and the network path to it."));
    }
}

pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("FleetOutage", Role::Cluster),
    Meaning::new("FleetOverloaded", Role::Separate),
    Meaning::new("FleetPeerSlow", Role::Separate),
    Meaning::new(TARGET_DOWN, Role::Cluster).about(Topic::Target),
    Meaning::new("FleetTargetProblem", Role::Cluster).about(Topic::Target),
    Meaning::new("FleetTargetStale", Role::Cluster).about(Topic::Target),
];

pub(crate) const PATTERNS: &[Pattern] = &[("FleetTarget*", Topic::Target, None)];
