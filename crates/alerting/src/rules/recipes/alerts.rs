//! Translates the thresholds of an [`AlertConfig`] into expressions over the standard consensus
//! metrics of `tachometer::catalogue`.

use super::error::RecipeError;
use super::{Bound, Recipe, Severity, Span};
use crate::rules::file::RuleFile;
use crate::thresholds::{AlertConfig, ConsensusKind};
use std::time::Duration;
use tachometer_query::duration;

/// The window for rates and ratios of frequent events.
const MINUTE: Duration = Duration::from_secs(60);

impl AlertConfig {
    /// Builds a rule file with the configured alerts in one group, named `alerts`.
    ///
    /// ```
    /// use tachometer::rules::recipes::{AlertConfig, Span};
    /// let config = AlertConfig { max_block_time: Some(Span::from_secs(2)), ..AlertConfig::default() };
    /// let file = config.rules()?;
    /// let rule = &file.groups()[0].rules()[0];
    /// assert_eq!(rule.query().text(), "(1 / rate(hotstuff_blocks_committed_total[1m]) and hotstuff_blocks_committed_total offset 1m) > 2");
    /// // The same rules as YAML, for example for Prometheus.
    /// assert!(file.to_yaml().contains("alert: ConsensusBlockTimeHigh"));
    ///
    /// let error = AlertConfig { cpu: Some(90.0), ..AlertConfig::default() }.rules().unwrap_err();
    /// assert!(error.to_string().contains("cpu: 90 is no threshold"), "{error}");
    /// # Ok::<(), tachometer::rules::recipes::RecipeError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error that names the field if a threshold is invalid.
    pub fn rules(&self) -> Result<RuleFile, RecipeError> {
        RuleFile::of_recipes("alerts.yml", "alerts", &self.recipes()?)
    }

