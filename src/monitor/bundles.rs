//! Keeps the rules up to date with a registry's bundles. A [`Bundle`] declares a set of metrics
//! together with their alerts.

use super::rule_set::RuleSet;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use tachometer_alerting::rules::RuleFile;
use tachometer_engine::declare::Bundle;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::{
    EngineExt as _, EngineHandle, Subscriber, is_registered, spawn_thread,
};
use tachometer_engine::{Engine, Registry, Snapshot};
use tachometer_support::sync::Mutex;

/// Converts bundles to rule files, and reports those whose rules are invalid.
#[derive(Debug)]
pub(super) struct BundleRules {
    engine: EngineHandle,
    registry: Registry,
    /// The result of [`registered_flags`] before the first call to `files`.
    initial_flags: Vec<(String, bool, usize)>,
    /// Maps a bundle's ID to a `Condition`, which reports the bundle's invalid rules in the log and
    /// in the health report. A bundle gets an entry when its rules are first found to be invalid.
    invalid_rule_conditions: BTreeMap<String, Condition>,
}

impl BundleRules {
    pub(super) fn new(engine: &Engine) -> BundleRules {
        BundleRules {
            engine: engine.handle(),
            registry: engine.registry().clone(),
            initial_flags: registered_flags(engine.registry()),
            invalid_rule_conditions: BTreeMap::new(),
        }
    }

    /// Returns the rules of the registry's bundles.
    pub(super) fn files(&mut self) -> Vec<RuleFile> {
        let mut files = Vec::new();
        for bundle in self.registry.bundles().iter() {
            let mut bundle = Bundle::clone(bundle);
            if !has_metrics(&self.registry, &bundle) {
                // The series of an unregistered bundle are absent on purpose, so omit its alerts
                // for absent data.
                bundle = bundle.where_present();
            }

            let id = bundle.id();
            match RuleFile::of_bundles(&format!("{id}.yml"), [&bundle]) {
                Ok(file) => {
                    if let Some(condition) = self.invalid_rule_conditions.get(&id) {
                        condition.clear();
                    }
                    if !file.groups().is_empty() {
                        files.push(file.sampled_every(self.engine.interval()));
                    }
                }
                Err(error) => {
                    let message = format!("the rules of {id} are not evaluated: {error}");
                    let entry = self.invalid_rule_conditions.entry(id);
                    let condition = entry.or_insert_with_key(|id| {
                        self.engine.condition(Part::Rules, format!("the rules of {id} are valid"))
                    });
                    condition.raise(Level::Warn, message);
                }
            }
        }
        files
    }
}

/// Reloads the rules when a bundle is registered, or when the last metrics of a bundle are
/// unregistered.
#[derive(Debug)]
pub(super) struct BundleWatcher {
    registry: Registry,
    /// The [`registered_flags`] at the last snapshot.
    flags: Mutex<Vec<(String, bool, usize)>>,
    /// Receives a message when the last reload in the background has finished.
    reload_finished: Mutex<Option<Receiver<()>>>,
    has_manual_clock: bool,
    /// Locked during a reload, so that a concurrent reload cannot restore outdated rules.
    reloader: Arc<Mutex<Reloader>>,
}

#[derive(Debug)]
struct Reloader {
    rules: Arc<RuleSet>,
    bundle_rules: BundleRules,
}

impl BundleWatcher {
    pub(super) fn start(
        engine: &Engine,
        rules: &Arc<RuleSet>,
        bundle_rules: BundleRules,
    ) -> Arc<BundleWatcher> {
        let flags = bundle_rules.initial_flags.clone();
        let reloader = Reloader { rules: rules.clone(), bundle_rules };
        let watcher = Arc::new(BundleWatcher {
            registry: engine.registry().clone(),
            flags: Mutex::new(flags),
            reload_finished: Mutex::default(),
            has_manual_clock: engine.handle().is_manual(),
            reloader: Arc::new(Mutex::new(reloader)),
        });
        let subscriber = Arc::downgrade(&watcher);
        engine.handle().subscribe(subscriber, |_, _| {});
        watcher
    }

    /// Loads the rules of bundles that were registered since the last snapshot, waiting at most
    /// `timeout`.
    pub(super) fn load_new_bundles(&self, timeout: Duration) {
        let in_background = true;
        self.reload_if_changed(in_background);
        let reload_finished = self.reload_finished.lock().take();
        if let Some(reload_finished) = reload_finished {
            let _ = reload_finished.recv_timeout(timeout);
        }
    }

    /// Reloads the rules if the bundles have changed. With `in_background`, the reload runs on a
    /// new thread, so that the caller does not wait for an evaluation in progress.
    fn reload_if_changed(&self, in_background: bool) {
        let mut flags = self.flags.lock();
        let current_flags = registered_flags(&self.registry);
        if *flags == current_flags {
            return;
        }

        *flags = current_flags;
        let reloader = self.reloader.clone();
        let (finished, reload_finished) = channel();
        let run = move || {
            reloader.lock().reload();
            let _ = finished.send(());
        };

        // If no thread can be started, reload on this thread.
        if in_background && spawn_thread("tachometer-reload", run).is_ok() {
            *self.reload_finished.lock() = Some(reload_finished);
        } else {
            self.reloader.lock().reload();
        }
    }
}

impl Subscriber for BundleWatcher {
    fn published(&self, _: &Snapshot) {
        // Reload in the background, so that the thread that takes snapshots is not delayed. With a
        // manual clock, reload on this thread instead.
        self.reload_if_changed(!self.has_manual_clock);
    }
}

impl Reloader {
    fn reload(&mut self) {
        let files = self.bundle_rules.files();
        self.rules.update(|parts| parts.built_in = files);
    }
}

/// Returns, for each bundle that `registry` lists, its prefix, whether it is still registered and its
/// number of alerts, which rises at the first use of a global struct. The bundles' rules need
/// reloading only when these change.
fn registered_flags(registry: &Registry) -> Vec<(String, bool, usize)> {
    let flags = |bundle: &Arc<Bundle>| {
        (bundle.prefix().to_owned(), has_metrics(registry, bundle), bundle.alerts().count())
    };
    registry.bundles().iter().map(flags).collect()
}

/// Whether any metric of `bundle` is still registered.
fn has_metrics(registry: &Registry, bundle: &Bundle) -> bool {
    bundle.series().iter().any(|series| is_registered(registry, series.full_name()))
}
