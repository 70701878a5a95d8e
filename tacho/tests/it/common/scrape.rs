//! Scrapes a listener's `/metrics`.

use std::io;
use std::net::SocketAddr;

use test_support::text_format;

/// Sends a GET request and returns the status and body of the response.
pub fn get(address: SocketAddr, path: &str) -> io::Result<(u16, String)> {
    test_support::servers::http_request(address, "GET", path, "", b"")
}

/// Sends a GET request and returns the JSON in the response.
pub fn get_json(address: SocketAddr, path: &str) -> serde_json::Value {
    serde_json::from_str(&get(address, path).expect("a response").1).expect("JSON")
}

/// The samples of one scrape response.
#[derive(Debug)]
pub struct ScrapeResponse(Vec<Sample>);

/// One line of a scrape response.
#[derive(Debug)]
pub struct Sample {
    pub name: String,
    labels: Vec<(String, String)>,
    pub value: f64,
}

impl Sample {
    /// Whether the series carries the label.
    pub fn has(&self, key: &str, value: &str) -> bool {
        self.labels.iter().any(|label| label.0 == key && label.1 == value)
    }
}

impl ScrapeResponse {
    /// Scrapes `/metrics` at `address`.
    pub fn fetch(address: SocketAddr) -> Self {
        let (status, body) = get(address, "/metrics").expect("the listener is running");
        assert_eq!(status, 200, "{body}");
        let families = text_format::read(body.as_bytes()).unwrap_or_else(|error| panic!("{error}"));
        let samples = families.into_iter().flat_map(|family| family.samples).map(|sample| Sample {
            value: sample.number(),
            name: sample.name,
            labels: sample.labels,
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

    /// Asserts that each count has buckets. The parser has checked that they are cumulative and end
    /// at the count.
    pub fn assert_histograms_are_consistent(&self) {
        for metric in self.0.iter().filter_map(|sample| sample.name.strip_suffix("_count")) {
            let has_buckets = self.samples(&format!("{metric}_bucket")).next().is_some();
            assert!(has_buckets, "{metric} has no buckets");
        }
    }
}
