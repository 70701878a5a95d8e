//! Combines the rules from the configuration, the application and the bundles. Each of these can
//! change while the others stay.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer_alerting::built_in::{expect_latency, record_roles, remove_overridden};
use tachometer_alerting::health::{Health, set_rules_off};
use tachometer_alerting::rules::recipes::AlertConfig;
use tachometer_alerting::rules::{RuleFile, RuleManager};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_support::sync::Mutex;

const ALL_REPLACED: &str = "The built-in alerts are off, so an outage may not show. To evaluate them \
                            beside the rule files, remove `keep_built_in = false` under [rules].";

/// A monitor's rules by origin, and the settings that combine them.
#[derive(Debug, Default)]
pub(super) struct RuleParts {
    /// The rules of the configured files.
    pub(super) files: Vec<RuleFile>,
    /// `[alerts]`, and its rules.
    pub(super) alerts: AlertConfig,
    pub(super) thresholds: Option<RuleFile>,
    /// The rules that the application adds.
    pub(super) app_files: Vec<RuleFile>,
    /// The rules of the bundles, or the application's default rules. Empty if rule files replace them.
    pub(super) built_in: Vec<RuleFile>,
    /// Whether rule files replace the built-in rules.
    pub(super) replaces_built_in: bool,
    pub(super) expected_latency: Option<Duration>,
    pub(super) label_roles: BTreeMap<String, String>,
    /// What was last reported about the built-in rules that are off.
    pub(super) rules_off: Option<String>,
}

impl RuleParts {
    /// Returns the rules to evaluate, in order, and tells `health` which built-in ones are off.
    pub(super) fn combine(&mut self, health: &Health) -> Vec<RuleFile> {
        let mut built_in = self.built_in.clone();
        let mut overridden = remove_overridden(&mut built_in, &self.files);
        overridden.extend(remove_overridden(&mut built_in, &self.app_files));
        self.report_rules_off(overridden, health);
        // A threshold's alert differs from the built-in one of its name by the limit, so nothing is off.
        remove_overridden(&mut built_in, self.thresholds.as_slice());

        let own = self.files.iter().chain(&self.thresholds).chain(&self.app_files);
        let mut files: Vec<_> = own.cloned().collect();
        files.extend(built_in);
        record_roles(&mut files, &self.label_roles);
        if let Some(latency) = self.expected_latency {
            expect_latency(&mut files, latency);
        }
        self.alerts.move_limits(&mut files);
        files
    }

    /// Says in the log and in the health report which built-in rules are off, if that has changed.
    fn report_rules_off(&mut self, mut overridden: Vec<String>, health: &Health) {
        overridden.sort();
        overridden.dedup();
        let sentence = if self.replaces_built_in {
            Some(ALL_REPLACED.to_owned())
        } else if overridden.is_empty() {
            None
        } else {
            Some(format!("Rules of the same name replace the built-in {}.", overridden.join(", ")))
        };
        if sentence == self.rules_off {
            return;
        }

        set_rules_off(health, sentence.as_deref());
        if let Some(sentence) = &sentence {
            log_message(Level::Info, sentence);
        }
        self.rules_off = sentence;
    }
}

/// A running rule manager, and the parts of its rules.
#[derive(Debug)]
pub(super) struct RuleSet {
    pub(super) manager: RuleManager,
    parts: Mutex<RuleParts>,
    health: Health,
}

impl RuleSet {
    /// `manager` must have the rules of `parts`.
    pub(super) fn new(manager: RuleManager, parts: RuleParts, health: &Health) -> Arc<RuleSet> {
        Arc::new(RuleSet { manager, parts: Mutex::new(parts), health: health.clone() })
    }

    /// Changes a part, and reloads the rules.
    pub(super) fn update(&self, change: impl FnOnce(&mut RuleParts)) {
        // Stay locked during the reload, so that a concurrent one cannot restore outdated rules.
        let mut parts = self.parts.lock();
        change(&mut parts);
        self.manager.replace(parts.combine(&self.health));
    }
}
