//! Samples that are too old to say anything about the present. Either they arrive late, or their
//! nodes push them and have died.

use crate::interval::{Interval, SHORTEST_INTERVAL};
use crate::{Run, Samples};
use tachometer_catalogue::pushgateway::{self, NODE};
use tachometer_query::QueryError;
use tachometer_support::late::{late_seconds, max_relayed_seconds};

/// Returns the age in seconds of each replica's newest sample, if that may be too old. It uses the
/// strictest limit, that for the shortest scrape interval. [`sentence`] then applies the real one.
pub(crate) fn ages(run: Run<'_>) -> Result<Samples, QueryError> {
    run(&format!("time() - timestamp(raft_commit_index) >= {}", late_seconds(SHORTEST_INTERVAL)))
}

/// Returns a sentence about the [`ages`] that are late at this scrape `interval`, if there are any.
pub(crate) fn sentence(ages: &Samples, interval: Interval) -> Option<String> {
    let limit = late_seconds(interval.seconds);
    let count = ages.iter().filter(|(_, age)| *age >= limit).count();
    if count == 0 || interval.seconds == 0.0 {
        return None;
    }
    let noun = if count == 1 { "replica" } else { "replicas" };
    Some(format!(
        "The newest samples of {count} {noun} are at least {limit} s old, so the present is not \
         checked. Check that the nodes run, their clocks, and the delay of scrapes and remote writes."
    ))
}

/// Returns sentences about old values that would pass for health at this `interval`: those of a
/// late canary, and those that a Pushgateway repeats for a dead replica. `cluster` has the labels
/// that identify a cluster.
pub(crate) fn of_old_values(
    cluster: &[String],
    interval: Interval,
    run: Run<'_>,
) -> Result<Vec<String>, QueryError> {
    let canary_limit = late_seconds(interval.seconds.max(SHORTEST_INTERVAL));
    let push_limit = max_relayed_seconds(interval.seconds);
    let age = r#"time() - timestamp(canary_requests_total{canary!=""})"#;
    let dead = format!("time() - push_time_seconds > {push_limit}");
    // Ask about canaries and Pushgateways in one query. Most servers have neither, and need no
    // other.
    let old = run(&format!("group by (canary) ({age} >= {canary_limit}) or group({dead})"))?;
    let canaries = old.iter().filter(|(labels, _)| labels.get("canary").is_some()).count();

    let mut sentences = Vec::new();
    if canaries > 0 {
        sentences.push(format!(
            "The newest samples of a canary are at least {canary_limit} s old, so its requests are not checked."
        ));
    }
    // Suspect a replica's values of being stale as soon as one Pushgateway group is no longer
    // pushed, unless that group's other labels show that it belongs to another node.
    let repeated = pushgateway::repeated("raft_commit_index", &cluster.join(", "), |shared| {
        let mut absent = Vec::new();
        for label in NODE.split(", ") {
            if !shared.split(", ").any(|name| name == label) {
                absent.push(format!("{label}=\"\""));
            }
        }
        format!("time() - push_time_seconds{{{}}} > {push_limit}", absent.join(", "))
    });
    if old.len() > canaries && !run(&repeated)?.is_empty() {
        sentences.push(format!(
            "A Pushgateway repeats the values of a node that has not pushed for {push_limit} s. Check that \
             the node runs, or delete its group."
        ));
    }
    Ok(sentences)
}
