//! Keeps track of the keys that have no field in the struct of their section, so that code which
//! edits a loaded [`Config`] cannot lose them unnoticed.
//!
//! Any field of a released struct can be overwritten. A target's filter is therefore part of
//! [`SharedConfig`], which applies it to the process under the target's name. A proxy is stored in
//! the section's URL, as released programs expect. Each load notes which sections had these keys,
//! and a component that is created without them logs a warning.

use super::connection::ConnectionKeys;
use super::filter::FilterKeys;
use super::{Config, SharedConfig, TargetConfig};
use std::collections::{BTreeMap, BTreeSet};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_support::sync::ForkLock;

/// Filters by the name of their target.
pub(super) type Filters = BTreeMap<String, FilterKeys>;

static APPLIED_FILTERS: ForkLock<Filters> = ForkLock::new(Filters::new());
/// The filter that each target had when a target of its name was last loaded.
static LOADED_FILTERS: ForkLock<Filters> = ForkLock::new(Filters::new());
/// The paths of the sections that had a proxy when they were last loaded.
static LOADED_PROXIES: ForkLock<BTreeSet<String>> = ForkLock::new(BTreeSet::new());

pub(super) fn note_loaded(config: &Config, shared: &SharedConfig) {
    for name in config.targets.keys() {
        let filter = shared.target_filters.get(name).cloned().unwrap_or_default();
        LOADED_FILTERS.lock().insert(name.clone(), filter);
    }
    let note = |path: String, keys: ConnectionKeys| match keys.proxy {
        Some(_) => LOADED_PROXIES.lock().insert(path),
        None => LOADED_PROXIES.lock().remove(&path),
    };
    note("history".to_owned(), ConnectionKeys::stored_in(&config.history.backend));
    for (name, handler) in &config.notify {
        note(format!("notify.{name}"), ConnectionKeys::stored_in(&handler.urls));
    }
    for (name, source) in &config.sources {
        note(format!("sources.{name}"), ConnectionKeys::stored_in(&source.url));
    }
    for (name, target) in &config.targets {
        note(format!("targets.{name}"), ConnectionKeys::stored_in(&target.url));
    }
}

/// Replaces the filters of the targets that this process creates afterwards.
pub(super) fn apply_filters(filters: &Filters) {
    APPLIED_FILTERS.lock().clone_from(filters);
}

/// Returns the applied filter of the target `name`, and warns if another one was loaded.
pub(super) fn filter_of(name: &str) -> FilterKeys {
    let applied = APPLIED_FILTERS.lock().get(name).cloned().unwrap_or_default();
    let is_different = LOADED_FILTERS.lock().get(name).is_some_and(|loaded| *loaded != applied);
    if is_different {
        let message = format!(
            "`targets.{name}` is created without the `keep`, `drop` and `drop_labels` that were \
             loaded for it; call `SharedConfig::apply` before creating the target"
        );
        log_message(Level::Warn, message);
    }
    applied
}

/// Warns of each applied filter whose target is not among `targets`.
pub(super) fn warn_of_unused_filters(targets: &BTreeMap<String, TargetConfig>) {
    let names = Vec::from_iter(APPLIED_FILTERS.lock().keys().cloned());
    for name in names.iter().filter(|name| !targets.contains_key(*name)) {
        let message = format!(
            "`keep`, `drop` and `drop_labels` of `targets.{name}` have no effect, because the \
             pusher has no target of that name; if the application renames it, filter the `Target`"
        );
        log_message(Level::Warn, message);
    }
}

/// Called when the section at `path` is used without a proxy. Warns once for each load.
pub(super) fn warn_if_proxy_was_loaded(path: &[&str]) {
    let path = path.join(".");
    let was_loaded = LOADED_PROXIES.lock().remove(&path);
    if was_loaded {
        let message = format!(
            "the proxy of `{path}` is not used, because the section's URL, which holds it, was \
             replaced; set the URL in the file or in a `TACHOMETER_*` variable instead"
        );
        log_message(Level::Warn, message);
    }
}
