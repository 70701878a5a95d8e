//! Turns the thresholds of an [`AlertConfig`] into alerts, and into the limits of the bundles' alerts.
//!
//! [`AlertConfig::limits`] says which alert of a bundle each threshold belongs to. The threshold's own
//! alert is that declaration under its own name.

use crate::rules::recipes::{Bound, Recipe, RecipeError, Span};
use crate::rules::{Rule, RuleFile, visit};
use crate::thresholds::{AlertConfig, ConsensusKind};
use std::time::Duration;
use tachometer_catalogue::charts::events_in_5m;
use tachometer_catalogue::hotstuff2::HotStuffMetrics;
use tachometer_catalogue::meaning::is_about_safety;
use tachometer_catalogue::node::NodeMetrics;
use tachometer_catalogue::unbundled::configured::{
    BLOCK_TIME, BYZANTINE, DISCONNECTS, LATENCY, LOSS, METRICS_STALE, SAFETY, THROUGHPUT_LOW,
    TIMEOUTS, VIEW_CHANGES, derived,
};
use tachometer_diagnosis::latency::{count_at_bounds, guarded_comparison};
use tachometer_engine::declare::{Alert, Bundle, Condition};
use tachometer_query::duration;
use tachometer_query::syntax::{Inspect, Node, Op};

/// The window for rates and ratios of frequent events.
const MINUTE: Duration = Duration::from_secs(60);
/// Turns a rate per second into a count in the window for rare events.
const FIVE_MINUTES: f64 = 300.0;

// The names of the thresholds' alerts that are not derived from those of the HotStuff-2 bundles.
const THROUGHPUT: &str = THROUGHPUT_LOW.meaning.name;
const STALE: &str = METRICS_STALE.meaning.name;
const CPU: &str = "NodeCpuHigh";
const MEMORY: &str = "NodeMemoryHigh";
const DISK: &str = "NodeDiskFull";

/// The page for a halt of a node without a `Validator`, which has to guess the block time.
const STALLED: &str = "HotStuffCommitsStalled";

/// A threshold that is set.
struct Limit {
    /// The name of its own alert.
    name: &'static str,
    value: f64,
    /// The alert of the HotStuff-2 bundles, and that of the Raft bundles with the factor for its unit.
    hotstuff: Option<&'static str>,
    raft: Option<(&'static str, f64)>,
}

impl AlertConfig {
    /// Builds a rule file with the configured alerts in one group, named `alerts`.
    ///
    /// ```
    /// use tachometer::rules::recipes::{AlertConfig, Span};
    /// let mut config = AlertConfig::default();
    /// config.max_block_time = Some(Span::from_secs(2));
    /// let file = config.rules()?;
    /// let rule = &file.groups()[0].rules()[0];
    /// assert_eq!(rule.query().text(), "(1 / rate(hotstuff_blocks_committed_total[1m]) and hotstuff_blocks_committed_total offset 1m) > 2");
    /// // The same rules as YAML, for example for Prometheus.
    /// assert!(file.to_yaml().contains("alert: ConsensusBlockTimeHigh"));
    ///
    /// config.cpu = Some(90.0);
    /// let error = config.rules().unwrap_err();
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
        self.check().map_err(|error| RecipeError::new("alerts", error))?;
        let bundles = HotStuffMetrics::declarations_as(self.prefix());
        Ok(self.limits().map(|limit| self.recipe(&limit, &bundles)).collect())
    }

    #[rustfmt::skip]
    fn limits(&self) -> impl Iterator<Item = Limit> {
        let seconds = |span: Option<Span>| span.map(|span| span.0.as_secs_f64());
        let count = |count: Option<u64>| count.map(|count| count as f64);
        let all = [
            (seconds(self.max_block_time), BLOCK_TIME, Some(("RaftCommitLatencyHigh", 1.0))),
            (self.view_change_rate, VIEW_CHANGES, Some(("RaftLeaderFlapping", FIVE_MINUTES))),
            (self.min_throughput, THROUGHPUT, None),
            (self.peer_disconnect_rate, DISCONNECTS, None),
            (self.message_loss_rate, LOSS, Some(("RaftRpcErrors", 1.0))),
            (seconds(self.network_latency), LATENCY, Some(("RaftFollowerSlow", 1.0))),
            // These replace the alerts of the node bundle, whose names they have.
            (self.cpu, CPU, None),
            (self.memory, MEMORY, None),
            (self.disk, DISK, None),
            (self.byzantine_rate.map(|rate| (rate * FIVE_MINUTES).min(f64::MAX)), BYZANTINE, None),
            (count(self.safety_violations), SAFETY, None),
            (count(self.liveness_timeouts), TIMEOUTS, None),
            (seconds(self.stale_data), STALE, Some(("RaftDataStale", 1.0))),
        ];
        all.into_iter().filter_map(|(value, name, raft)| {
            let hotstuff = match name {
                STALE => Some("HotStuffDataStale"),
                _ => derived(name).map(|derived| derived.from),
            };
            Some(Limit { name, value: value?, hotstuff, raft })
        })
    }

