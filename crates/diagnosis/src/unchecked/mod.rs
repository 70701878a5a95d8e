//! Finds the checks that cannot work because a series or a label is missing, and words a sentence
//! for each. An alert that lacks its input stays silent, which must not pass for health.

pub(crate) mod late;

use crate::interval::Interval;
use crate::roster::Roster;
use crate::served::expecting;
use crate::turnover::{grace, new_replicas};
use crate::{Run, Samples};
use tachometer_catalogue::served::{PROMOTED_REPLICAS, unserved_groups};
use tachometer_catalogue::thresholds::DEFAULT_LATENCY;
use tachometer_query::{Labels, QueryError};

/// The series that is recorded for each metric that a node of another system, such as etcd, lacks.
/// The rules that translate that system's metrics record it. The label `series` names the metric,
/// and `check` says what needs it. The value is 1 if an outage could go unnoticed, or else 0.
pub const MISSING_SERIES: &str = "raft:missing_series:info";

/// Selects the running Raft replicas whose series are checked for gaps. BFT validators are excluded
/// because they export other series, and etcd members because their gaps are reported by the rules
/// that translate etcd's metrics.
const REPLICAS: &str = "raft_commit_index{remainder=\"\"} unless raft_running == 0 unless hotstuff_own_state \
                        unless etcd_server_proposals_committed_total";

/// The right side of an `and` or `unless` that matches the nodes which report their clients'
/// requests. It accepts either of two series, because a filter or a sum may have removed one.
const REPORTS: &str = "ignoring (operation, result) \
                       (raft_requests_overdue{operation=\"write\"} or raft_requests_total{operation=\"write\", result=\"error\"})";

/// Selects the nodes whose application does not call its probe: they have run for a while, but the
/// probe has seen neither a tick nor a message.
const UNDRIVEN: &str = "raft_loop_silence_seconds{remainder=\"\"} unless raft_loop_silence_seconds >= 0 \
                        and raft_running == 1 and raft_running offset 10s == 1 \
                        unless raft_serving == 1 unless hotstuff_own_state \
                        unless ignoring (peer) raft_append_entries_sent_total > 0 \
                        unless ignoring (peer) raft_append_entries_received_total > 0";

/// The metrics that the paging alerts need from each replica, each with what it shows.
const REPLICA_INPUTS: [(&str, &str); 4] = [
    ("raft_quorum_absent_seconds", "a lost quorum"),
    ("raft_serving_seconds_total", "the time without a leader"),
    ("raft_proposals_total", "the failure of proposals"),
    ("raft_write_duration_seconds", "the latency of proposals"),
];

/// The metrics that the paging alerts need from a replica that reports its clients' requests, each
/// with what it shows.
const REQUEST_INPUTS: [(&str, &str); 3] = [
    ("raft_requests_total", "the failure of requests"),
    ("raft_request_duration_seconds", "the latency of requests"),
    ("raft_requests_overdue", "whether requests hang"),
];

const UNSEEN_VOTERS: &str = "not all voters are visible, so the requests to the others are not checked. \
    Let one fleet scrape raft_member and the other series of all nodes.";
const UNREPORTED_REQUESTS: &str = "a node does not report its requests, so errors and queues outside consensus \
    are not checked. Wrap its handlers with Probe::requests or Validator::requests, which record raft_requests_total.";
const UNSEEN_LEADER: &str = "no leader is seen to have its quorum (raft_serving). Scrape the leader. If its \
    loop is silent, Probe::always_ticks tells a stuck one from an idle one.";
const STOPPED: &str = "no visible replica is running (raft_running), and whether that is intended is not checked. \
    Start the replicas, or unregister those that were removed.";

/// Up to this many redirects in a minute are not reported, even if no request was served.
const FEW_REDIRECTS: u32 = 5;

/// The labels in which the series of one service differ.
const WITHIN_SERVICE: &str =
    "method, route, endpoint, exported_endpoint, status, code, result, projection, overflow";

