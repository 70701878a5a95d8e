//! Turns the thresholds of an [`AlertConfig`] into alerts, and into the limits of the bundles' alerts.
//!
//! [`AlertConfig::limits`] says which alert of a bundle each threshold belongs to. The threshold's own
//! alert is that declaration under its own name. Unless the operator selects a protocol, its condition is
//! that of HotStuff-2 or that of Raft, because a rule file may be made before any series exists.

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
    /// let mut config = AlertConfig::hotstuff2();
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
        let bundles = HotStuffMetrics::declarations_as(self.hotstuff_prefix());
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

    fn hotstuff_prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or("hotstuff_")
    }

    fn raft_prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or("raft_")
    }

    fn recipe(&self, limit: &Limit, bundles: &[Bundle]) -> Recipe {
        let &Limit { name, value, .. } = limit;
        match name {
            CPU => host_usage(name, value, "CPU"),
            MEMORY => host_usage(name, value, "memory"),
            DISK => host_usage(name, value, "disk"),
            STALE => self
                .stale_recipe()
                .severity(METRICS_STALE.severity)
                .component(METRICS_STALE.component)
                .summary(METRICS_STALE.summary)
                .action(METRICS_STALE.action),
            _ => {
                let hotstuff = self.for_hotstuff(limit, bundles);
                let raft = self.for_raft(hotstuff.clone());
                Recipe::from(&match (self.consensus, raft) {
                    (ConsensusKind::Hotstuff2, _) | (_, None) => with_guard(hotstuff),
                    (ConsensusKind::Raft, Some(raft)) => with_guard(raft),
                    (ConsensusKind::Any, Some(raft)) => self.for_any(hotstuff, raft),
                })
            }
        }
    }

    /// Returns the alert of `stale_data`, which fires when a series is missing.
    fn stale_recipe(&self) -> Recipe {
        let age = self.stale_data.map_or(Duration::ZERO, |age| age.0);
        let hotstuff = format!("{}committed_height", self.hotstuff_prefix());
        let raft = format!("{}commit_index", self.raft_prefix());
        match self.consensus {
            ConsensusKind::Hotstuff2 => Recipe::stale_data(STALE, hotstuff, age),
            ConsensusKind::Raft => Recipe::stale_data(STALE, raft, age),
            ConsensusKind::Any => {
                // `check` has ensured that `age` is whole milliseconds and at most a day.
                let age = duration::format(age).unwrap_or_default();
                let expression = format!(
                    "absent_over_time({hotstuff}[{age}]) and absent_over_time({raft}[{age}])"
                );
                Recipe::condition(STALE, expression).description(format!(
                    "Neither {hotstuff} nor {raft} has had a new sample for {age}, so other alerts \
                     are based on old data."
                ))
            }
        }
    }

    /// Returns the alert of `limit` for HotStuff-2.
    fn for_hotstuff(&self, limit: &Limit, bundles: &[Bundle]) -> Alert {
        let &Limit { name, value, .. } = limit;
        if name == THROUGHPUT {
            // The `offset` operand makes Prometheus wait for a full window too. The throughput is
            // itself a rate over a minute.
            let series = format!("{}transaction_throughput", self.hotstuff_prefix());
            let expression = format!("avg_over_time({series}[1m]) and {series} offset 2m");
            return THROUGHPUT_LOW.when_beyond(expression, Bound::Below(value));
        }

        let mut alerts = bundles.iter().flat_map(Bundle::alerts);
        let declared = alerts.find(|alert| Some(alert.name) == limit.hotstuff);
        let mut alert = declared.expect("the bundles have the alert").clone();
        alert.name = name;
        if let Some(severity) = derived(name).and_then(|derived| derived.severity) {
            alert.severity = severity;
        }
        let mut expression = alert.expression().to_owned();
        if let (BLOCK_TIME, Some(Span(max))) = (name, self.max_block_time) {
            // `check` has ensured that `max` is whole milliseconds and at most a day.
            let window = duration::format(MINUTE.max(max * 5)).unwrap_or_default();
            expression = expression.replace("[1m]", &format!("[{window}]"));
            expression = expression.replace("offset 1m", &format!("offset {window}"));
        }
        alert.condition = Condition::Beyond { expression, bound: Bound::Above(value) };
        alert
    }

    /// Adapts an alert for HotStuff-2 to Raft. Returns `None` if Raft has no such quantity.
    fn for_raft(&self, mut alert: Alert) -> Option<Alert> {
        let expression = adapt_to_raft(&mut alert)?.replace('$', self.raft_prefix());
        alert.condition = Condition::Beyond { expression, bound: alert.bound()? };
        Some(alert)
    }

    /// Joins the two alerts of a threshold. The texts for Raft fit both, except those of the block time.
    fn for_any(&self, hotstuff: Alert, raft: Alert) -> Alert {
        let mut alert = raft.clone();
        if alert.name == BLOCK_TIME {
            alert.description = "{{ if gt $value 1000000.0 }}No block has been committed for a minute or more.\
                {{ else }}The mean time between blocks, or Raft's 99th percentile of commit latency, is \
                {{ $value | humanizeDuration }}.{{ end }}";
            alert.action = hotstuff.action;
        }
        let [hotstuff, raft] = [hotstuff, raft].map(with_guard).map(|alert| match alert.bound() {
            Some(bound) => {
                format!("({}) {} {}", alert.expression(), bound.operator(), bound.value())
            }
            None => alert.expression().to_owned(),
        });
        // A `Validator` has the series of a Raft node too, but leaves most of them at zero.
        let validators = format!("{}blocks_committed_total", self.hotstuff_prefix());
        let expression =
            format!("({hotstuff}) or ({raft}) unless ignoring (peer, rpc, result) {validators}");
        alert.condition = Condition::Any { expression };
        alert
    }

    /// Moves the limits of the bundles' alerts in `files` to the thresholds. Alerts on safety, and those
    /// of bundles with another prefix, stay as they are.
    #[doc(hidden)]
    pub fn move_limits(&self, files: &mut [RuleFile]) {
        if self.consensus != ConsensusKind::Raft {
            self.move_limits_of(files, self.hotstuff_prefix(), |limit| {
                Some((limit.hotstuff?, 1.0))
            });
        }
        if self.consensus != ConsensusKind::Hotstuff2 {
            self.move_limits_of(files, self.raft_prefix(), |limit| limit.raft);
        }
    }

    /// Moves the limits of one protocol. `target` returns a threshold's alert, and the factor for its unit.
    fn move_limits_of(
        &self,
        files: &mut [RuleFile],
        prefix: &str,
        target: fn(&Limit) -> Option<(&'static str, f64)>,
    ) {
        // The names of recorded series have a colon instead of the underscore.
        let stem = prefix.trim_end_matches('_');
        let groups = files.iter_mut().flat_map(|file| &mut file.groups);
        let rules = groups.filter(|it| it.is_from_bundle).flat_map(|it| &mut it.rules);
        for rule in rules.filter(|it| it.formatted.contains(stem) && !is_about_safety(&it.name)) {
            for limit @ Limit { name, value, .. } in self.limits() {
                if let Some((_, factor)) = target(&limit).filter(|(alert, _)| *alert == rule.name) {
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

/// Keeps the interpolation within a bucket from deciding an alert on a quantile.
fn with_guard(mut alert: Alert) -> Alert {
    if let Some(Bound::Above(limit)) = alert.bound()
        && let Some(expression) = guarded_comparison(alert.expression(), limit)
    {
        alert.condition = Condition::Any { expression };
    }
    alert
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
fn adapt_to_raft(alert: &mut Alert) -> Option<String> {
    let expression = match alert.name {
        BLOCK_TIME => {
            alert.description = "The 99th percentile of commit latency is {{ $value | humanizeDuration }}.";
            alert.action = "Check for view changes, slow peers and slow disks.";
            p99("$commit_latency_seconds", "")
        }
        VIEW_CHANGES => {
            alert.description = "{{ $value | printf \"%.3g\" }} view or leader changes per second over the last 5 minutes.";
            "rate($leader_changes_total[5m])".to_owned()
        }
        THROUGHPUT => "rate($entries_committed_total[1m]) and $entries_committed_total offset 1m".to_owned(),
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
        _ => return None,
    };
    Some(expression)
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
