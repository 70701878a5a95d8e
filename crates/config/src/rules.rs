//! The `[rules]` section.

use super::check::Inputs;
use super::error::KeyError;
use super::schema::{Table as _, settings};
use super::{Config, Span};
use crate::limits::MAX_RULE_FILES;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tachometer_alerting::{check_expected_latency, check_label_role};
use tachometer_engine::Kind;
use tachometer_engine::naming::checked_labels;
use tachometer_support::defaults::DEFAULT_RULE_STATE_FILE;

settings! {
    /// The `[rules]` section: rules that the process evaluates itself. See `RuleManager` (features
    /// `history` and `rules`).
    pub struct RulesConfig {
        /// Prometheus rule files. As in Prometheus, a path may contain the wildcards `*` and `?`.
        /// A `Monitor` reloads the files when they change.
        pub files: Vec<PathBuf> => input_file(),
        /// The evaluation interval for groups that do not set their own.
        pub interval: Span = Span(Duration::from_secs(1)),
        /// The file in which alerts and silences are persisted across restarts. If unset, it is
        /// `tachometer-rules.json` in `history.directory`. Without either, they are not persisted.
        pub state_file: Option<PathBuf>,
        /// The external URL of this process, used for `$externalURL` in templates and for links in
        /// notifications. If it is empty, the listener's address is used.
        pub external_url: String,
        /// Labels to add to outgoing alerts, and `$externalLabels` in templates. An alert's own
        /// labels take precedence. By default, alerts get the engine's labels and `instance`. An
        /// empty value omits a label.
        pub external_labels: BTreeMap<String, String>,
        /// Whether the built-in alerts are evaluated in addition to `files`. If `false`, the files
        /// replace them, and `unchecked` in `/health` says so. A rule with the name of a built-in
        /// one always replaces that one.
        pub keep_built_in: bool = true,
        /// The time within which the clients of a Raft group expect a response, from 1us to 1m. The
        /// latency limits of the built-in Raft alerts and of the diagnosis follow from it. If unset,
        /// it is 250ms.
        pub expected_latency: Option<Span>,
        /// The role of each label that the IDs and memberships of a cluster's nodes leave open: `cluster` if
        /// it separates clusters, or `node` if the nodes of one group can differ in it.
        pub label_roles: BTreeMap<String, String>,
    }
}

impl Config {
    /// Whether there are rule files or alert thresholds.
    #[doc(hidden)]
    pub fn has_rules(&self) -> bool {
        !self.rules.files.is_empty() || self.alerts.thresholds().next().is_some()
    }

    /// Returns the state file of rules that read the configured history.
    #[doc(hidden)]
    pub fn rule_state_file(&self) -> Option<PathBuf> {
        let directory = self.history.directory.as_ref().filter(|_| self.history.enabled);
        self.rules.state_file.clone().or_else(|| Some(directory?.join(DEFAULT_RULE_STATE_FILE)))
    }
}

impl RulesConfig {
    pub(super) fn check(&self, inputs: Inputs) -> Result<(), KeyError> {
        if self.interval.0.is_zero() {
            return Err(KeyError::at(&["rules", "interval"], "expected more than 0s"));
        }
        let count = self.files.len();
        if count > MAX_RULE_FILES {
            let reason = format!("there are {count} rule files, but the limit is {MAX_RULE_FILES}");
            return Err(KeyError::at(&["rules", "files"], reason));
        }
        checked_labels(self.external_labels.clone().into_iter().collect(), Kind::Gauge)
            .map_err(|error| KeyError::from_error(&["rules", "external_labels"], error))?;
        for (name, role) in &self.label_roles {
            check_label_role(name, role)
                .map_err(|reason| KeyError::at(&["rules", "label_roles", name], reason))?;
        }
        if let Some(latency) = self.expected_latency {
            check_expected_latency(latency)
                .map_err(|reason| KeyError::at(&["rules", "expected_latency"], reason))?;
        }
        // Read the rule files only to check that they are valid.
        #[cfg(all(feature = "history", feature = "rules"))]
        if inputs == Inputs::Read {
            self.read_files()?;
        }
        Ok(())
    }

    /// Whether a key is set that only the evaluation of rules uses. The other keys describe the
    /// cluster, and a node without a history can share them with nodes that have one.
    pub(super) fn needs_history(&self) -> bool {
        let keys = ["files", "interval", "state_file", "external_url"];
        self.non_default_keys().iter().any(|key| keys.contains(key))
    }

    pub(super) fn summary(&self, state_file: Option<PathBuf>) -> Option<String> {
        if self.files.is_empty() {
            return None;
        }
        let files: Vec<_> = self.files.iter().map(|file| file.display().to_string()).collect();
        let mut line = format!("rules: {}, every {}", files.join(", "), self.interval);
        if let Some(file) = state_file {
            line += &format!("; alert state is saved in {}", file.display());
        }
        Some(line)
    }
}
