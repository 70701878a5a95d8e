//! The tree of valid configuration keys, derived from the [`EXAMPLE`].
//!
//! The example shows every key, with optional ones commented out, and a test compares it with the
//! structs. The tree is used to match environment variables to keys, and to ensure that an error
//! never quotes other text, which may be a secret, as if it were a key.

use super::EXAMPLE;
use once_cell::sync::Lazy;
use std::collections::BTreeMap;
use toml::{Table, Value};

/// The keys that hold secrets, and the sections that contain them. Error messages do not quote
/// values below these keys.
pub(super) const SECRET_KEYS: [&str; 16] = [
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

/// Tables whose keys are chosen by the operator.
const FREE_FORM_TABLES: [&str; 15] = [
    "backend_headers",
    "combine",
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

/// The keys of a table, where `*` stands for any operator-chosen key. A key with a plain value has
/// no children.
#[derive(Debug, Default)]
pub(super) struct Keys(pub(super) BTreeMap<String, Keys>);

pub(super) static KEYS: Lazy<Keys> = Lazy::new(|| {
    let mut keys = Keys::default();
    keys.add("", &toml::from_str(&uncommented_example()).expect("tested: the example is TOML"));
    keys
});

/// Returns the example with its commented-out keys and table headers enabled.
pub(super) fn uncommented_example() -> String {
    let is_key = |key: &str| !key.is_empty() && !key.contains(' ');
    let uncomment = |line: &'static str| match line.strip_prefix("# ") {
        Some(bare) if bare.split_once(" = ").is_some_and(|(key, _)| is_key(key)) => bare,
        Some(bare) if bare.starts_with('[') && bare.ends_with(']') => bare,
        _ => line,
    };
    EXAMPLE.lines().flat_map(|text| [uncomment(text), "\n"]).collect()
}

impl Keys {
    /// Adds the keys of `table`, which is itself the value of the key `name`.
    pub(super) fn add(&mut self, name: &str, table: &Table) {
        for (key, value) in table {
            let key = if FREE_FORM_TABLES.contains(&name) { "*" } else { key };
            let inner = self.0.entry(key.to_owned()).or_default();
            // A reference to a secret, such as `{ env = "TOKEN" }`, is a value rather than a table
            // of keys.
            let is_secret_reference =
                |table: &Table| table.contains_key("file") || table.contains_key("env");
            if let Value::Table(table) = value
                && !is_secret_reference(table)
            {
                inner.add(key, table);
            }
        }
    }

    /// Returns whether `name` is a key at any depth.
    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(key, inner)| key == name || inner.has(name))
    }
}
