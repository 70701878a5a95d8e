//! Configuration errors. They give the key, the line and the expected value, but never a secret.

use super::document::TomlError;
use super::schema::Setting as _;
use super::{Config, EXAMPLE};
use std::fmt;
use std::ops::Range;
use std::path::PathBuf;
use tachometer_engine::Error;
use toml::de::DeTable;

/// An error in a configuration, with its location.
#[derive(Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// The configuration file, if the error is in one.
    pub file: Option<PathBuf>,
    /// The line and column, both starting at 1.
    pub place: Option<(usize, usize)>,
    /// A description of the problem and of the expected value.
    pub reason: String,
}

/// An error about the value at one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyError {
    /// The key, preceded by the keys of its enclosing tables, such as `["engine", "interval"]`.
    pub(super) path: Vec<String>,
    pub(super) reason: String,
}

impl KeyError {
    pub(super) fn at(path: &[&str], reason: impl Into<String>) -> KeyError {
        KeyError { path: path.iter().map(|&key| key.to_owned()).collect(), reason: reason.into() }
    }

    pub(super) fn in_table(table: &[&str], key: &str, reason: impl Into<String>) -> KeyError {
        KeyError::at(&[table, &[key]].concat(), reason)
    }

    /// Moves the error from a list to the item at `index`.
    pub(super) fn in_item(mut self, index: usize) -> KeyError {
        self.path.push(format!("[{index}]"));
        self
    }

    /// Converts to an error without a position, for a configuration that was built in code.
    pub(super) fn without_position(self) -> ConfigError {
        ConfigError::new(format!("`{}`: {}", self.path.join(".").replace(".[", "["), self.reason))
    }

    /// Attributes a component's error to the key at `path`, regardless of which setting the error
    /// names.
    pub(super) fn from_error(path: &[&str], error: Error) -> KeyError {
        match error {
            Error::InvalidSetting { reason, .. } => KeyError::at(path, reason),
            other => KeyError::at(path, other.to_string()),
        }
    }

    /// Attributes a component's error about a setting to that setting's key in the table at `path`.
    /// Any other error is attributed to the table itself.
    ///
    /// A key normally has the same name as its setting. `key_aliases` lists the exceptions, as
    /// `(setting, key)` pairs.
    pub(super) fn for_setting(
        path: &[&str],
        error: Error,
        key_aliases: &[(&str, &str)],
    ) -> KeyError {
        let Error::InvalidSetting { setting, reason } = error else {
            return KeyError::at(path, error.to_string());
        };
        let key =
            key_aliases.iter().find(|(name, _)| *name == setting).map_or(setting, |(_, key)| key);
        KeyError::in_table(path, key, reason)
    }

    /// Converts to an `InvalidSetting` error for the section named `setting`.
    pub(super) fn into_setting_error(self, setting: &'static str) -> Error {
        Error::InvalidSetting { setting, reason: self.without_position().reason }
    }

    /// Converts to an error at the key's position in `text`. If `text` lacks the key, this uses the
    /// position of the nearest enclosing key.
    pub(super) fn with_position_in(self, text: &str) -> ConfigError {
        let span = DeTable::parse(text).ok().and_then(|table| span_of(table.get_ref(), &self.path));
        let place = span.map(|span| line_and_column(text, span.start));
        ConfigError { place, ..self.without_position() }
    }
}

impl ConfigError {
    pub(super) fn new(reason: String) -> Self {
        ConfigError { file: None, place: None, reason }
    }

    /// Converts an error from parsing `text`. The TOML parser's message quotes only the invalid
    /// value, which is redacted if it may be a secret.
    pub(super) fn from_toml_error(text: &str, error: &TomlError) -> Self {
        let place = error.span.as_ref().map(|span| line_and_column(text, span.start));
        let path = error.span.as_ref().and_then(|span| path_at(text, span));
        let line = place.and_then(|(line, _)| text.lines().nth(line - 1)).unwrap_or_default();
        let (key, message) = match &path {
            Some(path) => (path.last().map(String::as_str), redact_value(path, &error.message)),
            None => (key_of(line), error.message.trim_end().to_owned()),
        };
        let mut reason = match key {
            Some(key) if !message.contains(&format!("`{key}`")) => format!("`{key}`: {message}"),
            _ => message,
        };
        if DeTable::parse(text).is_err() {
            reason += "; a configuration must be valid TOML";
        }
        ConfigError { file: None, place, reason }
    }
}

