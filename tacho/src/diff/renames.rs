//! Guesses which of the names that are gone have become which of the new ones.
//!
//! Each guess pairs names by a key that only those two have. That takes linear time, and makes no
//! guess where there are several candidates.

use std::hash::{BuildHasher as _, Hasher as _};

use foldhash::quality::FixedState;

use super::inventory::Metric;
use super::unmatched::Unmatched;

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

/// Returns a hash of `text` without case and separators, so that `BadScore` is like `bad_score`.
/// Returns `None` if nothing else is left.
pub(super) fn letters(text: &str) -> Option<u64> {
    hash_without(text, |c| matches!(c, '_' | '-' | ' '))
}

fn hash_without(text: &str, is_separator: impl Fn(char) -> bool) -> Option<u64> {
    let mut hasher = FixedState::default().build_hasher();
    let mut is_empty = true;
    let mut add = |c: char| {
        hasher.write_u32(c.into());
        is_empty = false;
    };
    if text.is_ascii() {
        for byte in text.bytes() {
            if !is_separator(char::from(byte)) {
                add(char::from(byte.to_ascii_lowercase()));
            }
        }
    } else {
        text.chars().filter(|&c| !is_separator(c)).flat_map(char::to_lowercase).for_each(add);
    }
    (!is_empty).then(|| hasher.finish())
}

/// Removes the likely renames from `metrics`, and returns them. The surest guesses are made first.
pub(super) fn of_metrics<'a>(
    metrics: &mut Unmatched<&'a Metric<'a>>,
) -> Vec<(&'a Metric<'a>, &'a Metric<'a>)> {
    let mut pairs = Vec::new();
    for stem in [without_suffixes, without_units] {
        let key = |metric: &Metric<'_>| {
            hash_without(stem(&metric.name), |c| matches!(c, '_' | '-' | ' ' | '.' | ':'))
        };
        pairs.extend(metrics.take_pairs(key, key));
    }

    // `prometheus-client` adds a full stop to each help text.
    let help = |metric: &Metric<'_>| letters(metric.help.trim_end_matches(['.', ' ']));
    pairs.extend(metrics.take_pairs(help, help));
    if metrics.gone.is_empty() || metrics.new.is_empty() {
        return pairs;
    }

    let mut prefixes = Vec::new();
    for old_words in 0..=MAX_PREFIX_WORDS {
        prefixes.extend((0..=MAX_PREFIX_WORDS).map(|new_words| (old_words, new_words)));
    }
    prefixes.retain(|words| words.0.min(words.1) <= 1 && *words != (0, 0));
    prefixes.sort_by_key(|words| (words.0.min(words.1), words.0 + words.1));
    let gone = Vec::from_iter(metrics.gone.drain(..).map(Endings::of));
    let new = Vec::from_iter(metrics.new.drain(..).map(Endings::of));
    let mut rest = Unmatched { gone: Vec::from_iter(&gone), new: Vec::from_iter(&new) };
    for (old_words, new_words) in prefixes {
        let found = rest.take_pairs(|old| old.hashes[old_words], |new| new.hashes[new_words]);
        pairs.extend(found.into_iter().map(|(old, new)| (old.metric, new.metric)));
    }
    metrics.gone.extend(rest.gone.iter().map(|endings| endings.metric));
    metrics.new.extend(rest.new.iter().map(|endings| endings.metric));
    pairs
}

/// What is left of a metric's name after each possible prefix.
struct Endings<'a> {
    metric: &'a Metric<'a>,
    /// By the number of words of the prefix. An ending is weak evidence, so the hash includes the
    /// metric's type.
    hashes: [Option<u64>; MAX_PREFIX_WORDS + 1],
}

impl<'a> Endings<'a> {
    fn of(metric: &'a Metric<'a>) -> Endings<'a> {
        let mut hashes = [None; MAX_PREFIX_WORDS + 1];
        let mut ending = without_units(&metric.name);
        for hash in &mut hashes {
            *hash = Some(FixedState::default().hash_one((ending, metric.kind)));
            let Some(index) = ending.bytes().position(|byte| byte == b'_') else { break };
            ending = &ending[index + 1..];
        }
        Endings { metric, hashes }
    }
}

fn without_suffixes(name: &str) -> &str {
    without_last_words(name, SUFFIXES)
}

fn without_units(name: &str) -> &str {
    without_last_words(without_suffixes(name), UNITS)
}

fn without_last_words<'a>(mut name: &'a str, words: &[&str]) -> &'a str {
    while let Some(index) = name.bytes().rposition(|byte| byte == b'_')
        && words.contains(&&name[index + 1..])
    {
        name = &name[..index];
    }
    name
}