/// The counters of all requests, each with the name of its kind of service. A control plane is not
/// listed, because it may rightly be idle.
const COUNTERS: [(&str, &str); 2] = [
    ("http_route_outcomes_total", "HTTP service"),
    ("allsource_http_requests_total", "event store"),
];

/// Selects the requests of control planes. It excludes fleets, which count the requests to their
/// own dashboards in the same series.
const CONTROL_PLANES: &str = "(allsource_control_plane_http_requests_total or allsource_control_plane_http_route_outcomes_total) \
                              unless on (instance) fleet_targets";

const ADD_CANARY: &str = "no node can tell whether its clients get through. To make that a page, add a canary: \
                          a section [canary.NAME] in the configuration.";

/// Traffic counts as steady with over this many requests in an hour. A minute without any is then
/// reported.
const STEADY_REQUESTS: u32 = 100;

/// Returns a sentence for each check that lacks its data, which names the call, series or setting
/// that would supply it. `late` is the [sentence](late::sentence) about late samples, if any.
pub(crate) fn all(
    roster: &Roster,
    latency: f64,
    late: Option<String>,
    run: Run<'_>,
) -> Result<Vec<String>, QueryError> {
    let mut sentences = Vec::from_iter(roster.ambiguity.clone());
    sentences.extend(missing(0, run)?);
    if has_services(run)? {
        sentences.extend(of_services(run)?);
        sentences.extend(ceased_routes(&roster.roles.nodes(), run)?);
    }
    sentences.extend(of_groups(roster, latency, run)?);
    sentences.extend(late);
    Ok(sentences)
}

/// Returns a sentence such as "In 2 HTTP services, ...", which ends with the text `gap`. Returns
/// `None` if `count` is 0.
fn in_services(count: usize, service: &str, gap: &str) -> Option<String> {
    match count {
        0 => None,
        1 => Some(format!("In 1 {service}, {gap}")),
        _ => Some(format!("In {count} {service}s, {gap}")),
    }
}

/// Returns a sentence for each of the [`MISSING_SERIES`] whose value is at least `least`.
pub(crate) fn missing(least: u8, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let found = run(&format!("count by (series, check) ({MISSING_SERIES} >= {least})"))?;
    let mut sentences = Vec::from_iter(found.iter().map(|(labels, count)| {
        let [series, check] = ["series", "check"].map(|name| labels.get(name).unwrap_or_default());
        let noun = if *count == 1.0 { "node" } else { "nodes" };
        format!("{series} is missing for {count} {noun}, so {check} would not show. Let the scraper keep it.")
    }));
    sentences.sort();
    Ok(sentences)
}

/// Returns a sentence for each check of the consensus groups that lacks its data, which names the
/// call, series or setting that would supply it.
fn of_groups(roster: &Roster, latency: f64, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let mut sentences = missing_inputs(REPLICAS, &REPLICA_INPUTS, roster, run)?;
    sentences.extend(missing_requests(roster, latency, run)?);
    if roster.identities.is_empty() {
        return Ok(sentences);
    }
    let nodes = format!("without (operation, result, {})", roster.roles.nodes());
    // Leave out the groups that were promoted from shared series to their own. Not all of their
    // members have promoted them, so they would seem to lack voters. `of_remainders` checks the
    // nodes' counts of groups instead.
    let mut members = "raft_member".to_owned();
    if roster.has_remainder() {
        members += &format!(" unless {PROMOTED_REPLICAS}");
        sentences.extend(of_remainders(roster, run)?);
    }
    let stopped = format!("max {nodes} (raft_running{{remainder=\"\"}} and ({members})) == 0");
    // Leave out the groups that are being created or removed.
    let new = format!("group {nodes} {}", new_replicas(Interval::default()));
    let stays_stopped = format!(
        "{stopped} and max {nodes} (raft_running offset {}) == 0",
        grace(Interval::default())
    );
    let gaps = [
        (format!("count {nodes} ({members}) < max {nodes} (raft_cluster_size)"), UNSEEN_VOTERS),
        (
            format!(
                "group {nodes} (({REPLICAS} or hotstuff_own_state and raft_running == 1) unless {REPORTS})"
            ),
            UNREPORTED_REQUESTS,
        ),
        (
            format!(
                "group {nodes} ({members} unless hotstuff_own_state) unless group {nodes} (raft_serving == 1) \
                 unless {stopped} unless {new}"
            ),
            UNSEEN_LEADER,
        ),
        (stays_stopped, STOPPED),
        (
            format!("group {nodes} ({UNDRIVEN})"),
            "a node's probe is not driven, so its loop and its peers are not checked. Start the loop, and \
             call tick on ProbedNode or Node. Calls through a Deref to RawNode bypass the wrapper.",
        ),
        (
            format!("group {nodes} (hotstuff_own_state < 0)"),
            "a node is not among the validators, so its own votes are not checked. If it should be, \
             give Validator::register the name that it has in set_validators.",
        ),
    ];
    for (groups, gap) in gaps {
        sentences.extend(in_groups(count(&groups, run)?, gap));
    }
    sentences.extend(ceased_requests(roster, run)?);
    Ok(sentences)
}

