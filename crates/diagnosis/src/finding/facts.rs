//! Lists the measurements behind a finding, for a reader who wants to check it.

use super::fault::{duration, percent};
use super::{Finding, Node};
use crate::evidence::{ChainStatus, Evidence, Operations, Process, Replica, Work, dominant};
use crate::interval::Interval;
use std::collections::BTreeMap;

/// The most replicas whose measurements are listed for one finding.
const MAX_REPLICAS: usize = 7;

/// Returns one line for the faulty process, and one for each replica of `group`.
pub(crate) fn facts(evidence: &Evidence, finding: &Finding, group: Option<usize>) -> Vec<String> {
    // Skip the process of a node that only its peers report. Its `instance` is empty, and so would
    // match the local process.
    let is_visible = |node: &&Node| {
        !node.instance.is_empty() || evidence.replicas.iter().any(|it| it.id == node.id)
    };
    let process = finding.node.as_ref().filter(is_visible).and_then(|node| {
        let facts = of_process(
            evidence.processes.get(&(node.instance.clone(), finding.cluster.clone()))?,
            evidence.interval,
        );
        (!facts.is_empty()).then(|| format!("process of node {}: {}", node.id, facts.join(", ")))
    });
    let replicas = group.into_iter().flat_map(|group| evidence.members(group));
    let count = replicas.clone().count();
    let lines = replicas.take(MAX_REPLICAS).map(|replica| {
        let facts = of_replica(replica, evidence.interval).join(", ");
        let colon = if facts.is_empty() { "" } else { ": " };
        format!("node {}, {} ago{colon}{facts}", replica.id, duration(evidence.age(replica)))
    });
    let rest = (count > MAX_REPLICAS).then(|| format!("{} more nodes", count - MAX_REPLICAS));
    process.into_iter().chain(lines).chain(rest).collect()
}

/// Returns the text for `value`, unless that is 0.
fn fact(value: f64, text: impl Fn(f64) -> String) -> Option<String> {
    (value > 0.0).then(|| text(value))
}

/// Returns the stage in which requests spend most of their time, if they are `slow`.
fn main_stage(requests: &str, slow: f64, stages: &BTreeMap<String, f64>) -> Option<String> {
    let stage = dominant(stages.iter()).filter(|_| slow > 0.0)?;
    let share = percent(stages[stage] / stages.values().sum::<f64>());
    Some(format!("{requests} spend {share} in {stage}"))
}

fn work(verb: &str, work: Work) -> Option<String> {
    fact(work.time_each, |time| {
        format!("{verb} {:.0} entries per second at {} each", work.rate, duration(time))
    })
}

fn of_process(process: &Process, interval: Interval) -> Vec<String> {
    let facts = [
        process.failure.map(|_| "its last scrape failed".to_owned()),
        fact(process.restarts, |count| format!("{count} restarts in {}", interval.minutes(2))),
        fact(process.paused, |share| format!("paused for {} of the time", percent(share))),
        fact(process.cpu, |time| format!("runs {} per second", duration(time))),
        fact(process.cpu_wait, |time| format!("waits {} per second for a CPU", duration(time))),
        fact(process.throttled, |time| format!("throttled {} per second", duration(time))),
    ];
    facts.into_iter().flatten().collect()
}

fn of_replica(replica: &Replica, interval: Interval) -> Vec<String> {
    let operations = |name: &str, operations: &Operations| {
        let slow = fact(operations.slow, |time| format!(" (p99 {})", duration(time)));
        fact(operations.median, |time| {
            format!("median {name} {}{}", duration(time), slow.as_deref().unwrap_or_default())
        })
    };
    let own = [
        fact(replica.term, |term| format!("term {term}")),
        replica.is_serving.then(|| "serving".to_owned()),
        fact(replica.voters, |count| format!("membership of {count}"))
            .filter(|_| replica.is_serving),
        fact(replica.quorum_absent, |time| format!("no quorum for {}", duration(time))),
        fact(replica.leader_changes, |count| {
            format!("{count} leader changes in the last {}", interval.minutes(1))
        }),
        replica.loop_silence.map(|time| format!("loop last ran {} before", duration(time))),
        operations("append", &replica.appends),
        fact(replica.appends.longest, |time| format!("longest append {}", duration(time))),
        operations("apply", &replica.applies),
        fact(replica.applies.longest, |time| format!("longest apply {}", duration(time))),
        work("applies", replica.batches.entries),
        work("earlier applied", replica.batches.earlier_entries),
        fact(replica.writes.slow, |time| format!("p99 of writes {}", duration(time))),
        fact(replica.writes.error_share, |share| format!("{} of writes fail", percent(share))),
        main_stage("the slowest writes", replica.writes.slow, &replica.slow_stages),
        fact(replica.reads.slow, |time| format!("p99 of reads {}", duration(time))),
        fact(replica.reads.error_share, |share| format!("{} of reads fail", percent(share))),
        fact(replica.failed_requests, |share| format!("{} of requests fail", percent(share))),
        fact(replica.late_requests, |time| format!("slow requests take {}", duration(time))),
        fact(replica.surge, |rate| format!("{rate:.0} more requests hang each second")),
        main_stage("reads", replica.reads.slow, &replica.reads.stages),
    ];
    let stalled = replica
        .stalled
        .iter()
        .map(|(name, age)| format!("{name} in progress for {}", duration(*age)));
    let followers = replica.followers.iter().filter_map(|(id, follower)| {
        if follower.is_silent() {
            return Some(format!("node {id} silent for {}", duration(follower.silence)));
        }
        fact(follower.round_trip, |time| format!("round trip to node {id} {}", duration(time)))
    });
    let errors = replica.followers.iter().filter_map(|(id, follower)| {
        fact(follower.error_share, |share| {
            format!("{} of requests to node {id} fail", percent(share))
        })
    });
    let chain = replica.chain.iter().flat_map(|status| of_chain(status));
    chain.chain(own.into_iter().flatten()).chain(stalled).chain(followers).chain(errors).collect()
}

fn of_chain(status: &ChainStatus) -> impl Iterator<Item = String> {
    let facts = [
        Some(status.own.text().to_owned()),
        status.stalled_for().map(|age| format!("no commit for {}", duration(age))),
        status.heard_power.map(|power| format!("hears {} of the power", percent(power))),
        status.spare_power.map(|power| format!("spare power {}", percent(power))),
    ];
    facts.into_iter().flatten()
}
