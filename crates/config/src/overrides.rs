//! Overrides single keys from environment variables.
//!
//! A variable's name separates keys with `_`, which also occurs inside keys. So every possible
//! split into valid keys is considered, and [`best_split`] chooses among them. For example,
//! `TACHOMETER_ENGINE_OWN_METRICS` is split into `engine` and `own_metrics`.

use super::document::{TomlError, to_config, unplaced};
use super::error::{KeyError, redact_value};
use super::schema::{Setting as _, Shape};
use super::{Config, ConfigError};
use std::ffi::OsString;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

const PREFIX: &str = "TACHOMETER_";

/// Variables that start with [`PREFIX`] but are not configuration overrides.
const IGNORED_VARIABLES: [&str; 3] =
    ["TACHOMETER_INSTANCE", "TACHOMETER_STRESS_SECONDS", "TACHOMETER_NO_SKIP"];

/// An environment variable that overrides a key.
pub(super) struct Variable {
    name: String,
    value: OsString,
    /// The line `value = …`. The document borrows from it, if it is valid TOML.
    assignment: String,
}

/// An environment variable that was applied, and the path of the key that it set.
#[derive(Debug)]
pub(super) struct Override {
    pub(super) name: String,
    path: Vec<String>,
}

/// Returns the variables in `environment` that override a key. They are sorted by name, so that a
/// section is set before the keys in it.
pub(super) fn overriding_variables(
    environment: impl Iterator<Item = (OsString, OsString)>,
) -> Vec<Variable> {
    let mut variables = Vec::new();
    for (name, value) in environment {
        let Ok(name) = name.into_string() else { continue };
        let is_setting = name.starts_with(PREFIX)
            && name != PREFIX
            && !IGNORED_VARIABLES.contains(&name.as_str())
            && !value.to_str().is_some_and(|value| is_service_variable(&name, value));
        if is_setting && !value.is_empty() {
            let assignment = format!("value = {}", value.display());
            variables.push(Variable { name, value, assignment });
        }
    }
    variables.sort_by(|a, b| (&a.name, &a.value).cmp(&(&b.name, &b.value)));
    variables
}

/// Sets the key of `table` that each of `variables` refers to.
pub(super) fn apply_variables<'a>(
    table: &mut DeTable<'a>,
    variables: &'a [Variable],
) -> Result<Vec<Override>, ConfigError> {
    let mut overrides = Vec::new();
    for variable in variables {
        let path = apply_variable(table, variable)?;
        overrides.push(Override { name: variable.name.clone(), path });
    }
    Ok(overrides)
}

/// Returns the names of this process's environment variables that look like settings but are set by
/// Kubernetes for a service named `tachometer`.
///
/// <https://kubernetes.io/docs/concepts/services-networking/service/#environment-variables>
pub fn service_variables() -> Vec<String> {
    let text = |text: OsString| text.into_string().unwrap_or_default();
    let mut names: Vec<String> = std::env::vars_os()
        .map(|(name, value)| (text(name), text(value)))
        .filter(|(name, value)| name.starts_with(PREFIX) && is_service_variable(name, value))
        .map(|(name, _)| name)
        .collect();
    names.sort();
    names
}

fn is_service_variable(name: &str, value: &str) -> bool {
    // Examples: TACHOMETER_PORT=tcp://10.0.0.11:9464 and TACHOMETER_PORT_9464_TCP_ADDR=10.0.0.11.
    let is_url = ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    let mut ports = name.split("_PORT_").skip(1);
    name.ends_with("_PORT") && is_url
        || name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || ports.any(|port| port.starts_with(|c: char| c.is_ascii_digit()))
}

/// Attributes an error to the variable that set its key, or else to a line of `text`.
pub(super) fn attribute_error(error: KeyError, overrides: &[Override], text: &str) -> ConfigError {
    let key_override = overrides.iter().find(|variable| error.path.starts_with(&variable.path));
    let inner_key_override =
        overrides.iter().find(|variable| variable.path.starts_with(&error.path));
    let error = error.with_position_in(text);
    // An error about a whole table has no position in `text` if variables alone created the table.
    // Only in that case, blame a variable that sets a key inside the table.
    let cause =
        if error.place.is_some() { key_override } else { key_override.or(inner_key_override) };
    let Some(variable) = cause else { return error };
    ConfigError::new(format!("the variable {}: {}", variable.name, error.reason))
}

