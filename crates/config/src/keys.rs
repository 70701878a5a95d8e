//! Which keys a configuration has, read from the [`EXAMPLE`]: it shows every key, optional ones as comments, and a test compares
//! it with the structures. Environment variables are matched to keys by this, and errors name only keys that exist.

use super::EXAMPLE;
use once_cell::sync::Lazy;
use std::collections::BTreeMap;
use toml::{Table, Value};

/// Keys that hold secrets, and the sections that they are in.
pub(super) const SECRETS: [&str; 16] = [
    "backend_headers",
    "backend_proxy",
    "backend_token",
    "backend_password",
    "bearer_token",
    "bearer_tokens",
    "headers",
    "history",
    "listener",
    "notify",
    "password",
    "proxy",
    "sources",
    "targets",
    "token",
    "users",
];

/// Tables whose keys the operator chooses.
const CHOSEN: [&str; 14] = [
    "backend_headers",
    "external_labels",
    "grouping",
    "headers",
    "label_paths",
    "labels",
    "metrics",
    "notify",
    "precision",
    "resource",
    "sources",
    "sum_over",
    "targets",
    "users",
];

/// The keys of a table, `*` for those that the operator chooses; none in a value.
#[derive(Debug, Default)]
pub(super) struct Keys(pub(super) BTreeMap<String, Keys>);

pub(super) static KEYS: Lazy<Keys> = Lazy::new(|| {
    let mut keys = Keys::default();
    keys.add("", &toml::from_str(&uncommented()).expect("tested: the example is TOML"));
    keys
});

/// The example with its comments that are keys or heads of tables in force.
pub(super) fn uncommented() -> String {
    let is_key = |key: &str| !key.is_empty() && !key.contains(' ');
    let line = |line: &'static str| match line.strip_prefix("# ") {
        Some(bare) if bare.split_once(" = ").is_some_and(|(key, _)| is_key(key)) => bare,
        Some(bare) if bare.starts_with('[') && bare.ends_with(']') => bare,
        _ => line,
    };
    EXAMPLE.lines().flat_map(|text| [line(text), "\n"]).collect()
}

impl Keys {
    pub(super) fn add(&mut self, name: &str, table: &Table) {
        for (key, value) in table {
            let key = if CHOSEN.contains(&name) { "*" } else { key };
            let inner = self.0.entry(key.to_owned()).or_default();
            // Where a secret is found, as in `{ env = "TOKEN" }`, is a value.
            let is_place = |table: &Table| table.contains_key("file") || table.contains_key("env");
            if let Value::Table(table) = value
                && !is_place(table)
            {
                inner.add(key, table);
            }
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(key, inner)| key == name || inner.has(name))
    }
}
