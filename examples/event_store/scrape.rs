//! Parses a scrape in the Prometheus text format, and checks its values.

use crate::client::Error;
use std::cell::Cell;

/// The samples of a scrape.
pub struct Scrape<'a> {
    /// The name, the label text and the value of each sample.
    samples: Vec<(&'a str, &'a str, f64)>,
    comparison_count: Cell<usize>,
}

impl<'a> Scrape<'a> {
    pub fn parse(text: &'a str) -> Scrape<'a> {
        let sample = |line: &'a str| {
            let (series, value) = line.rsplit_once(' ')?;
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            Some((name, labels, value.parse().ok()?))
        };
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        Scrape { samples: lines.filter_map(sample).collect(), comparison_count: Cell::new(0) }
    }

    /// Returns the label text and the value of each series called `name`.
    fn series(&self, name: &str) -> impl Iterator<Item = (&'a str, f64)> {
        self.samples
            .iter()
            .filter(move |sample| sample.0 == name)
            .map(|sample| (sample.1, sample.2))
    }

    /// Returns the sum of all series called `name`.
    pub fn sum(&self, name: &str) -> u64 {
        self.series(name).map(|(_, value)| value).sum::<f64>() as u64
    }

    /// Returns the number of comparisons made so far.
    pub fn comparison_count(&self) -> usize {
        self.comparison_count.get()
    }

    /// Fails unless `name` has exactly one series with all of `label_values`, and its value is
    /// `expected`.
    pub fn check_value(
        &self,
        name: &str,
        label_values: &[&str],
        expected: u64,
    ) -> Result<(), Error> {
        let has_values = |labels: &str| {
            label_values.iter().all(|value| labels.contains(&format!("=\"{value}\"")))
        };
        let matching = self.series(name).filter(|(labels, _)| has_values(labels));
        let actual: Vec<f64> = matching.map(|(_, value)| value).collect();
        self.compare(name, label_values, &actual, expected)
    }

    /// Fails unless `name` has series, and their sum is `expected`.
    pub fn check_sum(&self, name: &str, expected: u64) -> Result<(), Error> {
        let actual =
            if self.series(name).next().is_none() { vec![] } else { vec![self.sum(name) as f64] };
        self.compare(name, &[], &actual, expected)
    }

    fn compare(
        &self,
        name: &str,
        labels: &[&str],
        actual: &[f64],
        expected: u64,
    ) -> Result<(), Error> {
        self.comparison_count.set(self.comparison_count.get() + 1);
        if actual == [expected as f64] {
            return Ok(());
        }
        Err(format!("{name} {labels:?}: {actual:?} on the page, {expected} were done").into())
    }

    /// Fails unless `name` has `expected` series.
    pub fn check_series_count(&self, name: &str, expected: usize) -> Result<(), Error> {
        let actual = self.series(name).count();
        if actual == expected {
            return Ok(());
        }
        Err(format!("{name}: {actual} series, {expected} were expected").into())
    }

    /// Returns `true` if any series of `name`, or of `{name}_count` for a histogram, is not zero.
    pub fn has_nonzero(&self, name: &str) -> bool {
        let is_nonzero = |(_, value): (&str, f64)| value != 0.0;
        self.series(name).any(is_nonzero) || self.series(&format!("{name}_count")).any(is_nonzero)
    }
}
