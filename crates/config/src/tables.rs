//! What tables of settings have in common: their keys and defaults, said once, and the keys that only some types of a table have.

use super::error::Problem;

/// Declares a table of settings. A key without a default is empty, or not set.
macro_rules! settings {
    ($(#[$of:meta])* pub struct $name:ident {
        $($(#[$about:meta])* pub $key:ident: $type:ty $(= $default:expr)?,)+
    }) => {
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        $(#[$of])*
        #[serde(default, deny_unknown_fields, expecting = "a table of settings")]
        pub struct $name {
            $($(#[$about])* pub $key: $type,)+
        }

        impl Default for $name {
            fn default() -> Self {
                $name { $($key: $crate::tables::settings!(@ $($default)?),)+ }
            }
        }

        impl $crate::tables::Table for $name {
            fn set_keys(&self) -> Vec<&'static str> {
                let default = $name::default();
                let keys = [$((self.$key != default.$key).then_some(stringify!($key))),+];
                keys.into_iter().flatten().collect()
            }
        }
    };
    // A released table cannot get new fields, because programs may name all of them. Its newer keys are
    // fields of `$all`, which is the form in which the table is read and written.
    ($(#[$of:meta])* pub struct $name:ident {
        $($(#[$about:meta])* pub $key:ident: $type:ty $(= $default:expr)?,)+
    } $all:ident adds { $($new:ident: $new_type:ty,)+ }) => {
        $crate::tables::settings! {
            $(#[$of])* pub struct $name { $($(#[$about])* pub $key: $type $(= $default)?,)+ }
        }

        #[derive(Debug, serde::Serialize, serde::Deserialize)]
        #[serde(default, deny_unknown_fields, expecting = "a table of settings")]
        pub(crate) struct $all {
            $($(#[$about])* $key: $type,)+
            $($new: $new_type,)+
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
    (@) => { Default::default() };
    (@ $default:expr) => { $default };
}

/// Declares the types that a table can have, with their names in a configuration.
macro_rules! types {
    ($(#[$of:meta])* pub enum $name:ident {
        $($(#[$about:meta])* $type:ident = $text:literal,)+
    }) => {
        $(#[$of])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[non_exhaustive]
        pub enum $name {
            $($(#[$about])* #[serde(rename = $text)] $type,)+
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

pub(crate) trait Table {
    /// The keys that do not have their defaults.
    fn set_keys(&self) -> Vec<&'static str>;
}

pub(crate) trait Type: Copy + PartialEq + 'static {
    const ALL: &'static [(Self, &'static str)];
}

/// The type of the table at `path`, if it has one, and no key of another. `some` has the keys that not all types have, with those that
/// do; `needed` are those of them that may not be missing. `misplaced` tells of a key by the table's type and the right ones.
pub(super) fn check_type<T: Type>(
    path: &[&str],
    (table, of): (&impl Table, Option<T>),
    some: &[(&[T], &[&str])],
    needed: &[&str],
    misplaced: impl Fn(&str, &str) -> String,
) -> Result<T, Problem> {
    let names = |of: &dyn Fn(&T) -> bool| {
        let all = T::ALL.iter().filter(|(one, _)| of(one));
        all.map(|(_, name)| format!("{name:?}")).collect::<Vec<_>>().join(", ")
    };
    let Some((of, name)) = T::ALL.iter().find(|(one, _)| Some(*one) == of) else {
        let reason = format!("has no `type`; expected one of {}", names(&|_| true));
        return Err(Problem::at(path, reason));
    };
    let (set, keys) = (table.set_keys(), || {
        some.iter().flat_map(|(types, keys)| keys.iter().map(move |key| (*key, *types)))
    });
    // First what is too much: a wrong type explains what then seems to be missing.
    if let Some((key, types)) = keys().find(|(key, types)| set.contains(key) && !types.contains(of))
    {
        let reason = misplaced(name, &names(&|one| types.contains(one)));
        return Err(Problem::at(&[path, &[key]].concat(), reason));
    }
    let is_missing = |key: &str| needed.contains(&key) && !set.contains(&key);
    match keys().find(|(key, types)| is_missing(key) && types.contains(of)) {
        None => Ok(*of),
        Some((key, _)) => {
            let reason = format!("has no `{key}`, which type {name:?} needs");
            Err(Problem::at(path, reason))
        }
    }
}
