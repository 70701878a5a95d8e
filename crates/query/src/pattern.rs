//! Compiles the regular expressions of matchers and of `label_replace`.
//!
//! Rules and dashboards use the same few patterns again and again, and compiling one takes longer
//! than most queries. Each thread therefore keeps the small patterns that it used last.

use super::current::charge;
use super::error::QueryError;
use crate::limits::MAX_QUERY_REGEX_BYTES;
use regex::{Regex, RegexBuilder};
use std::cell::RefCell;
use std::sync::Arc;

/// The number of automata and caches in a compiled regular expression. The `regex` crate limits the
/// size of each part separately, so the total can be this many times the limit.
pub(crate) const REGEX_PARTS: usize = 4;

/// The first size limit that [`compile`] tries.
const SMALLEST_LIMIT: usize = MAX_QUERY_REGEX_BYTES >> 6;

/// The estimated size of each cached pattern. Larger ones are compiled for each use.
const CACHED_BYTES: usize = REGEX_PARTS * SMALLEST_LIMIT;

/// The number of patterns that a thread keeps. One more replaces the least recently used.
const CACHED_PATTERNS: usize = 32;

thread_local! {
    /// The most recently used pattern is first.
    static CACHE: RefCell<Vec<(Box<str>, Arc<Regex>)>> = const { RefCell::new(Vec::new()) };
}

/// Returns a regular expression that must match the whole text. Also returns its approximate size
/// in bytes, which is charged to the current request's memory limit even if it was cached.
pub(crate) fn anchored_regex(pattern: &str) -> Result<(Arc<Regex>, usize), QueryError> {
    let (regex, bytes) = match cached(pattern) {
        Some(regex) => (regex, CACHED_BYTES),
        None => {
            let (regex, bytes) = compile_anchored(pattern)?;
            let regex = Arc::new(regex);
            if bytes == CACHED_BYTES {
                remember(pattern, &regex);
            }
            (regex, bytes)
        }
    };
    charge(bytes)?;
    Ok((regex, bytes))
}

fn cached(pattern: &str) -> Option<Arc<Regex>> {
    let found = CACHE.try_with(|cache| {
        let mut cache = cache.borrow_mut();
        let index = cache.iter().position(|(text, _)| **text == *pattern)?;
        cache[..=index].rotate_right(1);
        Some(cache[0].1.clone())
    });
    found.ok().flatten()
}

fn remember(pattern: &str, regex: &Arc<Regex>) {
    // The cache has already been destroyed if the thread is exiting.
    let _ = CACHE.try_with(|cache| {
        let mut cache = cache.borrow_mut();
        cache.truncate(CACHED_PATTERNS - 1);
        cache.insert(0, (pattern.into(), regex.clone()));
    });
}

fn compile_anchored(pattern: &str) -> Result<(Regex, usize), QueryError> {
    // Compile the bare pattern first: `a)(b` is invalid, but would be valid inside the group that
    // anchoring adds.
    let anchored =
        |pattern: &str| compile(pattern).and_then(|_| compile(&format!("^(?s:{pattern})$")));
    let regex = anchored(pattern).or_else(|error| match error {
        regex::Error::Syntax(_) => anchored(&escape_literal_braces(pattern)).map_err(|_| error),
        error => Err(error),
    });
    regex.map_err(|error| regex_error(pattern, error))
}

/// Escapes each opening brace that does not start a repetition such as `{2,3}`. Go, and so
/// Prometheus, matches the braces in `a{b}` literally, whereas the `regex` crate rejects them.
fn escape_literal_braces(pattern: &str) -> String {
    let is_repetition = |rest: &str| {
        let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let counts = rest.split_once('}').map_or("", |(counts, _)| counts);
        let (min, max) = counts.split_once(',').unwrap_or((counts, ""));
        !min.is_empty() && digits(min) && digits(max)
    };
    let mut out = String::with_capacity(pattern.len() + 1);
    let mut is_escaped = false;
    for (offset, character) in pattern.char_indices() {
        if character == '{' && !is_escaped && !is_repetition(&pattern[offset + 1..]) {
            out.push('\\');
        }
        is_escaped = character == '\\' && !is_escaped;
        out.push(character);
    }
    out
}

/// Compiles a pattern and estimates its size in bytes. The `regex` crate does not report the size,
/// so the estimate is based on the smallest size limit within which the pattern compiles. The
/// limits tried are 1/64, 1/16 and 1/4 of the maximum, and then the maximum.
fn compile(pattern: &str) -> Result<(Regex, usize), regex::Error> {
    let mut limit = SMALLEST_LIMIT;
    loop {
        let mut builder = RegexBuilder::new(pattern);
        match builder.size_limit(limit).dfa_size_limit(limit).build() {
            Err(regex::Error::CompiledTooBig(_)) if limit < MAX_QUERY_REGEX_BYTES => limit <<= 2,
            result => return result.map(|regex| (regex, REGEX_PARTS * limit)),
        }
    }
}

fn regex_error(pattern: &str, error: regex::Error) -> QueryError {
    match error {
        regex::Error::CompiledTooBig(_) => QueryError::TooMany {
            what: "bytes of a compiled regular expression",
            limit: MAX_QUERY_REGEX_BYTES as u64,
            advice: "simplify the expression or use smaller repetition counts",
        },
        error => QueryError::invalid(format!("regular expression {pattern:?}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_and_recently_used_patterns_are_kept() {
        let get = |pattern: &str| anchored_regex(pattern).unwrap();
        let (used, unused) = (get("a.*"), get("b.*"));
        for number in 0..CACHED_PATTERNS {
            assert!(get(&format!("c{number}")).0.is_match(&format!("c{number}")));
            let again = get("a.*");
            assert!(Arc::ptr_eq(&again.0, &used.0));
            assert_eq!(again.1, used.1, "a cached pattern is charged like a new one");
        }
        assert_eq!(Arc::strong_count(&unused.0), 1);
        assert_eq!(Arc::strong_count(&get(r"\w").0), 1, "a Unicode class is large");
    }
}
