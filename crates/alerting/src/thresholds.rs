//! [`AlertConfig`]: the alert thresholds that an operator sets. `built_in` turns them into
//! rules. This module is available without the `rules` feature, so that every build accepts the
//! same configuration files.

use crate::span::Span;
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;
use std::time::Duration;

/// The maximum duration in a threshold of the ready-made alerts. It equals the retention of the
/// default history.
pub const MAX_ALERT_TIME: Duration = Duration::from_secs(24 * 3_600);

/// Alert thresholds for a consensus node. Each threshold that is set produces one alert.
///
/// [`AlertConfig::hotstuff2`] and [`AlertConfig::raft`] provide starting values. With the `rules`
/// feature, `AlertConfig::rules` builds a rule file that can be evaluated in the process or loaded
/// into Prometheus. See `docs/monitoring/alerts.md` for details. The type can be deserialized with serde, and
/// corresponds to the `[alerts]` section of a configuration file (feature `config`).
///
/// The alerts read the `catalogue` series of HotStuff-2 and Raft nodes, or only those that
/// [`consensus`](AlertConfig::consensus) selects. They also read the machine's `node_cpu_usage`,
/// `node_memory_usage` and `node_disk_usage`, which are ratios from 0 to 1.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table of thresholds")]
#[non_exhaustive]
pub struct AlertConfig {
    /// The consensus protocol whose series the alerts read: `hotstuff2`, `raft`, or `any` to judge each
    /// node by the series that it has.
    pub consensus: ConsensusKind,
    /// The name prefix of those series, if the application registered them with a prefix other than
    /// `hotstuff_` or `raft_`.
    pub prefix: Option<String>,
    /// The maximum mean time between blocks, measured over one minute or five times this value,
    /// whichever is longer. For Raft: the maximum 99th percentile of the time from proposal to
    /// commit, over one minute.
    pub max_block_time: Option<Span>,
    /// The maximum number of view changes per second, over 5 minutes. For Raft: leader changes.
    pub view_change_rate: Option<f64>,
    /// The minimum number of transactions per second, over one minute. For Raft: committed entries.
    pub min_throughput: Option<f64>,
    /// The maximum number of peer disconnections per second, over 5 minutes. For Raft: RPCs per
    /// second to one peer that fail with a connection error.
    pub peer_disconnect_rate: Option<f64>,
    /// The maximum fraction of messages lost, from 0 to 1. For Raft: the fraction of RPCs to one
    /// peer that fail, over one minute.
    pub message_loss_rate: Option<f64>,
    /// The maximum 99th percentile of the latency to one peer, over one minute. For Raft: the
    /// latency of append-entries RPCs.
    pub network_latency: Option<Span>,
    /// The maximum CPU usage of the machine, from 0 to 1.
    pub cpu: Option<f64>,
    /// The maximum memory usage of the machine, from 0 to 1.
    pub memory: Option<f64>,
    /// The maximum disk usage of the machine, from 0 to 1.
    pub disk: Option<f64>,
    /// The maximum number of Byzantine events per second for one validator, over 5 minutes. Use 0
    /// to alert on any event. Not available for Raft.
    pub byzantine_rate: Option<f64>,
    /// The maximum number of safety violations within 5 minutes. Use 0 to alert on any violation.
    /// Not available for Raft.
    pub safety_violations: Option<u64>,
    /// The maximum number of liveness timeouts within 5 minutes. For Raft: elections that this node
    /// lost.
    pub liveness_timeouts: Option<u64>,
    /// The maximum age of the newest sample. If an engine stops taking snapshots, the alert for
    /// this threshold fires to warn that all other alerts are based on old data.
    pub stale_data: Option<Span>,
}

/// The consensus protocol whose series the alerts of an [`AlertConfig`] read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConsensusKind {
    /// Whichever protocol each node has the series of. A node with both counts as HotStuff-2, because
    /// a `Validator` also records into some series of Raft.
    #[default]
    Any,
    /// HotStuff-2, with series such as `hotstuff_blocks_committed_total`.
    Hotstuff2,
    /// Raft, with the series of `catalogue::raft`, such as `raft_commit_index`.
    Raft,
}

impl ConsensusKind {
    /// Returns the name that a configuration file uses.
    pub fn name(self) -> &'static str {
        match self {
            ConsensusKind::Any => "any",
            ConsensusKind::Hotstuff2 => "hotstuff2",
            ConsensusKind::Raft => "raft",
        }
    }
}

/// The kind of a threshold, which determines its valid range.
enum Threshold {
    Time(Span),
    /// Events per second.
    Rate(f64),
    /// A fraction from 0 to 1.
    Ratio(f64),
    Count,
}