/// Removes the quoted value from `message` if the key at `path` may hold a secret.
pub(super) fn redact_value(path: &[String], message: &str) -> String {
    let message = with_toml_type_names(message.trim_end());
    // Serde quotes the value in messages that start with "invalid ". Match on key names alone,
    // because a secret may have been put in the wrong table.
    if !message.starts_with("invalid ") || !path.iter().any(|key| may_hold_secret(key)) {
        return message;
    }
    let problem = match message.split([' ', ':']).nth(1) {
        Some("type") => "a value of the wrong type",
        Some("size") => "an invalid size",
        _ => "an invalid value",
    };
    let expected = message.rfind(", expected ").map_or("", |start| &message[start..]);
    format!("{problem} (not shown){expected}")
}

/// Returns whether a key with this name, in any table, is a secret or contains one.
pub(super) fn may_hold_secret(name: &str) -> bool {
    Config::SHAPE.any_key(&|key| key.name == name && key.shape.has_secret())
}

/// Replaces serde's name for the expected type with one that the author of a TOML file knows.
fn with_toml_type_names(message: &str) -> String {
    let Some((problem, expected)) = message.rsplit_once(", expected ") else {
        return message.to_owned();
    };
    let expected = match expected {
        "a sequence" => "a list; put the values in square brackets, even if there is only one",
        "a map" => "a table, such as { name = \"value\" }",
        "u16" | "u32" | "u64" | "usize" => "a whole number that is not negative",
        "a nonzero u32" | "a nonzero u64" => "a whole number above 0",
        "f64" => "a number",
        other => other,
    };
    format!("{problem}, expected {expected}")
}

/// Converts a byte offset in `text` to a line and a column, both starting at 1.
fn line_and_column(text: &str, offset: usize) -> (usize, usize) {
    let before = text.get(..offset).unwrap_or(text);
    let line = before.rsplit('\n').next().unwrap_or_default();
    (before.matches('\n').count() + 1, line.chars().count() + 1)
}

/// Returns the span of the key at `path` or, if it is missing, of the nearest enclosing key.
fn span_of(table: &DeTable<'_>, path: &[String]) -> Option<Range<usize>> {
    let (first, rest) = path.split_first()?;
    let (key, value) = table.iter().find(|(key, _)| key.get_ref() == first)?;
    let inner = value.get_ref().as_table().and_then(|table| span_of(table, rest));
    let item = || {
        let index: usize = rest.first()?.strip_prefix('[')?.strip_suffix(']')?.parse().ok()?;
        Some(value.get_ref().as_array()?.get(index)?.span())
    };
    Some(inner.or_else(item).unwrap_or(key.span()))
}

/// Returns the key path of the item at `span`, if `text` is valid TOML.
fn path_at(text: &str, span: &Range<usize>) -> Option<Vec<String>> {
    let table = DeTable::parse(text).ok()?;
    let mut path = Vec::new();
    find_path(table.get_ref(), span, &mut path);
    (!path.is_empty()).then_some(path)
}

/// Extends `path` with the keys that lead from `table` to `span`. Returns `false` if `table` does
/// not contain `span`.
fn find_path(table: &DeTable<'_>, span: &Range<usize>, path: &mut Vec<String>) -> bool {
    let contains_span = |outer: Range<usize>| outer.start <= span.start && span.end <= outer.end;
    for (key, value) in table {
        path.push(key.get_ref().to_string());
        // A table's entries can be anywhere in the text, so search them even if `span` is outside
        // the span of the table itself.
        let child = value.get_ref().as_table();
        let is_in_child = child.is_some_and(|child| find_path(child, span, path));
        if is_in_child || contains_span(key.span()) || contains_span(value.span()) {
            return true;
        }
        path.pop();
    }
    false
}

/// Returns the key on a `line` of invalid TOML. The line may be part of a multi-line secret, so the
/// key is returned only if each of its parts is a word in [`EXAMPLE`], the example configuration.
fn key_of(line: &str) -> Option<&str> {
    let key = line.split_once('=')?.0.trim();
    let words = || EXAMPLE.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    key.split('.').all(|part| !part.is_empty() && words().any(|word| word == part)).then_some(key)
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.file {
            Some(file) => write!(f, "{}", file.display())?,
            None => write!(f, "configuration")?,
        }
        if let Some((line, column)) = self.place {
            write!(f, ", line {line}, column {column}")?;
        }
        write!(f, ": {}", self.reason)
    }
}

tachometer_engine::debug! { ConfigError as text }

impl std::error::Error for ConfigError {}
