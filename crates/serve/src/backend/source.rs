//! Implements [`Source`] for a backend. The backend evaluates whole queries where it can. Other
//! queries are evaluated locally, over samples fetched with range selectors.

use super::{Backend, BackendError, client, parse};
use crate::api::serialize::escape_label;
use crate::limits::MAX_BACKEND_WINDOW_MS;
use std::collections::HashSet;
use std::sync::Arc;
use tachometer_query::{
    Answer, Content, Distribution, Labels, Matcher, Metadata, Query, QueryError, STALE,
    SampleRange, Series, Settings, Source, Times, is_label_name,
};

impl Source for Backend {
    /// Fetches all samples of the matching series from `from_ms` to `to_ms`, going back at most
    /// [`MAX_BACKEND_WINDOW_MS`] from `to_ms`. The response has no staleness markers, so it does
    /// not show which series have ended. A second request finds those still present at `to_ms`.
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        // Add a millisecond, because Prometheus 3 and VictoriaMetrics exclude the start of a range.
        let window_ms = to_ms.saturating_sub(from_ms).clamp(0, MAX_BACKEND_WINDOW_MS) + 1;
        let selector = selector(matchers)?;
        let range_selector = format!("{selector}[{window_ms}ms]");
        let Answer::Matrix(ranges) = self.query_instant_complete(&range_selector, to_ms)? else {
            return Err(self.unexpected_result_type("a range vector"));
        };
        if ranges.is_empty() {
            return Ok(Vec::new());
        }

        let Answer::Vector(present) = self.query_instant_complete(&selector, to_ms)? else {
            return Err(self.unexpected_result_type("an instant vector"));
        };
        let present: HashSet<Labels> = present.into_iter().map(|sample| sample.labels).collect();
        let to_series = |range: SampleRange| {
            let is_present = present.contains(&range.labels);
            Arc::new(FetchedSeries::new(range, is_present, to_ms)) as Arc<dyn Series>
        };
        Ok(ranges.into_iter().map(to_series).collect())
    }

    fn label_names(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        self.fetch_names("/api/v1/labels", matchers, from_ms, to_ms)
    }

    fn label_values(
        &self,
        name: &str,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        check_label_name(name)?;
        let path = format!("/api/v1/label/{name}/values");
        self.fetch_names(&path, matchers, from_ms, to_ms)
    }

    /// Returns the backend's metadata, or an empty list if the request fails.
    fn metadata(&self, metric: Option<&str>) -> Vec<Metadata> {
        let form: Vec<_> = metric.map(|metric| ("metric", metric)).into_iter().collect();
        let parse = |body: String| parse::metadata(&body);
        self.fetch("/api/v1/metadata", &form, self.time_limit(), parse).unwrap_or_default()
    }

    /// Evaluates the query on the backend, with the backend's own limits. The backend also uses its
    /// own lookback, unless `settings` has a non-default lookback. Returns `None` if the backend
    /// rejects the query as invalid, for example because it uses a function from a later PromQL
    /// version. The caller then evaluates the query locally.
    fn evaluate(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Option<Result<Answer, QueryError>> {
        let lookback = Some(settings.lookback)
            .filter(|lookback| *lookback != tachometer_query::DEFAULT_LOOKBACK);
        match self.run_query(query.text(), Some(times), settings.time_limit, lookback) {
            Err(BackendError::Answered { kind, reason, .. }) if is_unsupported(&kind, &reason) => {
                None
            }
            result => Some(self.reject_partial(result)),
        }
    }

    fn evaluates(&self) -> bool {
        true
    }
}

impl Backend {
    /// Runs an instant query, and fails if the result is partial.
    fn query_instant_complete(&self, query: &str, time_ms: i64) -> Result<Answer, QueryError> {
        let times = Some(Times::Instant(time_ms));
        self.reject_partial(self.run_query(query, times, self.time_limit(), None))
    }

    /// Fails if the result comes with a warning that it is partial, which means that series may be
    /// missing.
    fn reject_partial(
        &self,
        result: Result<(Answer, Option<String>), BackendError>,
    ) -> Result<Answer, QueryError> {
        match result? {
            (result, None) => Ok(result),
            (_, Some(warning)) => {
                let summary = format!("{} returned a partial result", self.address());
                super::log_server_text(&format!("{summary}: {warning}"));
                Err(QueryError::Unavailable { reason: format!("{summary}; see the log") })
            }
        }
    }

    fn unexpected_result_type(&self, expected: &str) -> QueryError {
        QueryError::Source { reason: format!("{} did not return {expected}", self.address()) }
    }