impl AlertConfig {
    /// Returns starting thresholds for a HotStuff-2 node. All are set except `min_throughput`,
    /// which depends on the application.
    pub fn hotstuff2() -> AlertConfig {
        AlertConfig {
            consensus: ConsensusKind::Hotstuff2,
            max_block_time: Some(Span::from_secs(2)),
            view_change_rate: Some(0.1),
            peer_disconnect_rate: Some(0.1),
            message_loss_rate: Some(0.05),
            network_latency: Some(Span::from_millis(500)),
            cpu: Some(0.9),
            memory: Some(0.9),
            disk: Some(0.85),
            byzantine_rate: Some(0.0),
            safety_violations: Some(0),
            liveness_timeouts: Some(10),
            stale_data: Some(Span::from_secs(10)),
            ..AlertConfig::default()
        }
    }

    /// Returns starting thresholds for a Raft node. All that apply to Raft are set except
    /// `min_throughput`, which depends on the application.
    pub fn raft() -> AlertConfig {
        AlertConfig {
            consensus: ConsensusKind::Raft,
            max_block_time: Some(Span::from_millis(250)),
            view_change_rate: Some(0.02),
            byzantine_rate: None,
            safety_violations: None,
            ..AlertConfig::hotstuff2()
        }
    }

    /// The keys and values of all thresholds, in field order.
    fn fields(&self) -> [(&'static str, Option<Threshold>); 13] {
        use Threshold::{Count, Rate, Ratio, Time};
        [
            ("max_block_time", self.max_block_time.map(Time)),
            ("view_change_rate", self.view_change_rate.map(Rate)),
            ("min_throughput", self.min_throughput.map(Rate)),
            ("peer_disconnect_rate", self.peer_disconnect_rate.map(Rate)),
            ("message_loss_rate", self.message_loss_rate.map(Ratio)),
            ("network_latency", self.network_latency.map(Time)),
            ("cpu", self.cpu.map(Ratio)),
            ("memory", self.memory.map(Ratio)),
            ("disk", self.disk.map(Ratio)),
            ("byzantine_rate", self.byzantine_rate.map(Rate)),
            ("safety_violations", self.safety_violations.map(|_| Count)),
            ("liveness_timeouts", self.liveness_timeouts.map(|_| Count)),
            ("stale_data", self.stale_data.map(Time)),
        ]
    }

    /// Returns the keys of the thresholds that are set.
    pub fn thresholds(&self) -> impl Iterator<Item = &'static str> {
        self.fields().into_iter().filter_map(|(key, threshold)| threshold.and(Some(key)))
    }

    /// Validates the settings. The error has the key of the first invalid setting, and a
    /// description of what was expected.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        self.check_prefix().map_err(|reason| ("prefix", reason))?;
        for (key, threshold) in self.fields() {
            let is_hotstuff_only = matches!(key, "byzantine_rate" | "safety_violations");
            let reason = match threshold {
                Some(_) if is_hotstuff_only && self.consensus == ConsensusKind::Raft => {
                    "Raft has no metric for this threshold, so its alert would never fire: remove it"
                        .to_owned()
                }
                Some(Threshold::Time(span)) if !is_valid_time(span.0) => format!(
                    "{span} is out of range: use whole milliseconds between 1ms and {}",
                    Span(MAX_ALERT_TIME)
                ),
                Some(Threshold::Rate(rate)) if !(rate.is_finite() && rate >= 0.0) => {
                    format!("{rate} is not a valid rate: use a finite number of 0 or more per second")
                }
                Some(Threshold::Rate(0.0)) if key == "min_throughput" => {
                    "the threshold must be greater than 0; omit it to disable the alert".to_owned()
                }
                Some(Threshold::Ratio(ratio)) if !(0.0..1.0).contains(&ratio) => format!(
                    "{ratio} is no threshold for a ratio: use a value of at least 0 and less than \
                     1, such as 0.9 for 90 %"
                ),
                _ => continue,
            };
            return Err((key, reason));
        }
        Ok(())
    }

    fn check_prefix(&self) -> Result<(), String> {
        let Some(prefix) = &self.prefix else { return Ok(()) };
        let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
        let is_valid =
            prefix.bytes().all(is_name_byte) && !prefix.starts_with(|c: char| c.is_ascii_digit());
        if is_valid && prefix.len() <= tachometer_engine::limits::MAX_NAME_BYTES {
            return Ok(());
        }
        Err(format!(
            "{prefix:?} is not a valid metric name prefix: use letters, digits and _, and do not \
             start with a digit"
        ))
    }
}

/// The valid values of the latency that the clients of a Raft group expect.
const EXPECTED_LATENCIES: RangeInclusive<Span> =
    Span(Duration::from_micros(1))..=Span::from_secs(60);

/// Validates the latency that the clients of a Raft group expect. The error says what was expected.
pub fn check_expected_latency(latency: Span) -> Result<(), String> {
    if EXPECTED_LATENCIES.contains(&latency) {
        return Ok(());
    }
    let (min, max) = EXPECTED_LATENCIES.into_inner();
    Err(format!(
        "{latency} is out of range: use the time within which clients expect a response, between \
         {min} and {max}, such as 250ms"
    ))
}

fn is_valid_time(span: Duration) -> bool {
    (Duration::from_millis(1)..=MAX_ALERT_TIME).contains(&span)
        && span.subsec_nanos().is_multiple_of(1_000_000)
}
