//! Strings for `const fn`, which can neither allocate nor use most methods of `str`.

use crate::limits::MAX_NAME_BYTES;

/// Enough for a message that quotes several names.
const CAPACITY: usize = 4 * MAX_NAME_BYTES;

/// A string of a fixed capacity.
#[derive(Clone, Copy, Debug)]
pub(super) struct Text {
    bytes: [u8; CAPACITY],
    len: usize,
}

impl Text {
    /// Joins `parts`.
    pub(super) const fn of(mut parts: &[&str]) -> Text {
        let mut text = Text { bytes: [0; CAPACITY], len: 0 };
        while let [part, rest @ ..] = parts {
            text.push(part);
            parts = rest;
        }
        text
    }

    /// Appends as many bytes of `part` as fit.
    pub(super) const fn push(&mut self, part: &str) {
        let (_, free) = self.bytes.split_at_mut(self.len);
        let len = if part.len() < free.len() { part.len() } else { free.len() };
        free.split_at_mut(len).0.copy_from_slice(part.as_bytes().split_at(len).0);
        self.len += len;
    }

    pub(super) const fn ends_with(&self, suffix: &str) -> bool {
        self.len >= suffix.len()
            && are_equal(self.as_bytes().split_at(self.len - suffix.len()).1, suffix.as_bytes())
    }

    /// Removes `suffix`, and returns whether the text ended with it.
    pub(super) const fn strip(&mut self, suffix: &str) -> bool {
        let has_suffix = self.ends_with(suffix);
        if has_suffix {
            self.len -= suffix.len();
        }
        has_suffix
    }

    pub(super) const fn as_bytes(&self) -> &[u8] {
        self.bytes.split_at(self.len).0
    }

    /// Returns the text, without a character that did not fit completely.
    pub(super) const fn as_str(&self) -> &str {
        let len = match str::from_utf8(self.as_bytes()) {
            Ok(text) => return text,
            Err(error) => error.valid_up_to(),
        };
        match str::from_utf8(self.bytes.split_at(len).0) {
            Ok(text) => text,
            Err(_) => "",
        }
    }

    /// Returns the 64-bit FNV-1a hash.
    pub(super) const fn hash(&self) -> u64 {
        tachometer_support::fnv::hash(self.bytes.split_at(self.len).0)
    }
}

pub(super) const fn is_same(first: &str, second: &str) -> bool {
    are_equal(first.as_bytes(), second.as_bytes())
}

const fn are_equal(first: &[u8], second: &[u8]) -> bool {
    if first.len() != second.len() {
        return false;
    }
    let mut index = 0;
    while index < first.len() && first[index] == second[index] {
        index += 1;
    }
    index == first.len()
}
