//! The rules that page when a server's samples of a service are too late or too few to judge it.
//!
//! A rate needs two samples in its window. If they arrive late, or their nodes push and have died,
//! the other rules have no result, which looks like health. These rules count the samples in the
//! shortest window. An idle service is heard, because its counters have samples although they do
//! not rise.
//!
//! Each node of a bundle has a *state*, and a service has the highest state of its nodes:
//!
//! | State | The node |
//! |---|---|
//! | 2 | is heard |
//! | 1 | is not |
//! | 0 | needs no alert here: its target responds without the series, or Raft's rules judge it |
//! | -1 | has left: its series have ended, and it is no target |
//!
//! `ServiceDataStale` ends when the node's last sample is five minutes old. `ServiceUnheard` is
//! about the nodes of a service in one cluster or job. It takes over from any page about their
//! clients, which ends for lack of samples. Raft has `RaftClusterDown` instead of `ServiceGone`.
//!
//! `ServiceUnheard` and `ServiceGone` end when samples return, or after a day. `ServiceUnheard`
//! also ends once all targets are up. It cannot wait for samples then, because a new node has none
//! for a route until its first request.
//!
//! A process that takes its own samples does not need these rules, nor does a fleet that scrapes.

use super::Declaration;
use crate::labels::CLUSTER_LABELS;
use crate::meaning::{Meaning, Role};
use crate::pushgateway::{self, NODE};
use std::time::Duration;
use tachometer_engine::declare::{Bundle, Series, Severity};
use tachometer_support::late::{MAX_RELAYED_AGE, MEMORY_SECONDS, RECENT, RESTART_HOURS};

const RAFT: &str = "raft";

