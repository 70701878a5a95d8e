//! A minimal parser of Prometheus text, for checking a scrape response.

use std::collections::HashMap;

/// One sample line: the name, the labels between the braces, and the value.
struct Sample<'a> {
    name: &'a str,
    labels: &'a str,
    value: f64,
}

fn samples(body: &str) -> impl Iterator<Item = Sample<'_>> {
    body.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| {
        let (series, value) = line.rsplit_once(' ').expect("a value after a space");
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        Sample { name, labels, value: value.parse().expect("a number") }
    })
}

/// Returns the sum of all series whose name ends with `suffix`.
pub fn sum_of(body: &str, suffix: &str) -> u64 {
    samples(body).filter(|sample| sample.name.ends_with(suffix)).map(|s| s.value as u64).sum()
}

/// Returns the number and sum of the samples whose name ends with `suffix`. Only samples with a
/// `peer` label count, which selects the workload's series and excludes a crate's own metrics.
fn count_and_sum(body: &str, suffix: &str) -> (usize, u64) {
    samples(body)
        .filter(|sample| sample.labels.contains("peer=\"") && sample.name.ends_with(suffix))
        .fold((0, 0), |(count, sum), sample| (count + 1, sum + sample.value as u64))
}

/// Returns the number of counters in a response, and the sum of their values.
pub fn counters(body: &[u8]) -> (usize, u64) {
    count_and_sum(std::str::from_utf8(body).expect("UTF-8"), "")
}

/// Returns the number of histograms in a response, and the sum of their counts. Panics unless each
/// has a sum.
pub fn histograms(body: &[u8]) -> (usize, u64) {
    let body = std::str::from_utf8(body).expect("UTF-8");
    let (histograms, values) = count_and_sum(body, "_count");
    assert_eq!(count_and_sum(body, "_sum").0, histograms, "sums");
    (histograms, values)
}

/// Returns the upper bounds of each of the workload's histograms in a response.
pub fn bounds(body: &[u8]) -> Vec<Vec<f64>> {
    let body = std::str::from_utf8(body).expect("UTF-8");
    let mut histograms: HashMap<_, Vec<f64>> = HashMap::new();
    for sample in samples(body).filter(|sample| sample.labels.contains("peer=\"")) {
        if let Some((before, rest)) = sample.labels.split_once("le=\"") {
            let (bound, after) = rest.split_once('"').expect("a closing quote");
            let bound = bound.parse().expect("a number");
            histograms.entry((sample.name, before, after)).or_default().push(bound);
        }
    }
    histograms.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &str = "\
# HELP calls_total Calls.
# TYPE calls_total counter
calls_total{rpc=\"vote\",peer=\"a b\"} 3
calls_total{rpc=\"ping\", peer=\"c\"} 4
target_info{service=\"x\"} 1

latency_count 5
# EOF
";

    #[test]
    fn samples_are_summed_by_suffix() {
        assert_eq!(sum_of(BODY, "calls_total"), 7);
        assert_eq!(sum_of(BODY, "_count"), 5);
        assert_eq!(count_and_sum(BODY, ""), (2, 7));
    }
}
