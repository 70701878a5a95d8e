//! Guesses which of the names that are gone have become which of the new ones.
//!
//! Each guess pairs names by a key that only those two have. That takes linear time, and makes no
//! guess where there are several candidates.

use std::collections::HashMap;
use std::hash::Hash;

use super::inventory::Inventory;

/// The last words of a name that libraries add or leave out.
const SUFFIXES: &[&str] = &["total", "info"];
const UNITS: &[&str] = &[
    "seconds",
    "secs",
    "sec",
    "s",
    "milliseconds",
    "millis",
    "ms",
    "microseconds",
    "micros",
    "us",
    "nanoseconds",
    "nanos",
    "ns",
    "bytes",
    "ratio",
    "percent",
    "count",
];
/// The maximum number of words of a prefix that was added, removed or replaced.
const MAX_PREFIX_WORDS: usize = 3;

/// The items that only one of two scrapes has.
#[derive(Debug)]
pub(super) struct Unmatched<T> {
    pub gone: Vec<T>,
    pub new: Vec<T>,
}

impl<T> Unmatched<T> {
    /// Removes and returns the pairs that share a key which no other item has.
    pub fn take_pairs<K: Eq + Hash>(
        &mut self,
        gone_key: impl Fn(&T) -> Option<K>,
        new_key: impl Fn(&T) -> Option<K>,
    ) -> Vec<(T, T)> {
        if self.gone.is_empty() || self.new.is_empty() {
            return Vec::new();
        }
        let new_indexes = unique_indexes(&self.new, new_key);
        let mut partners = vec![None; self.gone.len()];
        for (key, index) in unique_indexes(&self.gone, gone_key) {
            if let Some(index) = index {
                partners[index] = new_indexes.get(&key).copied().flatten();
            }
        }
        let mut new = Vec::from_iter(self.new.drain(..).map(Some));
        let mut pairs = Vec::new();
        for (item, partner) in std::mem::take(&mut self.gone).into_iter().zip(partners) {
            match partner.and_then(|index| new[index].take()) {
                Some(partner) => pairs.push((item, partner)),
                None => self.gone.push(item),
            }
        }
        self.new.extend(new.into_iter().flatten());
        pairs
    }
}

/// Maps each key to the index of its item, or to `None` if several items have it.
fn unique_indexes<T, K: Eq + Hash>(
    items: &[T],
    key: impl Fn(&T) -> Option<K>,
) -> HashMap<K, Option<usize>> {
    let mut indexes = HashMap::with_capacity(items.len());
    for (index, item) in items.iter().enumerate() {
        if let Some(key) = key(item) {
            indexes.entry(key).and_modify(|only| *only = None).or_insert(Some(index));
        }
    }
    indexes
}

/// Returns `text` without case and separators, so that `BadScore` is like `bad_score`.
pub(super) fn letters(text: &str) -> Option<String> {
    let letters = text.chars().filter(|c| !matches!(c, '_' | '-' | ' '));
    Some(letters.flat_map(char::to_lowercase).collect()).filter(|it: &String| !it.is_empty())
}

/// Removes the likely renames from `names`, and returns them. The surest guesses are made first.
pub(super) fn of_metrics<'a>(
    names: &mut Unmatched<&'a str>,
    old: &Inventory,
    new: &Inventory,
) -> Vec<(&'a str, &'a str)> {
    let mut pairs = Vec::new();
    for stem in [without_suffixes, without_units] {
        let key = |name: &&str| letters(&stem(name).replace(['.', ':'], ""));
        pairs.extend(names.take_pairs(key, key));
    }

    // `prometheus-client` adds a full stop to each help text.
    let help = |scrape: &Inventory, name: &str| {
        letters(scrape.metrics[name].help.trim_end_matches(['.', ' ']))
    };
    pairs.extend(names.take_pairs(|name| help(old, name), |name| help(new, name)));

    // What follows a prefix is weaker evidence, so the type has to be the same too.
    let mut prefixes = Vec::new();
    for old_words in 0..=MAX_PREFIX_WORDS {
        prefixes.extend((0..=MAX_PREFIX_WORDS).map(|new_words| (old_words, new_words)));
    }
    prefixes.retain(|words| words.0.min(words.1) <= 1 && *words != (0, 0));
    prefixes.sort_by_key(|words| (words.0.min(words.1), words.0 + words.1));
    let described =
        |scrape: &Inventory, name: &'a str| (name, without_units(name), scrape.metrics[name].kind);
    let mut rest = Unmatched {
        gone: Vec::from_iter(names.gone.drain(..).map(|name| described(old, name))),
        new: Vec::from_iter(names.new.drain(..).map(|name| described(new, name))),
    };
    for (old_words, new_words) in prefixes {
        let found = rest.take_pairs(
            |&(_, stem, kind)| Some((stem.splitn(old_words + 1, '_').nth(old_words)?, kind)),
            |&(_, stem, kind)| Some((stem.splitn(new_words + 1, '_').nth(new_words)?, kind)),
        );
        pairs.extend(found.into_iter().map(|(old, new)| (old.0, new.0)));
    }
    names.gone.extend(rest.gone.into_iter().map(|(name, ..)| name));
    names.new.extend(rest.new.into_iter().map(|(name, ..)| name));
    pairs
}

fn without_suffixes(name: &str) -> &str {
    without_last_words(name, SUFFIXES)
}

fn without_units(name: &str) -> &str {
    without_last_words(without_suffixes(name), UNITS)
}

fn without_last_words<'a>(mut name: &'a str, words: &[&str]) -> &'a str {
    while let Some((rest, last)) = name.rsplit_once('_')
        && words.contains(&last)
    {
        name = rest;
    }
    name
}
