//! Keys: label values in a form that is quick to hash and to compare.
//!
//! A key has one 16-byte field for each value. The first byte of a field is a tag:
//!
//! | First byte | Rest of the field |
//! |---|---|
//! | 0 to 15 | A text of that length, and padding that depends only on the text. |
//! | [`LONG`] | The length and the hash of a longer text. The text follows in further fields. |
//! | [`NUMBER`] | An integer, the index of an enum's variant, or a digest. |
//!
//! A lookup [packs](Packed) each value into two registers. Hashing a value then takes one
//! multiplication, and checking it takes two comparisons.
//!
//! `prometheus` hashes a byte at a time, so the cost of a lookup matters most if all values
//! [are short](are_short). That case has a path of its own, without calls or variable offsets.

use foldhash::fast::{FixedState, RandomState};
use std::collections::HashMap;
use std::fmt;
use std::hash::{BuildHasher, Hasher};
use std::sync::Arc;

const FIELD_BYTES: usize = 16;
pub(crate) type Field = [u8; FIELD_BYTES];
/// The longest text that is hashed and compared without a loop. UUIDs and SHA-1 digests fit.
const MAX_MEDIUM_BYTES: usize = 3 * FIELD_BYTES;

/// The tag of a text that does not fit in one field.
const LONG: u8 = 0xFF;
/// The tag of a number.
const NUMBER: u8 = 0xFE;

/// The hashes need not be secret, so fixed seeds are enough. The low byte of the second seed is not
/// a valid tag, so the factor `head ^ SEEDS[1]` in [`hash_of`] is never zero. A zero factor would
/// erase the hash of the earlier values.
const SEEDS: [u64; 2] = [0xD1B5_4A32_D192_ED03, 0x9E37_79B9_7F4A_7C9D];

/// A label value, together with the field that represents it in a key.
#[derive(Clone, Copy)]
pub struct Packed<'a> {
    /// The field, as little-endian words.
    words: [u64; 2],
    /// Empty for a number.
    text: &'a str,
}

impl<'a> Packed<'a> {
    #[inline(always)]
    pub(crate) fn text(text: &'a str) -> Self {
        if are_short([text]) {
            return Self::short_text(text);
        }
        let head = (text.len() as u64) << 8 | u64::from(LONG);
        Packed { words: [head, hash_long(text.as_bytes())], text }
    }

    /// Packs a string that [is short](are_short). It is read with loads from both ends, which may
    /// overlap.
    #[inline(always)]
    pub(crate) fn short_text(text: &'a str) -> Self {
        let (bytes, len) = (text.as_bytes(), text.len());
        // `head` gets the first seven bytes, which share a word with the tag, and `tail` gets the
        // rest. An eighth byte in `head` is shifted out below.
        let (head, tail) = if let (Some(&first), Some(&last)) =
            (bytes.first_chunk::<8>(), bytes.last_chunk())
        {
            (u64::from_le_bytes(first), u64::from_le_bytes(last) >> (8 * (15 - len)))
        } else if let (Some(&first), Some(&last)) = (bytes.first_chunk::<4>(), bytes.last_chunk()) {
            let word = |bytes| u64::from(u32::from_le_bytes(bytes));
            (word(first) | word(last) << (8 * (len - 4)), 0)
        } else if len > 0 {
            // The last byte is repeated if there are fewer than three.
            let byte = |index: usize| u64::from(bytes[index]);
            (byte(0) | byte(len / 2) << 8 | byte(len - 1) << 16, 0)
        } else {
            (0, 0)
        };
        Packed { words: [head << 8 | len as u64, tail], text }
    }

    #[inline(always)]
    pub(crate) const fn number(number: u64) -> Self {
        Packed { words: [NUMBER as u64, number], text: "" }
    }

    /// Packs 120 bits of a digest.
    #[inline(always)]
    pub(crate) const fn digest([head, tail]: [u64; 2]) -> Self {
        Packed { words: [head << 8 | NUMBER as u64, tail], text: "" }
    }

    /// Adds 56 bits that identify the type of a number, so that it can be among digests.
    #[inline(always)]
    pub(crate) const fn of_type(self, type_bits: u64) -> Self {
        Self::digest([type_bits, self.words[1]])
    }

    /// Returns the text of a value that was packed from a string, and an empty one for a number.
    #[inline(always)]
    pub(super) fn as_text(self) -> &'a str {
        self.text
    }

    /// Returns the integer that was passed to `Packed::number`.
    pub(super) fn as_number(self) -> u64 {
        self.words[1]
    }

    #[inline(always)]
    fn is_long(self) -> bool {
        !are_short([self.text])
    }

    #[inline(always)]
    pub(super) fn has_field(self, field: &Field) -> bool {
        // Comparing the arrays would store the words, and stall on loading them as one vector.
        let [head, tail] = words_of(field);
        head == self.words[0] && tail == self.words[1]
    }
}

