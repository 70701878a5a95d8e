//! Limits of rule files, templates, alerts and rule state.

use std::time::Duration;

pub use crate::thresholds::MAX_ALERT_TIME;

/// The maximum size of a rule file.
pub const MAX_RULE_FILE_BYTES: usize = 1 << 20;
/// The maximum number of YAML values in a rule file. A value is counted again each time an alias
/// repeats it.
pub const MAX_RULE_FILE_NODES: usize = 100_000;
/// The maximum nesting depth of a rule file's YAML. Rules need six levels.
pub const MAX_RULE_FILE_DEPTH: usize = 32;
/// The maximum nesting depth of actions and parentheses in a template.
pub const MAX_TEMPLATE_DEPTH: usize = 32;
/// The maximum nesting depth while a template is expanded, including the templates that it calls,
/// which may be recursive.
pub const MAX_TEMPLATE_LEVELS: usize = 4 * MAX_TEMPLATE_DEPTH;
/// The maximum size of an expanded template.
pub const MAX_TEMPLATE_BYTES: usize = 64 << 10;
/// The maximum number of actions, arguments and `range` iterations in one expansion of a template.
pub const MAX_TEMPLATE_STEPS: usize = 100_000;
/// The maximum number of pending and firing alerts per rule, regardless of its group's `limit`.
pub const MAX_RULE_ALERTS: usize = 10_000;
/// The maximum number of recorded series that are kept for later rules to read. This includes
/// `ALERTS` and `ALERTS_FOR_STATE`.
pub const MAX_RECORDED_SERIES: usize = 500_000;
/// The default time for which the results of recording rules are kept for later rules to read.
pub const DEFAULT_RECORDED_RETENTION: Duration = Duration::from_secs(3_600);
/// How long a resolved alert is retained, as in Prometheus.
pub const RESOLVED_RETENTION: Duration = Duration::from_secs(900);
/// The maximum age of saved rule state from which alerts are restored, as in Prometheus.
pub const RULE_OUTAGE_TOLERANCE: Duration = Duration::from_secs(3_600);
/// The maximum number of silences.
pub const MAX_SILENCES: usize = 10_000;
/// The number of intervals without a snapshot after which rules are evaluated anyway, at the
/// current time.
pub const RULE_OVERDUE_INTERVALS: u32 = 3;
/// The maximum interval between two checks for rules that refer to missing metrics.
pub const RULE_METRICS_PERIOD: Duration = Duration::from_secs(15);
/// The interval at which rule state is saved while alerts are changing.
pub const RULE_STATE_PERIOD: Duration = Duration::from_secs(1);
/// The interval at which rule state is saved while alerts are pending or firing but unchanged.
/// After a restart, the saved time shows how long the process was down.
pub const RULE_STATE_REFRESH: Duration = Duration::from_secs(15);
/// The maximum size of a rule state file.
pub const MAX_RULE_STATE_BYTES: usize = 64 << 20;
/// The maximum size of a rule file's text after YAML aliases are expanded and group labels are
/// copied into each rule. An expression counts as eight times its length, because a parsed
/// expression takes more memory than its text.
pub const MAX_RULE_FILE_EXPANDED_BYTES: usize = 16 << 20;
/// The maximum total size of a rule file's compiled regular expressions. Each counts as at least 16
/// KiB.
pub const MAX_RULE_FILE_REGEX_BYTES: usize = 256 << 20;
/// The maximum total size of the expanded text and compiled regular expressions in all rule files
/// of one configuration together. [`MAX_RULE_FILE_EXPANDED_BYTES`] and
/// [`MAX_RULE_FILE_REGEX_BYTES`] apply to each file on its own.
pub const MAX_RULE_FILES_EXPANDED_BYTES: usize = 512 << 20;
/// The maximum memory for the series and samples that rules record. This memory is also limited to
/// a quarter of the cgroup's memory limit, and by the process's memory budget.
pub const MAX_RECORDED_BYTES: usize = 256 << 20;
