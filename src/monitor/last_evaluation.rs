//! Brings the rules up to date just before a monitor's final snapshot, whether the monitor is
//! stopped or the process ends.

use super::bundles::BundleWatcher;
use super::rule_set::RuleSet;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_alerting::rules::status::evaluator;
use tachometer_config::Config;
use tachometer_engine::runtime::{EngineExt as _, EngineHandle, Subscriber};
use tachometer_engine::{Engine, Snapshot};

/// The references are weak, so that they do not change the order in which the components drop.
#[derive(Debug)]
pub(super) struct LastEvaluation {
    engine: EngineHandle,
    bundle_watcher: Weak<BundleWatcher>,
    /// `None` unless the history is on disk.
    stored_rules: Option<Weak<RuleSet>>,
    /// The timeout for loading new bundles, and that for evaluating the rules.
    step_timeout: Duration,
}

impl LastEvaluation {
    pub(super) fn new(
        config: &Config,
        engine: &Engine,
        rules: &Arc<RuleSet>,
        bundle_watcher: Option<&Arc<BundleWatcher>>,
    ) -> Arc<LastEvaluation> {
        let timeout = super::flush_timeout(config);
        let evaluation = Arc::new(LastEvaluation {
            engine: engine.handle(),
            bundle_watcher: bundle_watcher.map(Arc::downgrade).unwrap_or_default(),
            stored_rules: config.history.directory.is_some().then(|| Arc::downgrade(rules)),
            step_timeout: timeout / 4,
        });
        let subscriber = Arc::downgrade(&evaluation);
        evaluation.engine.finish_at_exit(subscriber, timeout);
        evaluation
    }

    /// Loads the rules of new bundles, and evaluates the rules so that the final snapshot stores the
    /// alerts that the last updates caused. Does nothing in a forked child.
    pub(super) fn run(&self) {
        if self.engine.is_inherited() {
            return;
        }
        if let Some(bundle_watcher) = self.bundle_watcher.upgrade() {
            bundle_watcher.load_new_bundles(self.step_timeout);
        }
        if let Some(rules) = self.stored_rules.as_ref().and_then(Weak::upgrade) {
            evaluator(&rules.manager).flush(self.step_timeout);
        }
    }
}

impl Subscriber for LastEvaluation {
    fn published(&self, _: &Snapshot) {}

    fn before_exit(&self) {
        self.run();
    }
}