/// Returns what cannot be checked about the groups that share their series.
fn of_remainders(roster: &Roster, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let nodes = roster.roles.nodes();
    let [identities, members] =
        ["raft_node_info", "raft_node_state"].map(|name| format!("{name}{{remainder!=\"\"}}"));
    let unseen = format!(
        "count without (exported_node, {nodes}) ({identities}) \
         < max without ({nodes}) (count without (node, exported_node) ({members}))"
    );
    let unserved = format!(
        "({}) > 0 or raft_groups{{condition=\"leading\"}} > ignoring (condition) raft_groups{{condition=\"serving\"}}",
        unserved_groups(&nodes)
    );
    let gaps = [
        (unseen, UNSEEN_VOTERS),
        (format!("raft_groups_shares > 0 unless {REPORTS}"), UNREPORTED_REQUESTS),
        (unserved, UNSEEN_LEADER),
        (
            format!("{identities} unless ignoring (node, exported_node, condition) raft_groups"),
            "a node has no raft_groups, so only its promoted groups are checked. Exempt raft_groups* from filters.",
        ),
        (
            "raft_groups{condition=\"all\"} > ignoring (condition) raft_groups{condition=\"promoted\"}".to_owned(),
            "a split brain and lost commits are not checked. Groups::pin gives a group the series for that.",
        ),
        (
            "raft_groups{condition=\"all\"}".to_owned(),
            "the loss of a whole group is not checked if a voter returns without it, the rules pause for an hour, or \
             replicas keep missing their removal. Then compare /api/v1/groups with the groups that should exist.",
        ),
        (
            "raft_groups{condition=\"stopped\"} > 0".to_owned(),
            "a node has stopped replicas, and whether their groups run elsewhere is not checked. \
             /api/v1/groups?condition=stopped lists them. Unregister those that were removed.",
        ),
    ];
    let mut sentences = Vec::new();
    for (query, gap) in gaps {
        if count(&query, run)? > 0 {
            sentences.push(format!("In groups that share their series, {gap}"));
        }
    }
    Ok(sentences)
}

/// Returns a sentence for each series, label or bucket that the alert `RaftClientsUnserved` needs,
/// and that is missing on a node which reports its requests.
pub(crate) fn missing_requests(
    roster: &Roster,
    latency: f64,
    run: Run<'_>,
) -> Result<Vec<String>, QueryError> {
    let mut sentences =
        missing_inputs(&format!("{REPLICAS} and {REPORTS}"), &REQUEST_INPUTS, roster, run)?;
    let groups = format!("group without (operation, le, {})", roster.roles.nodes());

    let without_results = format!(
        "{groups} (raft_requests_total{{result=\"\"}} and ignoring (operation) raft_requests_overdue)"
    );
    let gap = "raft_requests_total has no label result, so the failure of requests is not checked. \
               Exempt that label from filters and sum_over.";
    sentences.extend(in_groups(count(&without_results, run)?, gap));

    let durations = "raft_request_duration_seconds";
    let without_bound = format!(
        "{groups} ({durations}_bucket{{le=\"+Inf\"}} unless ignoring (le) {durations} \
         unless ignoring (le) last_over_time({durations}_bucket{{le=\"{DEFAULT_LATENCY}\"}}[5m]))"
    );
    let gap = "raft_request_duration_seconds lacks the default bucket bound at or above the expected \
               latency, so the latency of requests is not checked. Export that bound, or a native histogram.";
    sentences.extend(in_groups(count(&expecting(latency, &without_bound)?, run)?, gap));
    Ok(sentences)
}

