//! Macros that declare a table's keys together with their defaults, and the check for keys that
//! depend on the table's `type`.

use super::error::KeyError;

/// Declares a table of settings. A key without an explicit default uses `Default::default()`.
macro_rules! settings {
    ($(#[$attribute:meta])* pub struct $name:ident {
        $($(#[$item_attribute:meta])* pub $key:ident: $type:ty $(= $default:expr)?,)+
    }) => {
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        $(#[$attribute])*
        #[serde(default, deny_unknown_fields, expecting = "a table of settings")]
        pub struct $name {
            $($(#[$item_attribute])* pub $key: $type,)+
        }

        impl Default for $name {
            fn default() -> Self {
                $name { $($key: $crate::tables::settings!(@ $($default)?),)+ }
            }
        }

        impl $crate::tables::Table for $name {
            fn non_default_keys(&self) -> Vec<&'static str> {
                let default = $name::default();
                let keys = [$((self.$key != default.$key).then_some(stringify!($key))),+];
                keys.into_iter().flatten().collect()
            }
        }
    };
    // Adding a field to a released struct would break struct literals. Newer keys are therefore
    // fields only of `$all`, the private struct that is serialized and deserialized.
    ($(#[$attribute:meta])* pub struct $name:ident {
        $($(#[$item_attribute:meta])* pub $key:ident: $type:ty $(= $default:expr)?,)+
    } $all:ident adds { $($(#[$new_attribute:meta])* $new:ident: $new_type:ty,)+ }) => {
        $crate::tables::settings! {
            $(#[$attribute])* pub struct $name { $($(#[$item_attribute])* pub $key: $type $(= $default)?,)+ }
        }

        #[derive(Debug, serde::Serialize, serde::Deserialize)]
        #[serde(default, deny_unknown_fields, expecting = "a table of settings")]
        pub(crate) struct $all {
            $($(#[$item_attribute])* $key: $type,)+
            $($(#[$new_attribute])* $new: $new_type,)+
        }

        impl Default for $all {
            fn default() -> Self {
                $all::join($name::default(), Default::default())
            }
        }

        impl $all {
            fn join(table: $name, ($($new,)+): ($($new_type,)+)) -> Self {
                $all { $($key: table.$key,)+ $($new,)+ }
            }

            pub(crate) fn split(self) -> ($name, ($($new_type,)+)) {
                ($name { $($key: self.$key,)+ }, ($(self.$new,)+))
            }
        }
    };
    // As above, for newer keys that are fields of `ConnectionSettings`. Their values are stored
    // inside the `TargetUrl` that is in the struct's field `$url`.
    ($(#[$attribute:meta])* pub struct $name:ident { $($keys:tt)+ }
     $all:ident adds to $url:ident { $($(#[$new_attribute:meta])* $new:ident: $new_type:ty,)+ }) => {
        $crate::tables::settings! {
            $(#[$attribute])* pub struct $name { $($keys)+ }
            $all adds { $($(#[$new_attribute])* $new: $new_type,)+ }
        }

        impl TryFrom<$all> for $name {
            type Error = String;

            #[allow(clippy::needless_update, reason = "a table may add every key")]
            fn try_from(all: $all) -> Result<Self, String> {
                let (mut table, ($($new,)+)) = all.split();
                let connection = $crate::url::ConnectionSettings { $($new,)+ ..Default::default() };
                connection.attach(stringify!($url), &mut table.$url).map(|()| table)
            }
        }

        impl From<$name> for $all {
            fn from(table: $name) -> Self {
                let connection = $crate::url::ConnectionSettings::from_urls(&table.$url);
                Self::join(table, ($(connection.$new,)+))
            }
        }
    };
    (@) => { Default::default() };
    (@ $default:expr) => { $default };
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
            /// Returns the name used in configuration files.
            pub fn name(self) -> &'static str {
                match self { $($name::$type => $text,)+ }
            }
        }

        impl $crate::tables::Type for $name {
            const ALL: &'static [(Self, &'static str)] = &[$(($name::$type, $text)),+];
        }
    };
}
pub(crate) use {settings, types};

/// A table that `settings!` declared.
pub(crate) trait Table {
    /// Returns the keys whose values differ from their defaults.
    fn non_default_keys(&self) -> Vec<&'static str>;
}

/// An enum that `types!` declared.
pub(crate) trait Type: Copy + PartialEq + 'static {
    /// Each variant with its name in a configuration.
    const ALL: &'static [(Self, &'static str)];
}

/// Returns the type of the table at `path`, after checking its keys against that type.
///
/// `specific_keys` lists the type-specific keys with the types that accept them. A key in
/// `required` must be set if the table's type accepts it. `misplaced` formats the error for a key
/// of another type, given the table's type and the types that accept the key.
pub(super) fn check_type<T: Type>(
    path: &[&str],
    table: &impl Table,
    kind: Option<T>,
    specific_keys: &[(&[T], &[&str])],
    required: &[&str],
    misplaced: impl Fn(&str, &str) -> String,
) -> Result<T, KeyError> {
    let names = |include: &dyn Fn(&T) -> bool| {
        let all = T::ALL.iter().filter(|(candidate, _)| include(candidate));
        all.map(|(_, name)| format!("{name:?}")).collect::<Vec<_>>().join(", ")
    };
    let Some((kind, name)) = T::ALL.iter().find(|(candidate, _)| Some(*candidate) == kind) else {
        let reason = format!("has no `type`; expected one of {}", names(&|_| true));
        return Err(KeyError::at(path, reason));
    };
    let present_keys = table.non_default_keys();
    let keys_with_types = || {
        specific_keys.iter().flat_map(|(types, keys)| keys.iter().map(move |key| (*key, *types)))
    };
    // Report misplaced keys first, because a wrong type would also explain any missing ones.
    if let Some((key, types)) =
        keys_with_types().find(|(key, types)| present_keys.contains(key) && !types.contains(kind))
    {
        let reason = misplaced(name, &names(&|candidate| types.contains(candidate)));
        return Err(KeyError::at(&[path, &[key]].concat(), reason));
    }
    let is_missing = |key: &str| required.contains(&key) && !present_keys.contains(&key);
    match keys_with_types().find(|(key, types)| is_missing(key) && types.contains(kind)) {
        None => Ok(*kind),
        Some((key, _)) => {
            let reason = format!("has no `{key}`, which type {name:?} needs");
            Err(KeyError::at(path, reason))
        }
    }
}