    fn recipe(&self, limit: &Limit, bundles: &[Bundle]) -> Recipe {
        let (&Limit { name, value, .. }, prefix) = (limit, self.prefix());
        let is_raft = self.consensus == ConsensusKind::Raft;
        match name {
            CPU => host_usage(name, value, "CPU"),
            MEMORY => host_usage(name, value, "memory"),
            DISK => host_usage(name, value, "disk"),
            THROUGHPUT => {
                // The `offset` operands make Prometheus wait for a full window too. The throughput is
                // itself a rate over a minute.
                let expression = match is_raft {
                    true => {
                        "rate($entries_committed_total[1m]) and $entries_committed_total offset 1m"
                    }
                    false => {
                        "avg_over_time($transaction_throughput[1m]) and $transaction_throughput offset 2m"
                    }
                };
                let expression = expression.replace('$', prefix);
                Recipe::from(&THROUGHPUT_LOW.when_beyond(expression, Bound::Below(value)))
            }
            STALE => self
                .stale_recipe()
                .severity(METRICS_STALE.severity)
                .component(METRICS_STALE.component)
                .summary(METRICS_STALE.summary)
                .action(METRICS_STALE.action),
            _ => {
                let mut alerts = bundles.iter().flat_map(Bundle::alerts);
                let declared = alerts.find(|alert| Some(alert.name) == limit.hotstuff);
                Recipe::from(&self.derive(limit, declared.expect("the bundles have the alert")))
            }
        }
    }

    /// Returns the alert of `stale_data`, which fires when a series is missing.
    fn stale_recipe(&self) -> Recipe {
        let age = self.stale_data.map_or(Duration::ZERO, |age| age.0);
        let raft = format!("{}commit_index", self.prefix.as_deref().unwrap_or("raft_"));
        if self.consensus == ConsensusKind::Raft {
            return Recipe::stale_data(STALE, raft, age);
        }

        // HotStuff-2 is also the default, so this may be a Raft node that does not set `consensus`.
        let hotstuff = format!("{}committed_height", self.prefix());
        // `check` has ensured that `age` is whole milliseconds and at most a day.
        let age = duration::format(age).unwrap_or_default();
        let expression =
            format!("absent_over_time({hotstuff}[{age}]) and absent_over_time({raft}[{age}])");
        Recipe::condition(STALE, expression).description(format!(
            "Neither {hotstuff} nor {raft} has had a new sample for {age}, so other alerts are \
                 based on old data."
        ))
    }

    /// Returns the `declared` alert with the name and the value of `limit`.
    fn derive(&self, &Limit { name, value, .. }: &Limit, declared: &Alert) -> Alert {
        let mut alert = declared.clone();
        alert.name = name;
        if let Some(severity) = derived(name).and_then(|derived| derived.severity) {
            alert.severity = severity;
        }
        let expression = match (self.consensus, name, self.max_block_time) {
            (ConsensusKind::Raft, ..) => for_raft(&mut alert).replace('$', self.prefix()),
            (_, BLOCK_TIME, Some(Span(max))) => {
                // `check` has ensured that `max` is whole milliseconds and at most a day.
                let window = duration::format(MINUTE.max(max * 5)).unwrap_or_default();
                let expression = declared.expression().replace("[1m]", &format!("[{window}]"));
                expression.replace("offset 1m", &format!("offset {window}"))
            }
            _ => declared.expression().to_owned(),
        };
        alert.condition = match guarded_comparison(&expression, value) {
            Some(expression) => Condition::Any { expression },
            None => Condition::Beyond { expression, bound: Bound::Above(value) },
        };
        alert
    }

