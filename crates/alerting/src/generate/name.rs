//! File names and Grafana uids, derived from titles.

use std::collections::HashSet;
use tachometer_support::fnv;

const UID_PREFIX: &str = "tachometer-";
/// The longest uid that Grafana accepts.
const MAX_UID_LEN: usize = 40;
/// The longest file stem, which leaves space for an extension within 255 bytes.
const MAX_STEM_LEN: usize = 250;
/// The length of a separator and a 64-bit hash in hexadecimal.
const HASH_SUFFIX_LEN: usize = 17;

/// The name of a generated dashboard or rule file.
///
/// The name is the title in lowercase, with a separator for each character that is not an ASCII
/// letter or digit. If the title is not ASCII, or if the name is too long or already taken, a hash
/// of the title is appended. The hash is preceded by a separator that occurs nowhere else in the
/// name, so a name with a hash never equals one without.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Name {
    title: String,
    /// The number of candidate names that were already taken. It is part of the hash, so each
    /// attempt yields a different name.
    attempt: usize,
}

impl Name {
    pub(crate) fn new(title: &str) -> Name {
        Name { title: title.to_owned(), attempt: 0 }
    }

    /// Changes the name until its [file stem](Self::file_stem) is not in `taken_stems`. This also
    /// makes the uid unique, because names with different file stems have different uids.
    pub(crate) fn make_unique(&mut self, taken_stems: &HashSet<String>) {
        while taken_stems.contains(&self.file_stem()) {
            self.attempt += 1;
        }
    }

    /// Returns the file name without its extension.
    pub(crate) fn file_stem(&self) -> String {
        self.slug(MAX_STEM_LEN, '_', '-')
    }

    pub(crate) fn uid(&self) -> String {
        format!("{UID_PREFIX}{}", self.slug(MAX_UID_LEN - UID_PREFIX.len(), '-', '_'))
    }

    /// Returns the name, at most `max_len` bytes long.
    fn slug(&self, max_len: usize, separator: char, hash_separator: char) -> String {
        let normalize =
            |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { separator };
        let mut name: String = self.title.chars().map(normalize).collect();
        if self.attempt == 0 && self.title.is_ascii() && name.len() <= max_len {
            return name;
        }
        name.truncate(max_len - HASH_SUFFIX_LEN);
        format!("{name}{hash_separator}{:016x}", self.hash())
    }

    /// Returns the FNV-1a hash of the title and the attempt. Links to dashboards contain the
    /// result, so it must be the same in every release.
    fn hash(&self) -> u64 {
        fnv::extend(fnv::hash(self.title.as_bytes()), &(self.attempt as u64).to_le_bytes())
    }
}
