//! Combines the rules from the configuration, the application and the bundles. Each of these can
//! change while the others stay.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer_alerting::rules::built_in::{expect_latency, record_roles, remove_overridden};
use tachometer_alerting::rules::recipes::AlertConfig;
use tachometer_alerting::rules::{RuleFile, RuleManager};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_support::sync::Mutex;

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
    pub(super) keep_built_in: bool,
    pub(super) expected_latency: Option<Duration>,
    pub(super) label_roles: BTreeMap<String, String>,
    /// The names of the built-in rules that were last logged as overridden.
    pub(super) overridden: Vec<String>,
}

impl RuleParts {
    /// Returns the rules to evaluate, in order.
    pub(super) fn combine(&mut self) -> Vec<RuleFile> {
        let own = self.files.iter().chain(&self.thresholds).chain(&self.app_files);
        let mut files: Vec<_> = own.cloned().collect();
        let mut built_in = self.built_in.clone();
        if !self.keep_built_in && self.thresholds.is_some() {
            AlertConfig::remove_replaced(&mut built_in);
        }
        if self.keep_built_in || self.thresholds.is_some() {
            let overridden = remove_overridden(&mut built_in, &files);
            if overridden != self.overridden && !overridden.is_empty() {
                let names = overridden.join(", ");
                let message = format!("rules of the same name replace the built-in {names}");
                log_message(Level::Info, message);
            }
            self.overridden = overridden;
        }
        files.extend(built_in);
        record_roles(&mut files, &self.label_roles);
        if let Some(latency) = self.expected_latency {
            expect_latency(&mut files, latency);
        }
        self.alerts.move_limits(&mut files);
        files
    }
}

/// A running rule manager, and the parts of its rules.
#[derive(Debug)]
pub(super) struct RuleSet {
    pub(super) manager: RuleManager,
    parts: Mutex<RuleParts>,
}

impl RuleSet {
    /// `manager` must have the rules of `parts`.
    pub(super) fn new(manager: RuleManager, parts: RuleParts) -> Arc<RuleSet> {
        Arc::new(RuleSet { manager, parts: Mutex::new(parts) })
    }

    /// Changes a part, and reloads the rules.
    pub(super) fn update(&self, change: impl FnOnce(&mut RuleParts)) {
        // Stay locked during the reload, so that a concurrent one cannot restore outdated rules.
        let mut parts = self.parts.lock();
        change(&mut parts);
        self.manager.replace(parts.combine());
    }
}
