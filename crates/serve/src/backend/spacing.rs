//! Finds the scrape interval of a backend, because a rate needs a window longer than that interval.

use super::source::selector;
use super::{Backend, BackendError};
use crate::window::{equal_to, typical_spacing};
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
        let sample_query =
            format!("topk(1, {{__name__=~\"{}\"}}) or topk(1, {UP})", names.join("|"));
        let (Answer::Vector(mut found), _) = run_query(&sample_query)? else { return Ok(None) };
        // Prefer one of `names` to `up`.
        found.sort_by_key(|sample| sample.labels.metric() == Some(UP));
        let Some(sample) = found.first() else { return Ok(None) };
        let Some(matchers) = equal_to(sample.labels.iter()) else { return Ok(None) };
        let Ok(series) = selector(&matchers) else { return Ok(None) };
        let (Answer::Matrix(ranges), _) = run_query(&format!("{series}[{WINDOW}]"))? else {
            return Ok(None);
        };
        Ok(ranges.first().and_then(|range| typical_spacing(&range.floats)))
    }
}