/// Whether each of `texts` fits in one field.
#[inline(always)]
pub(crate) fn are_short<'a>(texts: impl IntoIterator<Item = &'a str>) -> bool {
    const { assert!(FIELD_BYTES.is_power_of_two()) };
    texts.into_iter().fold(0, |lengths, text| lengths | text.len()) < FIELD_BYTES
}

impl fmt::Debug for Packed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.words[0] as u8 {
            NUMBER => self.as_number().fmt(f),
            _ => self.text.fmt(f),
        }
    }
}

/// Splits a text of 16 to [`MAX_MEDIUM_BYTES`] bytes into parts of 16 bytes, which may overlap: the
/// first, the second if the other two leave a gap, and the last.
#[inline(always)]
fn thirds(text: &[u8]) -> Option<(&Field, Option<&Field>, &Field)> {
    let (first, rest) = text.split_first_chunk().filter(|_| text.len() <= MAX_MEDIUM_BYTES)?;
    Some((first, rest.first_chunk().filter(|_| rest.len() > FIELD_BYTES), text.last_chunk()?))
}

/// The hash of a text that does not fit in one field. This function and [`strip_text`] are cold
/// and out of line, so that they take no registers from the lookups of short texts.
#[cold]
#[inline(never)]
fn hash_long(text: &[u8]) -> u64 {
    let Some((first, middle, last)) = thirds(text) else { return hash_any_length(text) };
    // Each part has its own seed, so that the hashes of equal parts do not cancel.
    let hash = |part, seed: u64| {
        let [head, tail] = words_of(part);
        fold(head ^ SEEDS[1], tail ^ seed)
    };
    let ends = hash(first, SEEDS[0]) ^ hash(last, SEEDS[0].rotate_left(32));
    middle.map_or(ends, |middle| ends ^ hash(middle, !SEEDS[0]))
}

#[cold]
#[inline(never)]
fn hash_any_length(text: &[u8]) -> u64 {
    let mut hasher = FixedState::with_seed(SEEDS[0]).build_hasher();
    hasher.write(text);
    hasher.finish()
}

/// Multiplies two words, and combines the halves of the product.
#[inline(always)]
pub(crate) fn fold(first: u64, second: u64) -> u64 {
    let product = u128::from(first) * u128::from(second);
    product as u64 ^ (product >> 64) as u64
}

#[inline(always)]
fn words_of(field: &Field) -> [u64; 2] {
    let (words, _) = field.as_chunks();
    [u64::from_le_bytes(words[0]), u64::from_le_bytes(words[1])]
}

/// The hash of `values`.
#[inline(always)]
pub(crate) fn hash_of(values: &[Packed<'_>]) -> u64 {
    let mut hash = SEEDS[0];
    for &Packed { words: [head, tail], .. } in values {
        hash = fold(head ^ SEEDS[1], tail ^ hash);
    }
    hash
}

/// The hash that `texts` would have if all labels were strings.
pub(super) fn hash_of_texts(texts: &[impl AsRef<str>]) -> u64 {
    hash_of(&Vec::from_iter(texts.iter().map(|text| Packed::text(text.as_ref()))))
}

/// The key of `values`.
pub(super) fn key_of(values: &[Packed<'_>]) -> Box<[Field]> {
    let mut key = Vec::with_capacity(values.len());
    for value in values {
        let [head, tail] = value.words.map(u128::from);
        key.push((tail << 64 | head).to_le_bytes());
        if value.is_long() {
            let (start, text) = (key.len(), value.text.as_bytes());
            key.resize(start + text.len().div_ceil(FIELD_BYTES), [0; FIELD_BYTES]);
            key[start..].as_flattened_mut()[..text.len()].copy_from_slice(text);
        }
    }
    key.into()
}

/// Like [`is_key`], for values that [are short](are_short).
#[cfg(any(test, feature = "standalone"))]
#[inline(always)]
pub(crate) fn is_short_key<const N: usize>(key: &[Field], values: &[Packed<'_>; N]) -> bool {
    let Ok(key) = <&[Field; N]>::try_from(key) else { return false };
    for (value, field) in values.iter().zip(key) {
        if !value.has_field(field) {
            return false;
        }
    }
    true
}

/// Whether `key` is the key of `values`.
#[inline(always)]
pub(crate) fn is_key(mut key: &[Field], values: &[Packed<'_>]) -> bool {
    for value in values {
        let Some((field, rest)) = key.split_first() else { return false };
        if !value.has_field(field) {
            return false;
        }
        key = rest;
        if value.is_long() {
            let Some(rest) = strip_text(key, value.text) else { return false };
            key = rest;
        }
    }
    key.is_empty()
}

/// If `fields` begin with `text`, returns the fields that follow the text.
#[cold]
#[inline(never)]
fn strip_text<'a>(fields: &'a [Field], text: &str) -> Option<&'a [Field]> {
    let (text_fields, rest) = fields.split_at_checked(text.len().div_ceil(FIELD_BYTES))?;
    let stored = text_fields.as_flattened().get(..text.len())?;
    let (Some(stored_parts), Some(parts)) = (thirds(stored), thirds(text.as_bytes())) else {
        return rest_if_equal(stored, text.as_bytes(), rest);
    };
    (stored_parts == parts).then_some(rest)
}

/// The end of [`strip_text`] for a text of any length. It is separate so that the usual path
/// need not save registers.
#[cold]
#[inline(never)]
fn rest_if_equal<'a>(stored: &[u8], text: &[u8], rest: &'a [Field]) -> Option<&'a [Field]> {
    (stored == text).then_some(rest)
}

