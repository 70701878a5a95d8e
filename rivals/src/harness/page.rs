//! A minimal parser of Prometheus text, for checking a scrape response.

use super::workload::BUCKETS;

/// One sample line: the name, the labels between the braces, and the value.
struct Sample<'a> {
    name: &'a str,
    labels: &'a str,
    value: f64,
}

fn samples(page: &str) -> impl Iterator<Item = Sample<'_>> {
    page.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| {
        let (series, value) = line.rsplit_once(' ').expect("a value after a space");
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        Sample { name, labels, value: value.parse().expect("a number") }
    })
}

/// Returns the sum of all series whose name ends with `suffix`.
pub fn sum_of(page: &str, suffix: &str) -> u64 {
    samples(page).filter(|sample| sample.name.ends_with(suffix)).map(|s| s.value as u64).sum()
}

/// Returns the number and sum of the labelled samples whose name ends with `suffix`.
fn labelled(page: &str, suffix: &str) -> (usize, u64) {
    samples(page)
        .filter(|sample| sample.labels.contains("peer=\"") && sample.name.ends_with(suffix))
        .fold((0, 0), |(count, sum), sample| (count + 1, sum + sample.value as u64))
}

/// Returns the number of counters in a response, and the sum of their values.
pub fn counters(page: &[u8]) -> (usize, u64) {
    labelled(std::str::from_utf8(page).expect("UTF-8"), "")
}

/// Returns the number of histograms in a response, and the sum of their counts. Panics unless each
/// has a sum and at least 16 buckets.
pub fn histograms(page: &[u8]) -> (usize, u64) {
    let page = std::str::from_utf8(page).expect("UTF-8");
    let (histograms, values) = labelled(page, "_count");
    let (buckets, _) = labelled(page, "_bucket");
    assert!(buckets >= histograms * BUCKETS, "{buckets} bucket lines");
    assert_eq!(labelled(page, "_sum").0, histograms, "sums");
    (histograms, values)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "\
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
        assert_eq!(sum_of(PAGE, "calls_total"), 7);
        assert_eq!(sum_of(PAGE, "_count"), 5);
        assert_eq!(labelled(PAGE, ""), (2, 7));
    }
}
