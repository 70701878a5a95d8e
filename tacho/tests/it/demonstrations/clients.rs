//! Compares what the overview shows with what the clients of a demonstration have counted.
//!
//! The clients count in plain integers with a clock of their own, so they share no code with the metrics.

use std::net::SocketAddr;

use serde_json::Value;
use tacho::load::LATE_AFTER;
use test_support::servers::percent_encoded;

use super::run::Remains;
use crate::common::scrape::get_json;

/// A node and a client do not end a latency at the same instant, so the two may disagree about
/// an operation whose latency is within this many seconds of `LATE_AFTER`.
const MARGIN_SECONDS: f64 = 0.03;
/// The share of the late operations that may be missed, because of sampling, or because a busy
/// machine delays a client after its response.
const TOLERANCE: f64 = 0.15;

/// The series in which a system's clients show.
pub struct Overview {
    /// The histogram of the first latency panel for clients.
    latency: &'static str,
    served: &'static str,
    failed: &'static str,
}

pub const RAFT: Overview = Overview {
    latency: "raft_write_duration_seconds",
    served: r#"raft_proposals_total{result="ok"}"#,
    failed: r#"raft_proposals_total{result!="ok"}"#,
};

pub const HOTSTUFF: Overview = Overview {
    latency: "hotstuff_transaction_confirmation_duration_seconds",
    served: r#"raft_requests_total{result="ok"}"#,
    failed: r#"raft_requests_total{result="error"}"#,
};

/// Asserts that the history of a run that stopped cleanly agrees with its summary.
pub fn assert_agreement(remains: &Remains, overview: &Overview) {
    let summary = remains.summary();
    let [acknowledged, failed, retried, late, clients] =
        ["acknowledged", "failed", "retried", "late", "clients"]
            .map(|key| summary[key].as_f64().expect(key));
    let (_open, address) = remains.open();
    // The series of a Raft group that was removed have ended, so take the last value of each.
    let latencies = format!("sum(last_over_time({}[1h]))", overview.latency);
    let timed = value(address, &format!("histogram_count({latencies})"));
    let over = |seconds: f64| {
        timed * value(address, &format!("histogram_fraction({seconds}, +Inf, {latencies})"))
    };
    let surely_late = over(LATE_AFTER.as_secs_f64() + MARGIN_SECONDS);
    let maybe_late = over(LATE_AFTER.as_secs_f64() - MARGIN_SECONDS);
    let served = total(address, overview.served);
    let errors = total(address, overview.failed);
    let figures = format!(
        "the clients have {acknowledged} acknowledged, {late} late, {failed} failed and {retried} \
         retried; the overview has {served} served, {timed} timed, {surely_late:.0} to \
         {maybe_late:.0} late and {errors} failed"
    );
    eprintln!("{}: {figures}", std::thread::current().name().unwrap_or_default());

    // Each client completes up to two more operations after the summary has been taken. An attempt
    // that it has given up can still succeed, and one that is open when its series ends is lost.
    let in_flight = 2.0 * clients;
    let successes =
        acknowledged - in_flight..=acknowledged + in_flight + retried.min(acknowledged * 0.05);
    assert!(successes.contains(&served), "{figures}");
    assert!((timed - served).abs() <= in_flight + served * 0.05, "{figures}");
    // A node also counts an attempt that fails and is then retried.
    assert!((failed..=failed + retried + in_flight).contains(&errors), "{figures}");
    assert!(maybe_late >= late * (1.0 - TOLERANCE) - clients, "{figures}");
    assert!(surely_late <= late * (1.0 + TOLERANCE) + in_flight, "{figures}");
}

/// Evaluates a query after the end of an opened history, and returns its series.
fn evaluate(address: SocketAddr, query: &str) -> Vec<Value> {
    let now = std::time::UNIX_EPOCH.elapsed().expect("a time").as_secs() + 1;
    let response =
        get_json(address, &format!("/api/v1/query?time={now}&query={}", percent_encoded(query)));
    response["data"]["result"].as_array().unwrap_or_else(|| panic!("{response}")).clone()
}

fn number(sample: &Value) -> f64 {
    sample[1].as_str().and_then(|text| text.parse().ok()).expect("a number")
}

/// Returns the only value of a query.
fn value(address: SocketAddr, query: &str) -> f64 {
    number(&evaluate(address, query).first().expect(query)["value"])
}

/// Returns all that the `counters` have counted. Those of a validator start again when it restarts, and
/// `increase` would extrapolate.
fn total(address: SocketAddr, counters: &str) -> f64 {
    let mut total = 0.0;
    for series in evaluate(address, &format!("{counters}[1h]")) {
        let mut previous = 0.0;
        for count in series["values"].as_array().expect("samples").iter().map(number) {
            total += if count < previous { count } else { count - previous };
            previous = count;
        }
    }
    total
}
