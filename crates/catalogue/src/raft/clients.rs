//! Defines the series from which the rules in [`served`](crate::served) decide whether a Raft group
//! serves its clients' writes and reads.

use crate::labels::ALERT_LABELS;
use crate::served::{Cancelled, Hanging, Late, RequestSeries, Service, description};
use crate::thresholds::DEFAULT_LATENCY;

/// The recording rule that counts each node's late requests.
pub const LATE_REQUESTS: &str = "raft:requests_late:increase15s";

const DURATIONS: &str = "raft_request_duration_seconds";
const WRITE_DURATIONS: &str = "raft_write_duration_seconds";

/// The shares of late requests that [`portable_late_requests`] tells apart in a native histogram.
const SHARES: [f64; 6] = [0.99, 0.6, 0.3, 0.15, 0.06, 0.02];

pub(crate) fn service() -> Service {
    Service {
        recorded_as: "raft:requests",
        requests: RequestSeries {
            outcome: "result",
            ended: r#"raft_requests_total{result=~"ok|error|cancelled"}"#,
            stand_in: Some(
                r#"label_replace(increase(raft_proposals_total{result="ok"}[15s]), "operation", "write", "", "")"#,
            ),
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
        page: ("RaftClientsUnserved", "The clients of the Raft group are not served"),
        warning: ("RaftClientsDegraded", "Some clients of the Raft group are not served"),
        component: "consensus",
        description: description!("raft:requests", "{{ $labels.operation }}s"),
        action: "Check the other alerts of this group, and the errors in the application's log.",
    }
}

/// Returns the expression of [`LATE_REQUESTS`], for native and for classic histograms.
///
/// If a node's application reports no write requests, the slow writes that its Raft adapter has
/// timed are counted instead. They are left out if `RaftWritesSlow` has fired in the same 15 s,
/// because that has paged already. That alert alone would miss writes that are slow on and off.
pub(super) fn late_requests() -> String {
    format!(
        r#"{} or label_replace(({}) unless ignoring (operation, result, {ALERT_LABELS}) {}, "operation", "write", "", "")"#,
        late_values(DURATIONS),
        late_values(WRITE_DURATIONS),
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

/// Returns PromQL for the number of late requests in `window`. It avoids `histogram_fraction` and
/// `histogram_count`, for which VictoriaMetrics would refuse the whole rule.
///
/// Classic buckets still give the exact count. For a native histogram, the query can only test
/// whether a given share is late, so it rounds the share down to one of the `SHARES`.
pub fn portable_late_requests(window: &str) -> String {
    let shares = SHARES.map(|share| {
        format!(
            "{share} * sgn(histogram_quantile({:.2}, rate({DURATIONS}[{window}])) > {DEFAULT_LATENCY})",
            1.0 - share
        )
    });
    format!(
        r#"{} or ({}) * sum without (result) (increase(raft_requests_total{{result=~"ok|cancelled"}}[{window}]))"#,
        late_in_classic_buckets(DURATIONS, window),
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