    /// Moves the limits of the bundles' alerts in `files` to the thresholds. Alerts on safety, and those
    /// of bundles with another prefix, stay as they are.
    #[doc(hidden)]
    pub fn move_limits(&self, files: &mut [RuleFile]) {
        // The names of recorded series have a colon instead of the underscore.
        let stem = self.prefix().trim_end_matches('_');
        let groups = files.iter_mut().flat_map(|file| &mut file.groups);
        let rules = groups.filter(|it| it.is_from_bundle).flat_map(|it| &mut it.rules);
        for rule in rules.filter(|it| it.formatted.contains(stem) && !is_about_safety(&it.name)) {
            for Limit { name, value, hotstuff, raft } in self.limits() {
                let target = match self.consensus {
                    ConsensusKind::Raft => raft,
                    ConsensusKind::Hotstuff2 => hotstuff.map(|alert| (alert, 1.0)),
                };
                if let Some((_, factor)) = target.filter(|(alert, _)| *alert == rule.name) {
                    // The age has been adapted to the sampling interval, which it must exceed.
                    set_limit(
                        rule,
                        |old| if name == STALE { value.max(old) } else { factor * value },
                    );
                }
                match (name, &*rule.name) {
                    (BLOCK_TIME, "HotStuffBlockTimeHigh") => widen(rule, 5.0 * value),
                    (BLOCK_TIME, STALLED) => widen(rule, value),
                    _ => {}
                }
            }
        }
    }
}

/// Changes the number in the first comparison of `rule`.
fn set_limit(rule: &mut Rule, change: impl FnOnce(f64) -> f64) {
    let (mut root, mut change) = (rule.query.root().clone(), Some(change));
    visit(&mut root, &mut |node| {
        if let Node::Binary(binary) = node
            && binary.op == Op::Greater
            && let Node::Number(number) = &mut binary.rhs
            && let Some(change) = change.take()
        {
            *number = change(*number);
        }
    });
    count_at_bounds(&mut root);
    rule.set_expression(&root);
}

/// Raises the ranges and offsets of `rule` to at least `seconds`.
fn widen(rule: &mut Rule, seconds: f64) {
    let (mut root, least_ms) = (rule.query.root().clone(), (1e3 * seconds).round() as i64);
    visit(&mut root, &mut |node| match node {
        Node::Matrix(_, range_ms) => *range_ms = least_ms.max(*range_ms),
        Node::Selector(it) if it.time_modifiers.offset_ms > 0 => {
            it.time_modifiers.offset_ms = least_ms.max(it.time_modifiers.offset_ms);
        }
        _ => {}
    });
    rule.set_expression(&root);
}

/// Adapts the texts of a threshold's alert to Raft, and returns its expression, with `$` for the prefix.
fn for_raft(alert: &mut Alert) -> String {
    match alert.name {
        BLOCK_TIME => {
            alert.description = "The 99th percentile of commit latency is {{ $value | humanizeDuration }}.";
            alert.action = "Check for view changes, slow peers and slow disks.";
            p99("$commit_latency_seconds", "")
        }
        VIEW_CHANGES => {
            alert.description = "{{ $value | printf \"%.3g\" }} view or leader changes per second over the last 5 minutes.";
            "rate($leader_changes_total[5m])".to_owned()
        }
        DISCONNECTS => r#"sum without (rpc, error) (rate($rpc_errors_total{error=~"connection_refused|network"}[5m]))"#.to_owned(),
        LOSS => "sum without (rpc, result) (rate($rpc_requests_total{result=\"error\"}[1m])) \
                 / sum without (rpc, result) (rate($rpc_requests_total[1m]))"
            .to_owned(),
        LATENCY => {
            alert.summary = "Peers respond slowly";
            alert.description = "The 99th percentile of peer latency is {{ $value | humanizeDuration }}.";
            alert.action = "Check the network between the nodes and the load of the peers.";
            p99("$rpc_duration_seconds", r#"{rpc="append_entries"}"#)
        }
        TIMEOUTS => format!("round({})", events_in_5m(r#"$elections_total{result="lost"}"#)),
        name => unreachable!("`check` rejects the threshold of {name} for Raft"),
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

fn host_usage(name: &str, max: f64, resource: &str) -> Recipe {
    let bundle = NodeMetrics::declaration();
    let declared =
        bundle.alerts().find(|alert| alert.name == name).expect("the bundle has the alert");
    let component = if resource == "disk" { "storage" } else { "host" };
    Recipe::threshold(name, declared.expression(), Bound::Above(max))
        .hold(MINUTE)
        .severity(declared.severity)
        .component(component)
        .summary(format!("High {resource} usage on the host"))
        .description(format!(
            "{{{{ $value | humanizePercentage }}}} of the host's {resource} is in use."
        ))
        .action(declared.action)
}
