//! Scrapes a listener's `/metrics`, and parses the Prometheus text format.

use std::io;
use std::net::SocketAddr;

/// Sends a GET request and returns the status and body of the response.
pub fn get(address: SocketAddr, path: &str) -> io::Result<(u16, String)> {
    test_support::servers::http_request(address, "GET", path, "", b"")
}

/// The samples of one scrape response.
#[derive(Debug)]
pub struct ScrapeResponse(Vec<Sample>);

/// One line of a scrape response.
#[derive(Debug)]
pub struct Sample {
    pub name: String,
    /// The text between the braces, such as `group="a",replica="1"`.
    pub labels: String,
    pub value: f64,
}

impl Sample {
    /// Whether the series carries the label.
    pub fn has(&self, key: &str, value: &str) -> bool {
        let pair = format!("{key}=\"{value}\"");
        self.labels.split(',').any(|label| label == pair)
    }
}

impl ScrapeResponse {
    /// Scrapes `/metrics` at `address`.
    pub fn fetch(address: SocketAddr) -> Self {
        let (status, body) = get(address, "/metrics").expect("the listener is running");
        assert_eq!(status, 200, "{body}");
        Self::parse(&body)
    }

    pub fn parse(text: &str) -> Self {
        let samples = text.lines().filter(|line| !line.starts_with('#')).map(|line| {
            let (series, value) = line.rsplit_once(' ').expect("a value");
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            let labels = labels.strip_suffix('}').expect("labels end").to_owned();
            let value = value.parse().unwrap_or_else(|_| panic!("{line}"));
            Sample { name: name.to_owned(), labels, value }
        });
        Self(samples.collect())
    }

    /// The samples of one name.
    pub fn samples<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Sample> {
        self.0.iter().filter(move |sample| sample.name == name)
    }

    /// The sum over all series of `name` that `predicate` accepts.
    pub fn sum_where(&self, name: &str, predicate: impl Fn(&Sample) -> bool) -> f64 {
        self.samples(name).filter(|sample| predicate(sample)).map(|sample| sample.value).sum()
    }

    /// The sum over all series of `name`.
    pub fn sum(&self, name: &str) -> f64 {
        self.sum_where(name, |_| true)
    }

    /// Returns whether any series of the metric has a positive value or count.
    pub fn has_data(&self, metric: &str) -> bool {
        let count = format!("{metric}_count");
        // A negative value is not data: `raft_current_leader` is -1 while there is no leader.
        self.samples(metric).chain(self.samples(&count)).any(|sample| sample.value > 0.0)
    }

    /// Asserts that each histogram's buckets are cumulative and end at its count.
    pub fn assert_histograms_are_consistent(&self) {
        for count in self.0.iter().filter(|sample| sample.name.ends_with("_count")) {
            let metric = count.name.trim_end_matches("_count");
            // Splits a bucket's labels into the series' own labels and the value of `le`.
            let labels = |bucket: &Sample| {
                let (rest, bound) = bucket.labels.rsplit_once("le=").expect("a bound");
                (rest.trim_end_matches(',').to_owned(), bound.to_owned())
            };
            let name = format!("{metric}_bucket");
            let matching = self.samples(&name).filter(|bucket| labels(bucket).0 == count.labels);
            let buckets: Vec<&Sample> = matching.collect();
            assert!(buckets.windows(2).all(|pair| pair[0].value <= pair[1].value), "{buckets:?}");
            let last = buckets.last().unwrap_or_else(|| panic!("{metric} has buckets"));
            assert_eq!((last.value, labels(last).1.as_str()), (count.value, "\"+Inf\""));
        }
    }
}