/// Returns a sentence for each of the `inputs` that some of the `replicas` lack.
fn missing_inputs(
    replicas: &str,
    inputs: &[(&str, &str)],
    roster: &Roster,
    run: Run<'_>,
) -> Result<Vec<String>, QueryError> {
    let nodes = roster.roles.nodes();
    let mut sentences = Vec::new();
    for (metric, shown) in inputs {
        let groups = format!(
            "group without ({nodes}) ({replicas} unless ignoring (operation, result) {metric} \
             unless ignoring (operation, le) {metric}_bucket)"
        );
        let gap = format!(
            "a node has no {metric} of that group, so {shown} is not checked for the group by itself. \
             Exempt that metric from filters and sum_over, or upgrade the node."
        );
        sentences.extend(in_groups(count(&groups, run)?, &gap));
    }
    Ok(sentences)
}

/// Returns sentences about the groups that have a leader and no canary, and whose nodes answer no
/// request. Either the clients have left, or they cannot get through.
fn ceased_requests(roster: &Roster, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let nodes = roster.roles.nodes();
    let of_group = |results| Traffic {
        counters: format!("raft_requests_total{{result=~\"{results}\"}}"),
        without: format!("operation, result, {nodes}"),
    };
    let of_operation =
        |results| Traffic { without: format!("result, {nodes}"), ..of_group(results) };
    let gaps = [
        (
            of_group("ok|error|cancelled").has_ceased(&of_group("ok")),
            "steady requests have ceased on all nodes",
        ),
        (
            format!(
                "group without (operation) ({} > {FEW_REDIRECTS} and {} == 0)",
                of_operation("redirected").lately(),
                of_operation("ok|error|ignored").lately(),
            ),
            "all writes or all reads are redirected",
        ),
    ];
    let mut sentences = Vec::new();
    for (groups, gap) in gaps {
        // Leave out the groups without a visible leader: a follower that sees only itself has no
        // requests of its own. Keep requests that were summed over groups, which match no group's
        // series.
        let groups = run(&format!(
            "{groups} unless (group without ({nodes}) (raft_serving) unless ignoring ({nodes}) raft_serving == 1) \
             unless sum without (condition, {nodes}) (raft_groups{{condition=\"serving\"}}) == 0"
        ))?;
        let count = without_canary(groups, &nodes, run)?;
        sentences.extend(in_groups(count, &format!("{gap}, and {ADD_CANARY}")));
    }
    Ok(sentences)
}

fn count(query: &str, run: Run<'_>) -> Result<usize, QueryError> {
    Ok(run(&format!("count({query})"))?.first().map_or(0, |(_, count)| *count as usize))
}

fn in_groups(count: usize, gap: &str) -> Option<String> {
    in_services(count, "group", gap)
}

/// A check that cannot work for a service. It applies to a service that exports the series in `has`
/// but not those in `lacks`. If `lacks` is `None`, `has` alone shows the gap.
struct Gap {
    has: &'static str,
    lacks: Option<&'static str>,
    service: &'static str,
    text: &'static str,
}

