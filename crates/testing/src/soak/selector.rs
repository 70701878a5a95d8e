//! Names the series that a soak test reads.

use crate::Labels;

/// A metric name, and labels that select some of its series.
#[derive(Clone, Debug)]
pub(super) struct Selector {
    pub(super) name: String,
    labels: Vec<(String, String)>,
}

impl Selector {
    pub(super) fn new(name: &str, labels: Labels<'_>) -> Selector {
        let labels = labels.iter().map(|&(key, value)| (key.to_owned(), value.to_owned()));
        Selector { name: name.to_owned(), labels: labels.collect() }
    }

    pub(super) fn labels(&self) -> Vec<(&str, &str)> {
        self.labels.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect()
    }
}