/// Returns the fields and the text of each value in `key`.
#[cfg(any(test, feature = "standalone"))]
fn parts_of(mut key: &[Field]) -> impl Iterator<Item = (&[Field], &[u8])> {
    std::iter::from_fn(move || {
        let (field, rest) = key.split_first()?;
        let (text, more_fields) = match field[0] {
            NUMBER => (&[][..], 0),
            LONG => {
                let len = (words_of(field)[0] >> 8) as usize;
                (&rest.as_flattened()[..len], len.div_ceil(FIELD_BYTES))
            }
            len => (&field[1..][..usize::from(len)], 0),
        };
        Some((key.split_off(..=more_fields)?, text))
    })
}

/// The bytes of the values in a key that was made of texts.
#[cfg(any(test, feature = "standalone"))]
pub(crate) fn bytes_of(key: &[Field]) -> impl Iterator<Item = &[u8]> {
    parts_of(key).map(|(_, text)| text)
}

/// The values in a key that was made of texts.
#[cfg(any(test, feature = "standalone"))]
pub(crate) fn values_of(key: &[Field]) -> impl Iterator<Item = &str> {
    bytes_of(key).map(|text| str::from_utf8(text).expect("the key was made of strings"))
}

/// [`RecentKeys`] is cleared when it reaches this many keys, which is the capacity of a hash table
/// with 512 buckets at its maximum load of 7/8.
const MAX_RECENT_KEYS: usize = 448;
/// The maximum number of fields in a key that [`RecentKeys`] caches.
const MAX_RECENT_FIELDS: usize = 12;

/// A cache of the keys of recently created series, by hash. The same label values tend to occur in
/// many families and scopes, which can then share one allocation.
#[derive(Debug, Default)]
pub(crate) struct RecentKeys(HashMap<u64, Arc<[Field]>, RandomState>);