    /// Fetches a sorted list of label names or label values from `path`.
    fn fetch_names(
        &self,
        path: &str,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        let [start, end] = [from_ms, to_ms].map(client::seconds);
        let selector = selector(matchers)?;
        let mut form = vec![("start", &*start), ("end", &*end)];
        if !matchers.is_empty() {
            form.push(("match[]", &selector));
        }
        let names = self.fetch(path, &form, self.time_limit(), |body| parse::names(&body));
        Ok(names.map_err(|failure| failure.error)?)
    }
}

/// Whether an error says that the server does not understand a query. VictoriaMetrics has one type for
/// all errors.
fn is_unsupported(kind: &str, reason: &str) -> bool {
    let signs = ["unknown func", "unsupported function", "too long query"];
    kind == "bad_data" || signs.iter().any(|sign| reason.contains(sign))
}

fn check_label_name(name: &str) -> Result<(), QueryError> {
    if !is_label_name(name) {
        return Err(QueryError::Invalid { reason: format!("{name:?} is not a valid label name") });
    }
    Ok(())
}

/// Formats matchers as a PromQL selector. PromQL rejects a selector if all of its matchers match
/// the empty string, so `__name__!=""` is added in that case.
pub(super) fn selector(matchers: &[Matcher]) -> Result<String, QueryError> {
    let mut parts = Vec::with_capacity(matchers.len() + 1);
    for matcher in matchers {
        let (name, op) = (matcher.name(), matcher.op().as_str());
        check_label_name(name)?;
        parts.push(format!("{name}{op}\"{}\"", escape_label(matcher.value())));
    }
    if matchers.iter().all(|matcher| matcher.matches_value("")) {
        parts.push("__name__!=\"\"".to_owned());
    }
    Ok(format!("{{{}}}", parts.join(",")))
}

/// A series with the samples that were fetched from the backend.
struct FetchedSeries(SampleRange);

impl FetchedSeries {
    /// Wraps the samples of a window that ends at `to_ms`. A series that is no longer present is
    /// marked stale just after its last sample. Earlier periods of staleness are unknown.
    fn new(mut range: SampleRange, is_present: bool, to_ms: i64) -> FetchedSeries {
        let last_float = range.floats.last().map(|sample| sample.0);
        let last_histogram = range.histograms.last().map(|sample| sample.0);
        if let Some(last_ms) = last_float.max(last_histogram)
            && !is_present
            && last_ms < to_ms
        {
            range.floats.push((last_ms + 1, STALE));
        }
        FetchedSeries(range)
    }
}

/// Returns the samples from `from_ms` to `to_ms` inclusive.
fn samples_between<T>(samples: &[(i64, T)], from_ms: i64, to_ms: i64) -> &[(i64, T)] {
    let from = samples.partition_point(|(time, _)| *time < from_ms);
    let to = samples.partition_point(|(time, _)| *time <= to_ms);
    &samples[from..to.max(from)]
}

impl Series for FetchedSeries {
    fn labels(&self) -> &Labels {
        &self.0.labels
    }

    fn content(&self) -> Content {
        match (self.0.floats.is_empty(), self.0.histograms.is_empty()) {
            (_, true) => Content::Floats,
            (true, false) => Content::Histograms,
            (false, false) => Content::Mixed,
        }
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        out.extend_from_slice(samples_between(&self.0.floats, from_ms, to_ms));
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        out.extend_from_slice(samples_between(&self.0.histograms, from_ms, to_ms));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_query::syntax::Inspect;
    use tachometer_query::{MatchOp, Query};

    #[test]
    fn selectors_round_trip_through_the_parser() {
        for value in ["a", "", "a\\b\"c\nd`e", "ünï☃", "\\d+\\.", "{x=\"y\"}"] {
            for op in [MatchOp::Equal, MatchOp::NotEqual, MatchOp::Regex, MatchOp::NotRegex] {
                let Ok(matcher) = Matcher::new("label", op, value) else { continue };
                let text = selector(&[matcher]).unwrap();
                let query = Query::parse(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
                let parsed = &query.matchers().expect("a selector")[0];
                let actual = (parsed.name(), parsed.op(), parsed.value());
                assert_eq!(actual, ("label", op, value), "{text}");
            }
        }
        assert_eq!(selector(&[]).unwrap(), "{__name__!=\"\"}");
        let invalid = Matcher::new("a b", MatchOp::Equal, "c").unwrap();
        assert!(selector(&[invalid]).is_err());
    }
}
