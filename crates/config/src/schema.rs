//! Declares the tables of a configuration.
//!
//! Each key is declared once, in a [`settings!`] block, with its type, its default and its rules.
//! The block yields a struct for serde and a [`Shape`]. The loader uses the shape of the whole file
//! to map environment variables to keys, to find secret values, and to resolve file paths.

use super::error::KeyError;
use super::{
    AlertConfig, Barrier, Figures, HealthLevel, HistoryTier, ListenerTls, Secret, SourceMetricType,
    Span, TargetFormat, TargetTemporality, TargetUrl, TargetVersion,
};
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;

/// What a key holds. A list has the shape of its items.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    /// A value that needs no special treatment.
    Value,
    Secret,
    /// The path of a file that is read. It may be relative to the configuration file.
    InputFile,
    /// A table with fixed keys.
    Table(&'static [Key]),
    /// A table whose keys the operator chooses.
    Map(&'static Shape),
}

/// The declaration of a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) shape: Shape,
    /// The values of the table's `type` key for which this key is allowed. `None` allows it for all
    /// types.
    pub(crate) accepted_by: Option<&'static [&'static str]>,
    /// The values of the table's `type` key for which this key is required.
    pub(crate) required_by: &'static [&'static str],
}

/// A type that a key can have.
pub(crate) trait Setting {
    const SHAPE: Shape = Shape::Value;
}

/// A struct that [`settings!`] declared.
pub(crate) trait Table {
    /// Returns the keys whose values differ from their defaults.
    fn non_default_keys(&self) -> Vec<&'static str>;
}

impl Shape {
    /// Returns the declared keys, if this is a table.
    pub(crate) fn keys(self) -> &'static [Key] {
        if let Shape::Table(keys) = self { keys } else { &[] }
    }

    /// Returns the shape of the value at `name`, if that is a valid key.
    pub(crate) fn get(self, name: &str) -> Option<Shape> {
        match self {
            Shape::Map(values) => Some(*values),
            // A secret can be written as `{ file = "…" }`.
            Shape::Secret if name == "file" => Some(Shape::InputFile),
            _ => self.keys().iter().find(|key| key.name == name).map(|key| key.shape),
        }
    }

    /// Returns whether a key at any depth satisfies `predicate`.
    pub(crate) fn any_key(self, predicate: &dyn Fn(&Key) -> bool) -> bool {
        match self {
            Shape::Map(values) => values.any_key(predicate),
            _ => self.keys().iter().any(|key| predicate(key) || key.shape.any_key(predicate)),
        }
    }

    /// Returns whether this is a secret, or has one at any depth.
    pub(crate) fn has_secret(self) -> bool {
        match self {
            Shape::Secret => true,
            Shape::Map(values) => values.has_secret(),
            _ => self.keys().iter().any(|key| key.shape.has_secret()),
        }
    }
}

impl Key {
    pub(crate) const fn new(name: &'static str, shape: Shape) -> Key {
        Key { name, shape, accepted_by: None, required_by: &[] }
    }

    pub(crate) const fn input_file(self) -> Key {
        Key { shape: Shape::InputFile, ..self }
    }

    /// Allows the key only in tables whose `type` is one of `types`.
    pub(crate) const fn only_for(self, types: &'static [&'static str]) -> Key {
        Key { accepted_by: Some(types), ..self }
    }

    /// Requires the key in tables whose `type` is one of `types`, and rejects it in all other
    /// tables. To allow the key for further types, call `only_for` afterwards.
    pub(crate) const fn required_for(self, types: &'static [&'static str]) -> Key {
        Key { required_by: types, ..self.only_for(types) }
    }
}

/// Implements [`Setting`] with [`Shape::Value`] for each type.
macro_rules! plain_settings {
    ($($type:ty),+) => { $(impl Setting for $type {})+ };
}
plain_settings!(bool, f64, u32, u64, usize, NonZeroU32, PathBuf, Span, String, TargetUrl);
plain_settings!(Barrier, Figures, HealthLevel, HistoryTier, SourceMetricType);
plain_settings!(TargetFormat, TargetTemporality, TargetVersion);

impl Setting for Secret {
    const SHAPE: Shape = Shape::Secret;
}

/// Both keys of `[listener.tls]` are input files. Serde rejects any other key.
impl Setting for ListenerTls {
    const SHAPE: Shape = Shape::Map(&Shape::InputFile);
}

/// The `alerting` crate declares the keys of `[alerts]`, and rejects any others.
impl Setting for AlertConfig {
    const SHAPE: Shape = Shape::Map(&Shape::Value);
}

impl<T: Setting> Setting for Option<T> {
    const SHAPE: Shape = T::SHAPE;
}

impl<T: Setting> Setting for Vec<T> {
    const SHAPE: Shape = T::SHAPE;
}