impl RecentKeys {
    /// The key of `values`, whose hash is `hash`.
    pub(crate) fn get_or_insert(&mut self, hash: u64, values: &[Packed<'_>]) -> Arc<[Field]> {
        if let Some(cached) = self.0.get(&hash).filter(|cached| is_key(cached, values)) {
            return cached.clone();
        }
        let key: Arc<[Field]> = key_of(values).into();
        if key.len() <= MAX_RECENT_FIELDS {
            if self.0.len() == MAX_RECENT_KEYS {
                self.0.clear();
            }
            self.0.insert(hash, key.clone());
        }
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn packed<'a>(texts: &[&'a str]) -> Vec<Packed<'a>> {
        texts.iter().map(|text| Packed::text(text)).collect()
    }

    #[test]
    fn keys_distinguish_values_that_collide_when_joined_or_padded() {
        let lists: [&[&str]; 7] =
            [&["ab", "c"], &["a", "bc"], &["a", ""], &["a"], &["a\0"], &[""], &[]];
        for (stored, requested) in lists.iter().flat_map(|first| lists.map(|other| (*first, other)))
        {
            assert_eq!(is_key(&key_of(&packed(stored)), &packed(requested)), stored == requested);
        }
        assert!(!is_key(&key_of(&[Packed::number(0)]), &packed(&[""])));
    }

    #[test]
    fn short_keys_are_equal_only_if_their_texts_are() {
        // Every text of up to five of these letters, alone and after prefixes up to the limit.
        let mut texts = BTreeSet::from([String::new()]);
        for _ in 0..5 {
            let longer = texts.iter().flat_map(|text| ["a", "\0"].map(|end| text.clone() + end));
            texts.extend(Vec::from_iter(longer));
        }
        let prefixed = texts.iter().flat_map(|text| [5, 10].map(|len| "a".repeat(len) + text));
        texts.extend(Vec::from_iter(prefixed));
        for stored in &texts {
            let key = key_of(&packed(&["x", stored]));
            assert!(values_of(&key).eq(["x", stored.as_str()]), "{stored:?}");
            assert!(!is_short_key(&key, &[Packed::text("x")]));
            assert!(!is_short_key(&key, &["x", stored, ""].map(Packed::text)));
            for requested in &texts {
                let is_found = is_short_key(&key, &["x", requested].map(Packed::short_text));
                assert_eq!(is_found, stored == requested, "{stored:?} {requested:?}");
            }
        }
    }

    #[test]
    fn keys_and_hashes_depend_on_every_byte_of_texts_of_any_length() {
        let letters: String = ('0'..='z').collect();
        for len in 0..letters.len() {
            let texts = [&letters[..len], "é", &letters[len..]];
            let (values, key) = (packed(&texts), key_of(&packed(&texts)));
            assert!(is_key(&key, &values) && values_of(&key).eq(texts), "{len}");
            for index in 0..len {
                let mut other = texts[0].to_owned();
                other.replace_range(index..=index, "!");
                let other = packed(&[&other, texts[1], texts[2]]);
                assert!(!is_key(&key, &other), "byte {index} of {len}");
                assert_ne!(hash_of(&other), hash_of(&values), "byte {index} of {len}");
            }
        }
    }

    #[test]
    fn long_texts_with_the_same_hash_have_different_keys() {
        for len in FIELD_BYTES..2 * MAX_MEDIUM_BYTES {
            let text = "a".repeat(len);
            let stored = Packed::text(&text);
            for index in 0..len {
                let mut other = text.clone();
                other.replace_range(index..=index, "b");
                let colliding = Packed { text: &other, ..stored };
                assert!(!is_key(&key_of(&[stored]), &[colliding]), "byte {index} of {len}");
            }
        }
    }

    #[test]
    fn similar_values_spread_over_a_table() {
        // 1,000 random hashes would take about 887 of 4,096 buckets. Requiring only 750 leaves a
        // margin for chance.
        let check = |case: &str, hash: &dyn Fn(u64) -> u64| {
            let buckets: BTreeSet<_> = (0..1_000).map(|n| hash(n) % 4_096).collect();
            assert!(buckets.len() > 750, "{case}: {}", buckets.len());
        };
        for prefix in ["", "n", "node", "region-", "orders/part-", "a long prefix of a label "] {
            check(prefix, &|n| hash_of(&packed(&[&format!("{prefix}{n}")])));
            check(prefix, &|n| hash_of(&packed(&[&format!("{prefix}{n}"), "append"])));
            check(prefix, &|n| hash_of(&packed(&["append", &format!("{prefix}{n}")])));
        }
        // Numbers that are padded with zeros, at the end, at the start and in the middle.
        for width in FIELD_BYTES..=MAX_MEDIUM_BYTES + 1 {
            let case = format!("{width} digits");
            check(&case, &|n| hash_of(&packed(&[&format!("{n:0>width$}")])));
            check(&case, &|n| hash_of(&packed(&[&format!("{n:-<width$}")])));
            check(&case, &|n| hash_of(&packed(&[&format!("{n:-^width$}")])));
        }
        for shift in [0, 8, 12, 32, 48] {
            let case = format!("shifted by {shift}");
            check(&case, &|n| hash_of(&[Packed::number(n << shift)]));
            check(&case, &|n| hash_of(&[(n / 4) << shift, n % 4].map(Packed::number)));
        }
    }

    #[test]
    fn recent_keys_are_shared_only_if_they_are_equal() {
        let (mut recent, [a, b]) = (RecentKeys::default(), ["a", "b"].map(Packed::text));
        assert!(Arc::ptr_eq(&recent.get_or_insert(7, &[a]), &recent.get_or_insert(7, &[a])));
        assert!(is_key(&recent.get_or_insert(7, &[b]), &[b]));
        for hash in 0..3 * MAX_RECENT_KEYS as u64 {
            recent.get_or_insert(hash, &[a]);
            assert!(recent.0.len() <= MAX_RECENT_KEYS);
        }
    }
}
