//! A strict parser for the Prometheus text format.

use std::collections::{BTreeMap, BTreeSet};

/// The unparsed value of each sample, by name and labels.
pub type Samples = BTreeMap<(String, Vec<(String, String)>), String>;

/// Parses and validates a scrape response.
///
/// # Panics
///
/// Panics on an invalid line, a sample before its `TYPE`, a family whose samples are not
/// consecutive, or a duplicate series. Also panics on a histogram whose cumulative bucket counts
/// decrease or do not end at its count.
pub fn parse(body: &str) -> Samples {
    assert!(body.is_empty() || body.ends_with('\n'), "the last line is not ended");
    let (mut samples, mut declared) = (Samples::new(), BTreeSet::new());
    // The name and type of the family that is being read.
    let mut family: Option<(String, String)> = None;
    let mut help_name: Option<String> = None;
    for line in body.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let (name, text) = rest.split_once(' ').unwrap_or((rest, ""));
            check_escapes(text, "\\n");
            help_name = Some(name.to_owned());
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, kind) = rest.split_once(' ').expect("a type");
            assert!(["counter", "gauge", "histogram"].contains(&kind), "{line}");
            assert_eq!(help_name.take().as_deref(), Some(name), "HELP precedes TYPE");
            assert!(declared.insert(name.to_owned()), "{name} has two headers");
            family = Some((name.to_owned(), kind.to_owned()));
        } else {
            let (name, labels, value) = parse_sample(line);
            let (family_name, kind) = family.as_ref().expect("a header before the first sample");
            let suffix =
                name.strip_prefix(family_name.as_str()).unwrap_or_else(|| panic!("{line}"));
            match kind.as_str() {
                "histogram" => assert!(["_bucket", "_sum", "_count"].contains(&suffix), "{line}"),
                _ => assert_eq!(suffix, "", "{line}"),
            }
            let duplicate = samples.insert((name, labels), value);
            assert!(duplicate.is_none(), "duplicate series: {line}");
        }
    }
    check_histograms(&samples);
    samples
}

/// Returns the value of a sample of `name` that has all of `labels`. Bucket bounds are compared as
/// numbers.
pub fn value<'a>(samples: &'a Samples, name: &str, labels: &[(&str, &str)]) -> Option<&'a str> {
    let number = |text: &str| text.parse::<f64>().ok();
    let same = |key: &str, a: &str, b: &str| a == b || key == "le" && number(a) == number(b);
    let has = |all: &[(String, String)]| {
        labels.iter().all(|(k, v)| all.iter().any(|(key, value)| key == k && same(k, value, v)))
    };
    samples.iter().find(|((n, all), _)| n == name && has(all)).map(|(_, value)| value.as_str())
}

/// Asserts that each backslash in `text` is followed by one of the characters in `allowed`.
fn check_escapes(text: &str, allowed: &str) {
    let mut rest = text;
    while let Some(offset) = rest.find('\\') {
        let escaped = rest[offset + 1..].chars().next().expect("a character after the backslash");
        assert!(allowed.contains(escaped), "\\{escaped} in {text:?}");
        rest = &rest[offset + 1 + escaped.len_utf8()..];
    }
}

/// Parses a sample line into its name, labels and value.
fn parse_sample(line: &str) -> (String, Vec<(String, String)>, String) {
    let end = line.find(['{', ' ']).unwrap_or_else(|| panic!("no value: {line:?}"));
    let (name, mut rest) = line.split_at(end);
    // Colons are allowed in metric names, but not in label names.
    check_name(name, true);
    let mut labels = Vec::new();
    if let Some(inner) = rest.strip_prefix('{') {
        rest = inner;
        loop {
            let (key, after) = rest.split_once("=\"").unwrap_or_else(|| panic!("{line:?}"));
            check_name(key, false);
            let (value, after) = parse_label_value(after, line);
            assert!(labels.iter().all(|(other, _)| other != key), "label twice: {line:?}");
            labels.push((key.to_owned(), value));
            match after.strip_prefix(',') {
                Some(next) => rest = next,
                None => break rest = after.strip_prefix('}').expect("the end of the labels"),
            }
        }
    }
    let value = rest.strip_prefix(' ').unwrap_or_else(|| panic!("{line:?}"));
    let is_number = matches!(value, "NaN" | "+Inf" | "-Inf") || value.parse::<f64>().is_ok();
    // Rust also parses exponents and `inf`, which the encoder must not write.
    assert!(is_number && !value.contains(['e', 'E']) && !value.contains("inf"), "value: {line:?}");
    (name.to_owned(), labels, value.to_owned())
}

/// Parses a label value up to its closing quote, and returns it with the remaining text.
fn parse_label_value<'a>(text: &'a str, line: &str) -> (String, &'a str) {
    let mut value = String::new();
    let mut chars = text.char_indices();
    while let Some((offset, c)) = chars.next() {
        match c {
            '"' => return (value, &text[offset + 1..]),
            '\\' => value.push(match chars.next() {
                Some((_, 'n')) => '\n',
                Some((_, c @ ('\\' | '"'))) => c,
                other => panic!("escape {other:?}: {line:?}"),
            }),
            c => value.push(c),
        }
    }
    panic!("a label's value does not end: {line:?}")
}

fn check_name(name: &str, allow_colons: bool) {
    let is_allowed = |(i, c): (usize, char)| {
        c == '_'
            || c.is_ascii_alphabetic()
            || (allow_colons && c == ':')
            || i > 0 && c.is_ascii_digit()
    };
    assert!(!name.is_empty() && name.char_indices().all(is_allowed), "name {name:?}");
}

/// Asserts that each histogram has a sum, and cumulative buckets that end at `+Inf` with its count.
fn check_histograms(samples: &Samples) {
    // The bound and count of each bucket, by histogram name and labels.
    let mut buckets: BTreeMap<_, Vec<(f64, f64)>> = BTreeMap::new();
    for ((name, labels), value) in samples {
        let Some(stem) = name.strip_suffix("_bucket") else { continue };
        let Some((_, le)) = labels.iter().find(|(key, _)| key == "le") else { continue };
        let bound = if le == "+Inf" { f64::INFINITY } else { le.parse().expect("a bound") };
        let series_labels: Vec<_> = labels.iter().filter(|(key, _)| key != "le").cloned().collect();
        let count = value.parse().expect("a count");
        buckets.entry((stem.to_owned(), series_labels)).or_default().push((bound, count));
    }
    for ((stem, labels), mut bounds) in buckets {
        bounds.sort_by(|a, b| a.0.total_cmp(&b.0));
        assert!(bounds.windows(2).all(|w| w[0].1 <= w[1].1), "{stem}{labels:?}: {bounds:?}");
        let (last, count) = bounds.last().expect("at least one");
        assert_eq!(*last, f64::INFINITY, "{stem}{labels:?}");
        let declared_count = &samples[&(format!("{stem}_count"), labels.clone())];
        assert_eq!(declared_count.parse::<f64>().expect("a count"), *count, "{stem}{labels:?}");
        assert!(samples.contains_key(&(format!("{stem}_sum"), labels)), "{stem}");
    }
}
