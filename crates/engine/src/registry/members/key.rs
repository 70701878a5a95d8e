//! The key of a member: its label values, each followed by 0xFF. UTF-8 has no such byte, so different values have different keys.

use foldhash::fast::{FixedState, RandomState};
use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher};
use std::sync::Arc;

const SEPARATOR: u8 = 0xFF;

/// [`RecentKeys`] starts again when it has this many keys.
const MOST_RECENT: usize = 448;
/// It does not keep longer keys.
const MOST_RECENT_BYTES: usize = 128;

/// The keys of the latest members, by hash. The same label values tend to occur in many families and scopes, which then share a key.
#[derive(Debug, Default)]
pub(in crate::registry) struct RecentKeys(HashMap<u64, Arc<[u8]>, RandomState>);

impl RecentKeys {
    /// The key of `values`, whose hash is `hash`.
    pub(super) fn share(&mut self, hash: u64, values: &[&str]) -> Arc<[u8]> {
        if let Some(known) = self.0.get(&hash).filter(|known| is_key(known, values)) {
            return known.clone();
        }
        let key: Arc<[u8]> = key_of(values).into();
        if key.len() <= MOST_RECENT_BYTES {
            if self.0.len() == MOST_RECENT {
                self.0.clear();
            }
            self.0.insert(hash, key.clone());
        }
        key
    }
}

/// The key of `values`.
pub(crate) fn key_of(values: &[&str]) -> Box<[u8]> {
    let mut key = Vec::with_capacity(values.iter().map(|value| value.len() + 1).sum());
    for value in values {
        key.extend_from_slice(value.as_bytes());
        key.push(SEPARATOR);
    }
    key.into()
}

/// The values that a key was made of.
pub(crate) fn values_of(key: &[u8]) -> impl Iterator<Item = &str> {
    let values = key.split_inclusive(|&byte| byte == SEPARATOR);
    values.map(|value| str::from_utf8(&value[..value.len() - 1]).expect("it was a text"))
}

/// The value of the label at `nth`, out of a member's key.
pub(super) fn nth_value(key: &[u8], nth: usize) -> Option<&[u8]> {
    // Each value ends with a byte that no text has.
    key.split(|&byte| byte == SEPARATOR).nth(nth)
}

/// Whether `key` is that of `values`.
#[inline(always)]
pub(crate) fn is_key(mut key: &[u8], values: &[&str]) -> bool {
    for value in values {
        let value = value.as_bytes();
        match key.split_at_checked(value.len()) {
            Some((own, [SEPARATOR, rest @ ..])) if is_same(own, value) => key = rest,
            _ => return false,
        }
    }
    key.is_empty()
}

/// Whether two texts of the same length are equal: up to sixteen bytes without a call, by their first and last bytes, which
/// may overlap.
#[inline(always)]
fn is_same(a: &[u8], b: &[u8]) -> bool {
    #[inline(always)]
    fn has_same_ends<const N: usize>(a: &[u8], b: &[u8]) -> bool {
        a[..N] == b[..N] && a[a.len() - N..] == b[a.len() - N..a.len()]
    }
    match a.len() {
        17.. => a == b,
        8.. => has_same_ends::<8>(a, b),
        4.. => has_same_ends::<4>(a, b),
        _ => a.iter().eq(b),
    }
}

/// Nothing is secret in it, and tables are bounded: one seed is enough.
const HASHER: FixedState = FixedState::with_seed(0x7461_6368_6F6D_6574);

/// The hash of `values`. Each goes in with its length, as `write` has it: no separator is needed.
#[inline(always)]
pub(crate) fn hash_of(values: &[&str]) -> u64 {
    let mut hasher = HASHER.build_hasher();
    values.iter().for_each(|value| hasher.write(value.as_bytes()));
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_tell_values_apart_where_joining_would_not() {
        assert!(is_key(&key_of(&["ab", "c"]), &["ab", "c"]));
        assert!(!is_key(&key_of(&["ab", "c"]), &["a", "bc"]));
        assert!(!is_key(&key_of(&["a", ""]), &["a"]));
        assert!(!is_key(&key_of(&["a"]), &["a", ""]));
    }

    #[test]
    fn short_and_long_texts_are_compared_to_their_last_byte() {
        for length in 0..40 {
            let text = vec![b'x'; length];
            assert!(is_same(&text, &text.clone()));
            for at in 0..length {
                let mut other = text.clone();
                other[at] = b'y';
                assert!(!is_same(&text, &other), "byte {at} of {length}");
            }
        }
    }

    #[test]
    fn recent_keys_are_shared_only_if_they_are_equal() {
        let mut recent = RecentKeys::default();
        assert!(Arc::ptr_eq(&recent.share(7, &["a"]), &recent.share(7, &["a"])));
        assert!(is_key(&recent.share(7, &["b"]), &["b"]));
        for hash in 0..3 * MOST_RECENT as u64 {
            recent.share(hash, &["c"]);
            assert!(recent.0.len() <= MOST_RECENT);
        }
    }

    #[test]
    fn a_label_is_found_in_a_members_key() {
        let key = key_of(&["a", "", "bc"]);
        let values: Vec<_> = (0..3).map(|nth| nth_value(&key, nth).unwrap()).collect();
        assert_eq!(values, [&b"a"[..], b"", b"bc"]);
    }
}
