//! The hash map for keys that the program chooses, such as slots and the names of its metrics.

use foldhash::fast::FixedState;

/// A `HashMap` that can be a `static`, and behaves the same in each run of a simulation.
///
/// Prefer it to a `BTreeMap` where order does not matter: each type of `BTreeMap` takes several times
/// as long to compile. Its seed is fixed, so do not use it for keys that a client can choose.
pub type Map<K, V> = std::collections::HashMap<K, V, FixedState>;

/// Creates an empty [`Map`].
pub const fn new_map<K, V>() -> Map<K, V> {
    Map::with_hasher(FixedState::with_seed(0))
}
