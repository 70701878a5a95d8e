//! Defines the series from which the rules in [`served`](crate::served) decide whether a Raft group
//! serves its clients' writes and reads.

use super::counts::ELSEWHERE;
use crate::labels::ALERT_LABELS;
use crate::served::{
    Cancelled, Hanging, Late, OUTAGE_SHARE, RequestSeries, Service, WARNING_SHARE, description,
};
use crate::thresholds::{DEFAULT_LATENCY, FAILED_SHARE};

/// The page and the warning for the clients of a Raft group.
pub const CLIENT_ALERTS: [&str; 2] = ["RaftClientsUnserved", "RaftClientsDegraded"];

/// The recording rule that counts each node's late requests.
pub const LATE_REQUESTS: &str = "raft:requests_late:increase15s";

/// The recording rule that counts each node's late timed writes, in the portable rules only.
const LATE_TIMED_WRITES: &str = "raft:timed_writes_late:increase15s";

const DURATIONS: &str = "raft_request_duration_seconds";
const WRITE_DURATIONS: &str = "raft_write_duration_seconds";

/// The shares of late requests that [`portable_late_values`] tells apart in a native histogram, in
/// falling order. Each threshold of the alerts is one of them. The others keep the rounding within a
/// factor of two, which matters where the share is added to failures or to that of another node.
/// A further share would exceed the size limit of a rule.
const SHARES: [f64; 9] =
    [0.99, OUTAGE_SHARE, 0.3, 0.15, FAILED_SHARE, 0.06, 0.03, 0.02, WARNING_SHARE];
/// This is added to each of the [`SHARES`], because an alert needs more than its threshold.
const MARGIN: f64 = 1e-6;

pub(crate) fn service() -> Service {
    Service {
        recorded_as: "raft:requests",
        requests: RequestSeries {
            outcome: "result",
            ended: r#"raft_requests_total{result=~"ok|error|cancelled"}"#,
            stand_in: Some(
                r#"label_replace(increase(raft_proposals_total{result="ok"}[15s]), "operation", "write", "", "")"#,
            ),
            streams: None,
            failed: r#"raft_requests_total{result="error"}"#,
            late: Late::Expression(LATE_REQUESTS.to_owned()),
            // Overdue requests hang only if they are also older than the expected latency. The
            // probe counts them as overdue after 3 s, and does not know whether clients expect
            // longer.
            hanging: Hanging::Gauges(format!(
                "raft_requests_overdue > 0 unless raft_requests_overdue_age_seconds <= {DEFAULT_LATENCY}"
            )),
            cancelled: Some(Cancelled {
                requests: r#"raft_requests_total{result="cancelled"}"#,
                are_ended: true,
                answered: r#"raft_requests_total{result=~"ok|ignored"}"#,
            }),
        },
        elsewhere: Some(ELSEWHERE),
        page: (CLIENT_ALERTS[0], "Clients are not served"),
        warning: (CLIENT_ALERTS[1], "Some clients are not served"),
        component: "consensus",
        description: description!(
            "raft:requests",
            concat!(
                r#"{{ $labels.operation }}s{{ range printf "raft:requests:increase15s{%s} "#,
                "and ignoring (operation) raft:group_voter_unpromoted:info ",
                r#"unless raft:group_requests_elsewhere:increase15s" $of | query }}"#,
                " on the nodes that have promoted the group{{ end }}",
            )
        ),
        action: "Check the other alerts of this group, and the errors in the application's log.",
    }
}

/// Returns the expression of [`LATE_REQUESTS`], for native and for classic histograms.
pub(super) fn late_requests() -> String {
    format!("{} or {}", late_values(DURATIONS), as_requests(&late_values(WRITE_DURATIONS)))
}

/// Returns the names and expressions of the rules that replace [`LATE_REQUESTS`] on any server, in
/// order. They count the same requests, but a single expression would be too long.
pub fn portable_late_rules() -> [(&'static str, String); 2] {
    let writes =
        portable_late_values(WRITE_DURATIONS, r#"raft_proposals_total{result="ok"}"#, "15s");
    [
        (LATE_TIMED_WRITES, as_requests(&writes)),
        (LATE_REQUESTS, format!("{} or {LATE_TIMED_WRITES}", portable_late_requests("15s"))),
    ]
}

/// Lets the `late_writes` that a Raft adapter has timed stand in for requests, on each node whose
/// application reports no write requests.
///
/// They are left out if `RaftWritesSlow` has fired in the same 15 s, because that has paged already.
/// That alert alone would miss writes that are slow on and off.
fn as_requests(late_writes: &str) -> String {
    format!(
        r#"label_replace(({late_writes}) unless ignoring (operation, result, {ALERT_LABELS}) {}, "operation", "write", "", "")"#,
        r#"(raft_requests_total{operation="write"} or last_over_time(ALERTS{alertname="RaftWritesSlow", alertstate="firing"}[15s]))"#,
    )
}

fn late_values(histogram: &str) -> String {
    let native = format!("increase({histogram}[15s])");
    format!(
        "(histogram_fraction({DEFAULT_LATENCY}, +Inf, {native}) > 0) * histogram_count({native}) or {}",
        late_in_classic_buckets(histogram, "15s")
    )
}

fn portable_late_requests(window: &str) -> String {
    portable_late_values(DURATIONS, r#"raft_requests_total{result=~"ok|cancelled"}"#, window)
}

/// Returns PromQL for the number of late values of `histogram` in `window`. `counters` selects the
/// counters of all its values. The query avoids `histogram_fraction` and `histogram_count`, for
/// which VictoriaMetrics would refuse the whole rule.
///
/// Classic buckets still give the exact count. For a native histogram, the query can only test
/// whether a given share is late, so it rounds the share down to one of the `SHARES`.
fn portable_late_values(histogram: &str, counters: &str, window: &str) -> String {
    debug_assert!(SHARES.is_sorted_by(|a, b| a > b));
    let shares = SHARES.map(|share| share + MARGIN).map(|share| {
        format!(
            "{share:.6} * sgn(histogram_quantile({:.6}, rate({histogram}[{window}])) > {DEFAULT_LATENCY})",
            1.0 - share
        )
    });
    format!(
        "{} or ({}) * sum without (result) (increase({counters}[{window}]))",
        late_in_classic_buckets(histogram, window),
        shares.join(" or "),
    )
}

/// Returns the request series of Raft groups and of canaries, in that order. Queries over `window`
/// that are built from them need no recording rule, and run on any server.
pub fn groups_and_canaries(window: &str) -> [RequestSeries; 2] {
    let mut groups = service().requests;
    groups.stand_in = None;
    groups.late = Late::Expression(format!("({})", portable_late_requests(window)));
    [groups, crate::canary::service().requests]
}

fn late_in_classic_buckets(histogram: &str, window: &str) -> String {
    let bucket = |bound: &str| format!("increase({histogram}_bucket{{le=\"{bound}\"}}[{window}])");
    format!("{} - ignoring (le) {} > 0", bucket("+Inf"), bucket(&DEFAULT_LATENCY.to_string()))
}