/// Sets the key that `variable` refers to, and returns the key's path. The value's type is
/// checked immediately, so that an error can name the variable.
fn apply_variable<'a>(
    table: &mut DeTable<'a>,
    variable: &'a Variable,
) -> Result<Vec<String>, ConfigError> {
    let name = &variable.name;
    let Some(value) = variable.value.to_str() else {
        return Err(ConfigError::new(format!("the variable {name} is not valid UTF-8")));
    };
    let rest = name[PREFIX.len()..].to_lowercase();
    let Some(path) = key_path(&rest, table) else {
        return Err(ConfigError::new(format!(
            "the variable {name} does not name a configuration key; use {PREFIX}SECTION_KEY, as in \
             {PREFIX}ENGINE_INTERVAL"
        )));
    };
    let literal = parse_literal(&variable.assignment);
    let text = DeValue::String(value.into());

    // Try the value as a TOML literal first, and then as a plain string.
    let mut first_error = None;
    for candidate in literal.into_iter().chain([text]) {
        let mut result = with_value(table, &path, candidate.clone());
        // Where a list is expected, treat a single string as a list of one item. Exclude a value
        // that starts like a TOML array or table. Otherwise the text `{ env = "TOKEN" }` would
        // itself become a bearer token. A PromQL selector may start with a brace, though.
        let is_selector = path.iter().any(|key| matches!(&**key, "keep" | "drop" | "drop_labels"));
        let brackets: &[char] = if is_selector { &['['] } else { &['[', '{'] };
        let may_be_list_item = candidate.is_str() && !value.trim_start().starts_with(brackets);
        if may_be_list_item
            && result.as_ref().is_err_and(|error| error.message.contains("expected a sequence"))
        {
            let list = DeArray::from_iter([unplaced(candidate)]);
            result = with_value(table, &path, DeValue::Array(list));
        }
        match result {
            Ok(new_table) => {
                *table = new_table;
                return Ok(path);
            }
            Err(error) => first_error.get_or_insert(error),
        };
    }

    let error = first_error.map(|error| redact_value(&path, &error.message)).unwrap_or_default();
    let (key, section) = path.split_last().expect("a key path is not empty");
    let place =
        if section.is_empty() { String::new() } else { format!(" in [{}]", section.join(".")) };
    Err(ConfigError::new(format!("the variable {name} (`{key}`{place}): {error}")))
}

/// Returns the TOML value of `assignment`, or `None` if the variable can only be meant as text.
fn parse_literal(assignment: &str) -> Option<DeValue<'_>> {
    let table = DeTable::parse(assignment).ok()?.into_inner();
    let mut value = table.get("value")?.clone();
    let is_text = match value.get_ref() {
        DeValue::Datetime(_) => true,
        // TOML would drop the end of `'a'#b`, and further lines that look like keys.
        DeValue::String(_) => assignment[value.span().end..].starts_with('#') || table.len() > 1,
        // The error for a number that overflows would not say what the key expects.
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix()).is_err(),
        DeValue::Float(number) => {
            number.as_str().parse().is_ok_and(f64::is_infinite) && !number.as_str().ends_with("inf")
        }
        _ => false,
    };
    if is_text {
        return None;
    }
    quote_dates(&mut value, assignment);
    Some(value.into_inner())
}

/// Replaces dates and times, which no key accepts, with their text in `source`.
fn quote_dates<'a>(value: &mut Spanned<DeValue<'a>>, source: &'a str) {
    let span = value.span();
    match value.get_mut() {
        date @ DeValue::Datetime(_) => *date = DeValue::String(source[span].into()),
        DeValue::Array(items) => items.iter_mut().for_each(|item| quote_dates(item, source)),
        DeValue::Table(table) => table.iter_mut().for_each(|(_, item)| quote_dates(item, source)),
        _ => {}
    }
}