    /// Returns the configured alerts as recipes, in field order. Use this to change their
    /// severities or texts, or to add your own recipes.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`AlertConfig::rules`].
    pub fn recipes(&self) -> Result<Vec<Recipe>, RecipeError> {
        use Bound::{Above, Below};
        self.check().map_err(|error| RecipeError::new("alerts", error))?;
        // Selects the expression for the consensus protocol, and replaces each `$` with the metric
        // name prefix.
        let for_protocol = |hotstuff2: &str, raft: &str| {
            let expression = match self.consensus {
                ConsensusKind::Hotstuff2 => hotstuff2,
                ConsensusKind::Raft => raft,
            };
            expression.replace('$', self.prefix())
        };
        let recipes = [
            self.max_block_time.map(|Span(max)| {
                // Formatting cannot fail, because `check` has ensured that `max` is whole
                // milliseconds and at most a day.
                let window = duration::format(MINUTE.max(max * 5)).unwrap_or_default();
                let expression = for_protocol(
                    // The `offset` operand requires the counter to have existed for the whole
                    // window. Until then, `rate` underestimates the rate.
                    &format!("1 / rate($blocks_committed_total[{window}]) and $blocks_committed_total offset {window}"),
                    &p99("$commit_latency_seconds", ""),
                );
                let time = match self.consensus {
                    ConsensusKind::Hotstuff2 => "The mean time between blocks",
                    ConsensusKind::Raft => "The 99th percentile of commit latency",
                };
                Recipe::threshold("ConsensusBlockTimeHigh", expression, Above(max.as_secs_f64()))
                    .hold(Duration::from_secs(10))
                    .severity(Severity::Critical)
                    .component("consensus")
                    .summary("Blocks are committed too slowly")
                    .description(format!("{time} is {{{{ $value | humanizeDuration }}}}."))
                    .action("Check for view changes, slow peers and slow disks.")
            }),
            self.view_change_rate.map(|max| {
                let expression = for_protocol(
                    // Exclude `sync` view changes, in which a replica merely catches up with the
                    // other replicas.
                    r#"sum without (reason) (rate($view_changes_total{reason!="sync"}[5m]))"#,
                    "rate($leader_changes_total[5m])",
                );
                Recipe::threshold("ConsensusViewChangesFrequent", expression, Above(max))
                    .component("consensus")
                    .summary("Frequent view changes")
                    .description(
                        "{{ $value | humanize }} view or leader changes per second over the last 5 minutes.",
                    )
                    .action("Check for unresponsive leaders and for timeouts that are too short.")
            }),
            self.min_throughput.map(|min| {
                let expression = for_protocol(
                    // The `offset` operands make Prometheus wait for a full window too. The
                    // throughput is itself a rate over a minute.
                    "avg_over_time($transaction_throughput[1m]) and $transaction_throughput offset 2m",
                    "rate($entries_committed_total[1m]) and $entries_committed_total offset 1m",
                );
                Recipe::threshold("ConsensusThroughputLow", expression, Below(min))
                    .hold(Duration::from_secs(30))
                    .component("consensus")
                    .summary("Throughput is low")
                    .description("{{ $value | humanize }} commits per second over the last minute.")
                    .action("Check that clients are still sending requests, then check latencies and view changes.")
            }),
            self.peer_disconnect_rate.map(|max| {
                let expression = for_protocol(
                    "sum without (reason) (rate($peer_disconnections_total[5m]))",
                    r#"sum without (rpc, error) (rate($rpc_errors_total{error=~"connection_refused|network"}[5m]))"#,
                );
                Recipe::threshold("NetworkPeerDisconnects", expression, Above(max))
                    .component("network")
                    .summary("Peers disconnect often")
                    .description("{{ $value | humanize }} connections per second were lost over the last 5 minutes.")
                    .action("Check the network between the nodes, and whether peers are restarting.")
            }),
            self.message_loss_rate.map(|max| {
                let expression = for_protocol(
                    "1 - $message_delivery_ratio",
                    "sum without (rpc, result) (rate($rpc_requests_total{result=\"error\"}[1m])) \
                     / sum without (rpc, result) (rate($rpc_requests_total[1m]))",
                );
                Recipe::threshold("NetworkMessageLoss", expression, Above(max))
                    .hold(Duration::from_secs(15))
                    .component("network")
                    .summary("Messages are being lost")
                    .description("{{ $value | humanizePercentage }} of messages are not delivered.")
                    .action("Check the network between the nodes and the length of the message queues.")
            }),
            self.network_latency.map(|Span(max)| {
                let expression = for_protocol(
                    &p99("$peer_latency_seconds", ""),
                    &p99("$rpc_duration_seconds", r#"{rpc="append_entries"}"#),
                );
                Recipe::threshold("NetworkLatencyHigh", expression, Above(max.as_secs_f64()))
                    .hold(Duration::from_secs(30))
                    .component("network")
                    .summary("Peers respond slowly")
                    .description("The 99th percentile of peer latency is {{ $value | humanizeDuration }}.")
                    .action("Check the network between the nodes and the load of the peers.")
            }),
            self.cpu.map(|max| host_usage("NodeCpuHigh", "node_cpu_usage", max, "CPU")),
            self.memory.map(|max| host_usage("NodeMemoryHigh", "node_memory_usage", max, "memory")),
            self.disk.map(|max| host_usage("NodeDiskFull", "node_disk_usage", max, "disk")),
            self.byzantine_rate.map(|max| {
                let events = events_in_5m("$byzantine_behaviors_total");
                // Dividing by the window's 300 seconds gives events per second.
                let expression = for_protocol(&format!("sum without (kind) ({events}) / 300"), "");
                Recipe::threshold("ConsensusByzantineBehavior", expression, Above(max))
                    .keep_firing(Duration::from_secs(300))
                    .severity(Severity::Critical)
                    .component("consensus")
                    .summary("Validator {{ $labels.validator }} is misbehaving")
                    .description("{{ $value | humanize }} Byzantine behaviours per second over the last 5 minutes.")
                    .action("Inspect the validator's votes and proposals; it may have to be removed.")
            }),
            self.safety_violations.map(|max| {
                let events = events_in_5m("$safety_violations_total");
                let expression = for_protocol(&format!("round({events})"), "");
                Recipe::threshold("ConsensusSafetyViolation", expression, Above(max as f64))
                    .keep_firing(Duration::from_secs(900))
                    .severity(Severity::Page)
                    .component("consensus")
                    .summary("Safety was violated: {{ $labels.kind }}")
                    .description("{{ $value }} safety violations in the last 5 minutes.")
                    .action("Stop the node and preserve its log: it may have committed blocks without agreement.")
            }),
            self.liveness_timeouts.map(|max| {
                let events = for_protocol(
                    &events_in_5m("$liveness_timeouts_total"),
                    &events_in_5m(r#"$elections_total{result="lost"}"#),
                );
                let expression = format!("round({events})");
                Recipe::threshold("ConsensusLivenessTimeouts", expression, Above(max as f64))
                    .severity(Severity::Critical)
                    .component("consensus")
                    .summary("Repeated liveness timeouts")
                    .description("{{ $value }} timeouts in the last 5 minutes.")
                    .action("Check that enough validators are running and can reach each other.")
            }),
            self.stale_data.map(|Span(age)| {
                let series = for_protocol("$committed_height", "$commit_index");
                Recipe::stale_data("MetricsStale", series, age)
                    .component("metrics")
                    .action("Check that the process is running, and check tachometer_callback_panics_total.")
            }),
        ];
        Ok(recipes.into_iter().flatten().collect())
    }
}

/// Returns an expression for a histogram's 99th percentile over a minute. The first operand of `or`
/// matches in-process and native histograms, and the second matches classic `_bucket` series.
fn p99(histogram: &str, labels: &str) -> String {
    format!(
        "histogram_quantile(0.99, rate({histogram}{labels}[1m])) \
         or histogram_quantile(0.99, rate({histogram}_bucket{labels}[1m]))"
    )
}

/// Returns an expression for a counter's increase over 5 minutes, or for its whole value if the
/// series is newer than that. The series of a rare event only appears when the event first occurs,
/// so `increase` alone would miss the first occurrence.
fn events_in_5m(counter: &str) -> String {
    format!("({counter} unless {counter} offset 5m) or increase({counter}[5m])")
}

fn host_usage(name: &str, series: &str, max: f64, resource: &str) -> Recipe {
    let component = if resource == "disk" { "storage" } else { "host" };
    Recipe::threshold(name, series, Bound::Above(max))
        .hold(MINUTE)
        .component(component)
        .summary(format!("High {resource} usage on the host"))
        .description(format!(
            "{{{{ $value | humanizePercentage }}}} of the host's {resource} is in use."
        ))
        .action("Find the process that uses the most.")
}
