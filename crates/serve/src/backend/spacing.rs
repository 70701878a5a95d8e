//! Finds the scrape interval of a backend, because a rate needs a window longer than that interval.

use super::source::selector;
use super::{Backend, BackendError};
use crate::window::{equality_matchers, typical_spacing};
use std::time::Duration;
use tachometer_query::{Answer, Times};

/// How far back to look for samples.
const WINDOW: &str = "10m";
/// Every scraped target has this metric.
const UP: &str = "up";

impl Backend {
    /// Returns the time between the samples of one of the metrics in `names`. If the backend has
    /// none of them, uses the `up` series of any target. Returns `None` if there are fewer than two
    /// samples. `timeout` applies to each request.
    pub(crate) fn spacing(
        &self,
        names: &[&str],
        time_ms: i64,
        timeout: Duration,
    ) -> Result<Option<Duration>, BackendError> {
        let run_query =
            |query: &str| self.run_query(query, Some(Times::Instant(time_ms)), timeout, None);
        // First find one series, and then fetch its recent samples.
        let query = sample_query(names);
        let (Answer::Vector(mut samples), _) = run_query(&query)? else { return Ok(None) };
        // Sort `up` last, because it is only a fallback.
        samples.sort_by_key(|sample| sample.labels.metric() == Some(UP));
        let Some(sample) = samples.first() else { return Ok(None) };
        let Some(matchers) = equality_matchers(sample.labels.iter()) else { return Ok(None) };
        let Ok(series) = selector(&matchers) else { return Ok(None) };
        let (Answer::Matrix(ranges), _) = run_query(&format!("{series}[{WINDOW}]"))? else {
            return Ok(None);
        };
        Ok(ranges.first().and_then(|range| typical_spacing(&range.floats)))
    }
}

/// Returns a query for one series of the metrics in `names`, and one series of `up`.
fn sample_query(names: &[&str]) -> String {
    // PromQL rejects the selector `{__name__=~""}`.
    if names.is_empty() {
        return format!("topk(1, {UP})");
    }
    format!("topk(1, {{__name__=~\"{}\"}}) or topk(1, {UP})", names.join("|"))
}

#[cfg(test)]
mod tests {
    use super::sample_query;

    #[test]
    fn a_probe_without_names_queries_only_up() {
        assert_eq!(sample_query(&[]), "topk(1, up)");
        assert_eq!(sample_query(&["a", "b"]), r#"topk(1, {__name__=~"a|b"}) or topk(1, up)"#);
    }
}