const GAPS: [Gap; 11] = [
    Gap {
        // Recognize a service that uses tachometer's `HttpLayer`. Other programs may export
        // `http_requests_total` or `http_requests_in_flight`, but seldom both with these labels.
        has: r#"http_route_outcomes_total or http_route_requests_overdue
            or http_requests_total{route!="", status!=""} and ignoring (method, route, status) http_requests_in_flight"#,
        lacks: Some(r#"http_route_outcomes_total{method!="", route!="", result!=""}"#),
        service: "HTTP service",
        text: "the routes are not checked one by one. That needs http_route_outcomes_total with its \
               labels method, route and result, which a current HttpLayer::new records.",
    },
    Gap {
        has: "http_route_outcomes_total",
        lacks: Some("http_route_requests_overdue"),
        service: "HTTP service",
        text: "no route is seen to have a latency, so requests that are late or hang are not checked. \
               State one with HttpLayer::latency, and let the scraper keep http_route_requests_overdue.",
    },
    Gap {
        // Match the catch-all routes. The pattern has `.` for the braces of axum's wildcard,
        // because they would need escapes.
        has: r#"http_grpc_responses_total{route=~"unmatched|.*/.[*].*", code!="UNIMPLEMENTED"}"#,
        lacks: None,
        service: "gRPC service",
        text: "the methods share one route, so one that fails can hide behind a busy one. Call \
               HttpLayer::grpc_methods(true).",
    },
    Gap {
        has: "allsource_events_ingested_total > 0 or allsource_http_requests_total",
        lacks: Some(r#"allsource_http_route_outcomes_total{method!="", endpoint!="", result!=""}
            or allsource_http_requests_total{method!="", endpoint!="", status!=""}"#),
        service: "event store",
        text: "the routes are not checked one by one. That needs allsource_http_requests_total with its \
               labels method, endpoint and status, which HttpLayer::event_store records.",
    },
    Gap {
        has: "allsource_http_requests_total or allsource_http_route_outcomes_total",
        lacks: Some(r#"allsource_http_route_requests_overdue
            and ignoring (result) allsource_http_route_outcomes_total{result="late"}"#),
        service: "event store",
        text: "no route is seen to have a latency, so requests that are late or hang are not checked. \
               That needs the series allsource_http_route_*, which HttpLayer::event_store records for \
               ingests and for the routes given to HttpLayer::latency.",
    },
    Gap {
        has: CONTROL_PLANES,
        lacks: Some(r#"allsource_control_plane_http_route_outcomes_total{method!="", endpoint!="", result!=""}
            or allsource_control_plane_http_requests_total{method!="", endpoint!="", status!=""}"#),
        service: "control plane",
        text: "the routes are not checked one by one. That needs allsource_control_plane_http_requests_total \
               with its labels method, endpoint and status, which HttpLayer::control_plane records.",
    },
    Gap {
        has: CONTROL_PLANES,
        lacks: Some(r#"allsource_control_plane_http_route_requests_overdue
            and ignoring (result) allsource_control_plane_http_route_outcomes_total{result="late"}"#),
        service: "control plane",
        text: "no route is seen to have a latency, so requests that are late or hang are not checked. \
               State one with HttpLayer::latency, and let the scraper keep the series \
               allsource_control_plane_http_route_*.",
    },
    Gap {
        has: "(http_route_requests_overdue == 0 unless ignoring (result) http_route_outcomes_total > 0
                unless ignoring (event) http_route_streams_total)
            or (allsource_http_route_requests_overdue == 0
                unless ignoring (result) allsource_http_route_outcomes_total > 0
                unless ignoring (event) allsource_http_route_streams_total)
            or (allsource_control_plane_http_route_requests_overdue == 0
                unless ignoring (result) allsource_control_plane_http_route_outcomes_total > 0
                unless ignoring (event) allsource_control_plane_http_route_streams_total)",
        lacks: None,
        service: "HTTP service",
        text: "a route has a latency, but no request has counted for it. If it has clients, their hangs \
               would not show. Give HttpLayer::latency the route's template, and add the layer with \
               Router::layer.",
    },
    Gap {
        // Match the values of `result` too. An application may have its own metric of this name,
        // but hardly with these results.
        has: r#"canary_requests_total{canary="", result="hanging"} or canary_requests_total{canary!="", result=""}"#,
        lacks: None,
        service: "service",
        text: "the canary is not checked. That needs canary_requests_total with its labels canary \
               and result.",
    },
    Gap {
        has: "allsource_projection_events_processed",
        lacks: Some("allsource_projection_position and ignoring (projection) allsource_log_position"),
        service: "event store",
        text: "a projection that stops or falls behind would not show. Set log_position and \
               projection_position of EventStoreConditionMetrics.",
    },
    Gap {
        has: "allsource_storage_size_bytes > 0",
        lacks: Some("allsource_storage_capacity_bytes > 0"),
        service: "event store",
        text: "storage that is nearly full would not show. Set storage_capacity of \
               EventStoreConditionMetrics.",
    },
];

/// Whether the source has series of any service that `GAPS` or `COUNTERS` is about. If it has none,
/// all other queries about services can be skipped.
fn has_services(run: Run<'_>) -> Result<bool, QueryError> {
    let signs = GAPS.iter().map(|gap| gap.has).chain(COUNTERS.map(|(counter, _)| counter));
    let signs = Vec::from_iter(signs.map(|sign| format!("group({sign})")));
    Ok(!run(&signs.join(" or "))?.is_empty())
}

/// Returns a sentence for each of the `GAPS` that some service has, which names the call or the
/// series that would close it.
fn of_services(run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let mut sentences = Vec::new();
    for Gap { has, lacks, service, text } in GAPS {
        let services = format!("group without ({WITHIN_SERVICE})");
        let found = match lacks {
            Some(lacks) => run(&format!("{services} ({has}) unless {services} ({lacks})"))?,
            None => run(&format!("{services} ({has})"))?,
        };
        sentences.extend(in_services(found.len(), service, text));
    }
    Ok(sentences)
}

/// Returns sentences about the services that have no canary, and whose routes get no more requests.
fn ceased_routes(nodes: &str, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let gap = format!("steady requests have ceased on all nodes, and {ADD_CANARY}");
    let mut sentences = Vec::new();
    for (counter, service) in COUNTERS {
        let without = format!("{WITHIN_SERVICE}, {nodes}");
        let traffic = Traffic { counters: counter.to_owned(), without };
        let services = run(&traffic.has_ceased(&traffic))?;
        sentences.extend(in_services(without_canary(services, nodes, run)?, service, &gap));
    }
    Ok(sentences)
}

/// A selection of each service's requests. If they have ceased, either the clients have left or
/// they cannot get through, and only a canary can tell which.
struct Traffic {
    /// The selector of the requests' counters.
    counters: String,
    /// The labels to sum over.
    without: String,
}

impl Traffic {
    fn within(&self, window: &str) -> String {
        format!("sum without ({}) (increase({}[{window}]))", self.without, self.counters)
    }

    /// Returns the PromQL for the number of these requests in the last minute. If scrapes are too
    /// rare for that, it uses the last four minutes.
    fn lately(&self) -> String {
        format!("({} or {})", self.within("1m"), self.within("4m"))
    }

    /// Returns the PromQL for the services that have none of these requests now, but had many
    /// `earlier` ones.
    fn has_ceased(&self, earlier: &Traffic) -> String {
        format!("{} == 0 and {} > {STEADY_REQUESTS}", self.lately(), earlier.within("1h"))
    }
}

/// Returns how many of the `services` have no canary.
fn without_canary(mut services: Samples, nodes: &str, run: Run<'_>) -> Result<usize, QueryError> {
    if !services.is_empty() {
        let canaries = run(&format!(
            "group without (canary, result, job, {nodes}) (canary_requests_total{{canary!=\"\"}})"
        ))?;
        services.retain(|(service, _)| !canaries.iter().any(|(canary, _)| covers(canary, service)));
    }
    Ok(services.len())
}

/// Whether a canary may be for `group`: no label that both have differs.
fn covers(canary: &Labels, group: &Labels) -> bool {
    canary.iter().all(|(name, value)| group.get(name).is_none_or(|own| own == value))
}