/// Returns a copy of `table` with `value` at `path`, or an error if the copy does not match the
/// schema, for example because `value` has the wrong type.
fn with_value<'a>(
    table: &DeTable<'a>,
    path: &[String],
    value: DeValue<'a>,
) -> Result<DeTable<'a>, Box<TomlError>> {
    let mut new_table = table.clone();
    insert(&mut new_table, path, value);
    to_config(&new_table).map(|_| new_table)
}

fn insert<'a>(table: &mut DeTable<'a>, path: &[String], value: DeValue<'a>) {
    let Some((key, rest)) = path.split_first() else { return };
    let key = unplaced(key.clone().into());
    let empty = unplaced(DeValue::Table(DeTable::new()));
    if rest.is_empty() {
        table.insert(key, unplaced(value));
    } else if let DeValue::Table(inner) = table.entry(key).or_insert(empty).get_mut() {
        insert(inner, rest, value);
    }
}

/// Returns the key path that `name` refers to. `name` is a variable's name in lowercase, without
/// the prefix. If it matches no key, it is split at the first `_`, so that deserializing the
/// configuration fails with an error that lists the valid keys.
fn key_path(name: &str, table: &DeTable<'_>) -> Option<Vec<String>> {
    if !name.is_empty()
        && let Some(split) = best_split(name, Config::SHAPE, Some(table))
    {
        return Some(split.path);
    }
    let (section, key) = name.split_once('_')?;
    Some(vec![section.to_owned(), key.to_owned()])
}

/// A way to split the end of a variable's name into keys.
#[derive(Default)]
struct Split {
    path: Vec<String>,
    /// How many keys in `path` are operator-chosen names that the configuration already has, such
    /// as `store` if there is a `[targets.store]`.
    existing_names: usize,
}

/// Splits `name` into a path of keys inside a value of the given `shape`. `table` is that value in
/// the current configuration, if it is present. Returns the split with the most
/// [`existing_names`](Split::existing_names) and, among those, the most keys.
fn best_split(name: &str, shape: Shape, table: Option<&DeTable<'_>>) -> Option<Split> {
    if name.is_empty() {
        return Some(Split::default());
    }

    let mut splits = Vec::new();
    // Adds the best split that starts with `key`. `rest` is the part of `name` after `key`, or
    // `None` if `name` does not start with `key`.
    let mut try_key = |key: &str, rest: Option<&str>, shape: Shape, is_existing: bool| {
        let table = table.and_then(|table| table.get(key)?.get_ref().as_table());
        if let Some(mut split) = rest.and_then(|rest| best_split(rest, shape, table)) {
            split.path.insert(0, key.to_owned());
            split.existing_names += usize::from(is_existing);
            splits.push(split);
        }
    };

    for key in shape.keys() {
        try_key(key.name, strip_key(name, key.name), key.shape, false);
    }
    if let Shape::Map(&values) = shape {
        for key in table.into_iter().flat_map(DeTable::keys) {
            let key = key.get_ref();
            // Spell the key as it would appear in a variable's name.
            let spelling = key.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            try_key(key, strip_key(name, &spelling), values, true);
        }
        // Try each prefix of `name` as the name of a new table. A tie goes to the last split, so
        // try the shortest prefix last. `a_bearer_token` is then the key `bearer_token` of the
        // table `a`, and not the key `token` of the table `a_bearer`.
        if let Shape::Table(_) = values {
            for (end, _) in name.rmatch_indices('_').filter(|(end, _)| *end > 0) {
                try_key(&name[..end], Some(&name[end + 1..]), values, false);
            }
        }
        // Finally, try all of `name` as one new key.
        try_key(name, Some(""), values, false);
    }
    splits.into_iter().max_by_key(|split| (split.existing_names, split.path.len()))
}

/// Strips `key` and the following `_` from the start of `name`.
fn strip_key<'a>(name: &'a str, key: &str) -> Option<&'a str> {
    match name.strip_prefix(key)? {
        "" => Some(""),
        rest => rest.strip_prefix('_').filter(|rest| !rest.is_empty()),
    }
}