/// The bundles other than Raft's that alert when clients are not served. Each entry has the
/// bundle's ID, and selectors for the series that show that a node runs this service.
const SERVICES: [(&str, &[&str]); 4] = [
    ("http", &["http_route_outcomes_total"]),
    ("canary", &[r#"canary_requests_total{canary!=""}"#]),
    ("event_store", &["allsource_events_ingested_total", "allsource_http_requests_total"]),
    ("event_store_control_plane", &["allsource_control_plane_http_requests_total"]),
];

/// The recorded series that says whether each node's samples arrive in time to be judged: 2 if they
/// do, 1 if not, 0 if no alert is needed, and -1 if the node has left.
const SAMPLED: &str = "service:node_sampled:state";
/// Like [`SAMPLED`], but at most 1 (no recent samples) for a node whose old values a Pushgateway
/// only repeats.
const FRESH: &str = "service:node_fresh:state";
/// Like [`FRESH`], but 0 (no alert needed) for the other services of a lost Raft node, so that only
/// Raft's rules report the loss.
const STATE: &str = "service:node_heard:state";
/// The recorded series that is 1 if all targets of a cluster are up. It needs a rule of its own. A
/// fleet evaluates a rule that also reads a recorded series on its local copy of the server's data,
/// and that copy has `up` only for Raft nodes.
const ALL_UP: &str = "service:targets_up:min";
/// The recorded series with the last time at which no node of a service had recent samples, or 0.
/// It outlasts the series of the nodes.
const UNHEARD: &str = "service:unheard:timestamp_seconds";
/// The last time at which all nodes of a service were seen to have left, or 0.
const GONE: &str = "service:gone:timestamp_seconds";

/// For how many minutes these rules still track a node after its series have ended.
const RECENT_MINUTES: u64 = RECENT.as_secs() / 60;
/// How long a service may have no node while it is deployed again.
const REDEPLOYMENT: Duration = Duration::from_secs(300);
/// An alert needs a lack of samples both now and in this earlier range. A `for` clause would miss a
/// delay that empties the window only just before each new sample.
const EARLIER: &str = "[30s] offset 30s";
const KEEP_FIRING: Duration = Duration::from_secs(45);

const RAISED_BY: &str = "`tacho fleet` with a backend, and the generated `unheard.yml`";

/// The page for a service none of whose nodes has enough recent samples to be judged.
pub(super) const SERVICE_UNHEARD: Declaration = Declaration {
    meaning: Meaning::new("ServiceUnheard", Role::Cluster),
    raised_by: RAISED_BY,
    severity: Severity::Critical,
    component: "metrics",
    hold: Duration::ZERO,
    keep_firing: KEEP_FIRING,
    summary: "No node has recent {{ $labels.bundle }} metrics",
    description: "The nodes have died, or their samples are too late or too rare to be judged.",
    action: "Check that the nodes run, their clocks, and the delay of scrapes and pushes. If the \
             service was removed on purpose, delete its groups from any Pushgateway, and silence \
             this alert for 25 hours.",
};

/// The warning for a single node that has too few recent samples to be judged.
pub(super) const SERVICE_DATA_STALE: Declaration = Declaration {
    meaning: Meaning::new("ServiceDataStale", Role::Cluster),
    raised_by: RAISED_BY,
    severity: Severity::Warning,
    component: "metrics",
    hold: Duration::ZERO,
    keep_firing: KEEP_FIRING,
    summary: "{{ $labels.instance }} has no recent {{ $labels.bundle }} metrics",
    description: "The requests of this node are not judged.",
    action: "Check that it runs, its clock, and the delay of its scrapes or pushes.",
};

/// The warning for a service whose nodes have all left. It does not page, because a clean stop
/// looks the same.
pub(super) const SERVICE_GONE: Declaration = Declaration {
    meaning: Meaning::new("ServiceGone", Role::Cluster),
    raised_by: RAISED_BY,
    severity: Severity::Warning,
    component: "metrics",
    hold: REDEPLOYMENT,
    keep_firing: Duration::ZERO,
    summary: "All nodes with {{ $labels.bundle }} metrics have left",
    description: "They have stopped or left service discovery, or their relay is down.",
    action: "Check that the service has nodes, and that they get requests. If it was removed on \
             purpose, silence this alert for 25 hours.",
};

/// Returns the rules for the services among `bundles`, as a bundle without metrics.
#[inline]
pub fn rules(bundles: &[Bundle]) -> Option<Bundle> {
    let cluster = CLUSTER_LABELS.join(", ");
    let nodes = format!("group by ({cluster}, {NODE})");
    let mut services = vec![(RAFT, raft_states(&nodes))];
    for (id, selectors) in SERVICES {
        services.push((id, service_states(selectors, &nodes)));
    }
    services.retain(|(id, _)| bundles.iter().any(|bundle| bundle.id() == *id));
    if services.is_empty() {
        return None;
    }

    let mut series = Series::recorded("unheard", "");
    let mut labelled = Vec::new();
    for (id, states) in services {
        let name = format!("service:{id}_node_heard:state");
        series = series.step(&name, states);
        labelled.push(format!(r#"label_replace({name}, "bundle", "{id}", "", "")"#));
    }
    // Remember when a service last lacked recent samples. Reset that to 0 once all targets are up
    // again, because a restarted node has no series of a route until its first request. The ranges
    // let the memory survive a restart of the server.
    let unheard = format!(
        "time() * (max by ({cluster}, bundle) ({STATE}) == bool 1) \
         or 0 * ({UNHEARD} > 0) and on ({cluster}) {ALL_UP} == 1 \
         or last_over_time({UNHEARD}[{RESTART_HOURS}h]) > time() - {MEMORY_SECONDS}"
    );
    let gone = format!(
        "time() * (max by ({cluster}, bundle) ({STATE}) < bool 0) \
         or last_over_time({GONE}[{RESTART_HOURS}h]) > time() - {MEMORY_SECONDS}"
    );
    series = series
        .step(SAMPLED, labelled.join(" or "))
        .step(FRESH, fresh_states(&cluster))
        .step(STATE, states_deferring_to_raft())
        .step(ALL_UP, format!("min by ({cluster}) (up)"))
        .step(UNHEARD, unheard)
        .step(GONE, gone);
    let is_unheard = format!("{UNHEARD} > 0 and max_over_time({UNHEARD}{EARLIER}) > 0");
    let is_stale = format!("{STATE} == 1 and min_over_time({STATE}{EARLIER}) == 1");
    series = series
        .alert(SERVICE_UNHEARD.when(is_unheard))
        .alert(SERVICE_DATA_STALE.when(is_stale))
        .alert(SERVICE_GONE.when(format!("{GONE} > 0")));
    Some(Bundle::new(("Unheard", "Unheard", ""), ("", "", &[]), vec![series]))
}

/// Returns PromQL for the [`SAMPLED`] state of each Raft node. Nodes that are scraped or have left
/// need no alert here, because `raft_targets.yml` watches them. The query avoids `time()`, so that
/// late samples still count if a fleet's local copy of them makes up for their delay.
#[inline]
fn raft_states(nodes: &str) -> String {
    let index = "raft_commit_index";
    format!(
        "2 * {nodes} (count_over_time({index}[15s]) > 1 or {index} and on (job, instance) up) \
         or {nodes} ({index}) or 0 * {nodes} (present_over_time({index}[{RECENT_MINUTES}m]))"
    )
}

/// Returns PromQL for the [`SAMPLED`] state of each node of one of the [`SERVICES`].
#[inline]
fn service_states(selectors: &[&str], nodes: &str) -> String {
    let (mut heard, mut recent) = (Vec::new(), Vec::new());
    for selector in selectors {
        heard.push(format!("count_over_time({selector}[15s]) > 1"));
        recent.push(format!("present_over_time({selector}[{RECENT_MINUTES}m])"));
    }
    let (heard, present, recent) =
        (heard.join(" or "), selectors.join(" or "), recent.join(" or "));
    format!(
        "2 * {nodes} ({heard}) \
         or {nodes} ({present} or ({recent}) and on (job, instance) up == 0) \
         or 0 * {nodes} (({recent}) and on (job, instance) up) \
         or {nodes} ({recent}) - 2"
    )
}

/// Returns the expression of [`FRESH`]. If several Pushgateway groups could belong to a node, its
/// values count as old only if none of those groups is pushed any more.
#[inline]
fn fresh_states(cluster: &str) -> String {
    let limit = MAX_RELAYED_AGE.as_secs();
    let dead = |shared: &str| format!("time() - max by ({shared}) (push_time_seconds) > {limit}");
    let repeated = pushgateway::repeated(&format!("clamp_max({SAMPLED}, 1)"), cluster, dead);
    format!("{repeated} or {SAMPLED}")
}

/// Returns the expression of [`STATE`]. A lost Raft node raises no alert for its other services,
/// even if it alone had a route or a canary: Raft's rules judge it with its cluster. The range of
/// two minutes allows for a server whose results lag behind those of a fleet's local copy.
#[inline]
fn states_deferring_to_raft() -> String {
    format!(
        "0 * ({FRESH}{{bundle!='{RAFT}'}} < 2) \
         and ignoring (bundle) last_over_time({FRESH}{{bundle='{RAFT}'}}[2m]) < 2 or {FRESH}"
    )
}
