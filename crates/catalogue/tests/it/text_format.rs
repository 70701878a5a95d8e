//! Parses a scrape response in the Prometheus text format.

use crate::drive::Key;
use std::collections::BTreeMap;

/// Returns the labels of a sample line.
pub fn labels(line: &str) -> BTreeMap<String, String> {
    let Some((_, rest)) = line.split_once('{') else { return BTreeMap::new() };
    let (inner, _) = rest.rsplit_once('}').unwrap();
    let pairs =
        inner.split("\",").map(|pair| pair.trim_end_matches('"').split_once("=\"").unwrap());
    pairs.map(|(label, value)| (label.to_owned(), value.to_owned())).collect()
}

/// Returns all samples of a scrape response.
pub fn samples(body: &str) -> BTreeMap<Key, f64> {
    let lines = body.lines().filter(|line| !line.starts_with('#'));
    let parsed = lines.map(|line| {
        let name = line.split(['{', ' ']).next().unwrap().to_owned();
        let value = line.rsplit(' ').next().unwrap().parse().unwrap();
        ((name, labels(line)), value)
    });
    parsed.collect()
}