impl<T: Setting> Setting for BTreeMap<String, T> {
    const SHAPE: Shape = Shape::Map(&T::SHAPE);
}

/// Declares a table. A key has the form `pub field as "key": Type = default => rules`.
///
/// Only the field and its type are required. Without `as`, the key has the field's name. Without
/// `= default`, the default is `Default::default()`. `rules` is a chain of [`Key`] method calls,
/// such as `input_file().only_for(TYPES)`. A key's doc comment, up to a final "See …", is its
/// description in `docs/reference/configuration.md`.
///
/// The struct is `#[non_exhaustive]`, so that it can gain keys.
macro_rules! settings {
    ($(#[$attribute:meta])* $vis:vis struct $name:ident { $(
        $(#[$key_attribute:meta])* pub $key:ident $(as $text:literal)?: $type:ty
            $(= $default:expr)? $(=> $($rule:ident($($argument:expr)?)).+)?,
    )+ }) => {
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        $(#[$attribute])*
        #[serde(default, deny_unknown_fields, expecting = "a table of settings")]
        #[non_exhaustive]
        $vis struct $name {
            $($(#[$key_attribute])* $(#[serde(rename = $text)])? pub $key: $type,)+
        }

        const _: () = {
            use $crate::schema::{Setting, Shape, Table, first};

            impl Default for $name {
                fn default() -> Self {
                    $name { $($key: first!($($default,)? Default::default()),)+ }
                }
            }

            impl Setting for $name {
                const SHAPE: Shape = Shape::Table(&[$(
                    $crate::schema::Key::new(first!($($text,)? stringify!($key)), <$type>::SHAPE)
                        $($(.$rule($($argument)?))+)?
                ),+]);
            }

            impl Table for $name {
                // Few tables need this, and an inline function is compiled only if it is called.
                #[inline]
                fn non_default_keys(&self) -> Vec<&'static str> {
                    let default = $name::default();
                    let mut keys = Vec::new();
                    $(if self.$key != default.$key {
                        keys.push(first!($($text,)? stringify!($key)));
                    })+
                    keys
                }
            }
        };
    };
}

/// Expands to its first argument. In another macro, `first!($($optional,)? fallback)` is therefore
/// `$optional` if that was given, and `fallback` otherwise.
macro_rules! first {
    ($first:expr $(, $fallback:expr)?) => {
        $first
    };
}

/// Declares an enum of the values that a table's `type` key can have.
macro_rules! types {
    ($(#[$attribute:meta])* pub enum $name:ident {
        $($(#[$item_attribute:meta])* $type:ident = $text:literal,)+
    }) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[non_exhaustive]
        pub enum $name {
            $($(#[$item_attribute])* #[serde(rename = $text)] $type,)+
        }

        impl $name {
            pub(crate) const NAMES: &[&str] = &[$($text),+];

            /// Returns the name used in configuration files.
            pub fn name(self) -> &'static str {
                Self::NAMES[self as usize]
            }
        }

        impl $crate::schema::Setting for $name {}
    };
}

/// For each `method(option)`, runs `builder = builder.method(value)` if `option` is `Some(value)`.
macro_rules! set_if_some {
    ($builder:ident: $($method:ident($value:expr)),+ $(,)?) => {
        $(if let Some(value) = $value {
            $builder = $builder.$method(value);
        })+
    };
}
pub(crate) use {first, set_if_some, settings, types};

/// Checks that the table at `path` has a `type` key, has every key that this type requires, and has
/// no key that is only for other types. `kind` is the value of `type`, and `all_kinds` lists its
/// valid values.
///
/// `describe_misplaced` formats the error for a key of another type, given the table's type and the
/// types that accept the key.
pub(crate) fn check_type<T: Setting + Table>(
    table: &T,
    path: &[&str],
    kind: Option<&str>,
    all_kinds: &[&str],
    describe_misplaced: fn(&str, &str) -> String,
) -> Result<(), KeyError> {
    let quoted = |names: &[&str]| format!("\"{}\"", names.join("\", \""));
    let Some(kind) = kind else {
        let reason = format!("has no `type`; expected one of {}", quoted(all_kinds));
        return Err(KeyError::at(path, reason));
    };
    let present_keys = table.non_default_keys();

    // Report misplaced keys first, because a wrong type would also explain any missing ones.
    for key in T::SHAPE.keys() {
        let accepted_by = key.accepted_by.unwrap_or(all_kinds);
        if present_keys.contains(&key.name) && !accepted_by.contains(&kind) {
            let reason = describe_misplaced(kind, &quoted(accepted_by));
            return Err(KeyError::in_table(path, key.name, reason));
        }
    }

    for key in T::SHAPE.keys() {
        if key.required_by.contains(&kind) && !present_keys.contains(&key.name) {
            let reason = format!("has no `{}`, which type {kind:?} needs", key.name);
            return Err(KeyError::at(path, reason));
        }
    }
    Ok(())
}
