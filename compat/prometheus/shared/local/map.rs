//! The map that holds the series of a local vector, and the methods that all local vectors share.

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use std::hash::{BuildHasher, Hasher};

/// Local metrics by label values. A lookup does not allocate.
#[derive(Debug)]
pub(super) struct LocalMap<L> {
    /// Each entry holds the label values and the local metric.
    table: HashTable<(Box<[String]>, L)>,
    hasher: RandomState,
}

#[inline]
fn hash(hasher: &RandomState, values: &[impl AsRef<str>]) -> u64 {
    let mut hasher = hasher.build_hasher();
    for value in values {
        hasher.write(value.as_ref().as_bytes());
    }
    hasher.finish()
}

impl<L> LocalMap<L> {
    pub(super) fn new() -> Self {
        LocalMap { table: HashTable::new(), hasher: RandomState::default() }
    }

    #[inline]
    pub(super) fn get_or_insert(&mut self, values: &[&str], create: impl FnOnce() -> L) -> &mut L {
        let LocalMap { table, hasher } = self;
        let entry = table.entry(
            hash(hasher, values),
            |(key, _)| **key == *values,
            |(key, _)| hash(hasher, key),
        );
        let new = || (values.iter().map(|&value| value.to_owned()).collect(), create());
        &mut entry.or_insert_with(new).into_mut().1
    }

    pub(super) fn remove(&mut self, values: &[&str]) {
        let hash = hash(&self.hasher, values);
        if let Ok(entry) = self.table.find_entry(hash, |(key, _)| **key == *values) {
            entry.remove();
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &L> {
        self.table.iter().map(|(_, local)| local)
    }
}

/// Defines the methods and traits that all local vectors have.
///
/// `$local` is the local vector's type, and `$name` is that type without generic arguments. It must
/// have the fields `shared`, of type `$shared`, and `series`, a [`LocalMap`].
macro_rules! local_vec {
    ([$($generics:tt)*] $name:ident, $local:ty, $shared:ty) => {
        impl<$($generics)*> $shared {
            /// Returns an empty local vector that flushes to this one.
            pub fn local(&self) -> $local {
                $name { shared: self.clone(), series: LocalMap::new() }
            }
        }

        impl<$($generics)*> $local {
            /// Removes a series from this vector and from the shared one. Returns an error if the
            /// shared vector has no such series.
            pub fn remove_label_values(&mut self, vals: &[&str]) -> crate::Result<()> {
                self.series.remove(vals);
                self.shared.remove_label_values(vals)
            }

            /// Flushes all series.
            pub fn flush(&self) {
                for series in self.series.iter() {
                    series.flush();
                }
            }
        }

        impl<$($generics)*> LocalMetric for $local {
            fn flush(&self) {
                <$local>::flush(self);
            }
        }

        impl<$($generics)*> Clone for $local {
            /// Returns an empty local vector that flushes to the same shared vector.
            fn clone(&self) -> Self {
                self.shared.local()
            }
        }

        impl<$($generics)*> std::fmt::Debug for $local {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_tuple(stringify!($name)).field(&self.shared).finish()
            }
        }
    };
}
pub(super) use local_vec;
