//! Warns when code has replaced a loaded URL, and with it the keys that the URL carries.
//!
//! The structs of released sections cannot gain fields, so a section's proxy and a target's filter
//! are stored in its [`TargetUrl`](super::TargetUrl). Each load notes which sections had those keys.
//! The notes only cause warnings, and never change what a component does.

use super::Config;
use super::connection::ConnectionKeys;
use super::filter::FilterKeys;
use std::collections::BTreeSet;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_support::sync::ForkLock;

/// The keys that a URL carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Carried {
    Proxy,
    Filter,
}

/// The paths of the sections that had such keys when they were last loaded.
static LOADED: ForkLock<BTreeSet<(String, Carried)>> = ForkLock::new(BTreeSet::new());

pub(super) fn note_loaded(config: &Config) {
    let note = |path: String, keys, is_set| match is_set {
        true => LOADED.lock().insert((path, keys)),
        false => LOADED.lock().remove(&(path, keys)),
    };
    let note_proxy = |path, keys: ConnectionKeys| note(path, Carried::Proxy, keys.proxy.is_some());
    note_proxy("history".to_owned(), ConnectionKeys::stored_in(&config.history.backend));
    for (name, handler) in &config.notify {
        note_proxy(format!("notify.{name}"), ConnectionKeys::stored_in(&handler.urls));
    }
    for (name, source) in &config.sources {
        note_proxy(format!("sources.{name}"), ConnectionKeys::stored_in(&source.url));
    }
    for (name, target) in &config.targets {
        let path = format!("targets.{name}");
        note_proxy(path.clone(), ConnectionKeys::stored_in(&target.url));
        note(path, Carried::Filter, target.filter() != FilterKeys::default());
    }
}

/// Called when the section at `path` is used without `keys`. Warns once for each load.
pub(super) fn warn_if_loaded(path: &[&str], keys: Carried) {
    let path = path.join(".");
    let was_loaded = LOADED.lock().remove(&(path.clone(), keys));
    if was_loaded {
        let what = match keys {
            Carried::Proxy => "proxy",
            Carried::Filter => "filter",
        };
        let message = format!(
            "the {what} of `{path}` is not used, because the section's URL, which holds it, was \
             replaced; set the URL in the file or in a `TACHOMETER_*` variable instead"
        );
        log_message(Level::Warn, message);
    }
}
