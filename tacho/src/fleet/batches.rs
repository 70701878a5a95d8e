//! Reads a metric a few series at a time. One query for thousands of series over days would exceed
//! the limits on samples and memory.

use tachometer::query::{METRIC_NAME, MatchOp, Matcher, QueryError, Source};

/// The most series that one query reads. A month of samples of as many fits the default limits.
const MAX_SERIES: usize = 32;

/// Calls `each` with sources that together have each series of `metric` once. `each` must select
/// all of `metric` and nothing else, because a batch ignores matchers.
///
/// A backend is not divided, since it evaluates queries itself.
pub(super) fn for_each_batch(
    source: &dyn Source,
    metric: &str,
    mut each: impl FnMut(&dyn Source) -> Result<(), QueryError>,
) -> Result<(), QueryError> {
    let matchers = [Matcher::new(METRIC_NAME, MatchOp::Equal, metric)?];
    let mut visit = |batch: &dyn Source, _: &[Matcher]| each(batch);
    if !source.for_each_batch(&matchers, MAX_SERIES, &mut visit)? {
        each(source)?;
    }
    Ok(())
}
