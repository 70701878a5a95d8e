//! Expands `$window` in queries to a duration that has enough samples for a rate at every
//! evaluation time.
//!
//! For scraped series, the duration is based on the longest scrape interval among the targets that
//! the query reads, so that each of them has enough samples.

use super::parameters::{StepRange, duration_ns, parse_range, time};
use super::{Api, ApiError, Endpoint, Form};
use crate::window::{self, Chart, PROBED_SERIES, SCRAPE_LOOKBACK_MS};
use std::collections::HashMap;
use std::time::Duration;
use tachometer_engine::Value;
use tachometer_engine::declare::WINDOW;
use tachometer_engine::external::SCRAPE_TIME;
use tachometer_query::{METRIC_NAME, MatchOp, Matcher, Query, duration};

impl Api {
    /// Returns the form with `$window` expanded, or `None` if it has no such placeholder.
    pub(super) fn expand_windows(
        &self,
        endpoint: Endpoint,
        form: &Form,
    ) -> Result<Option<Form>, ApiError> {
        if !form.any_value_contains(WINDOW) {
            return Ok(None);
        }

        let duration_ms =
            |name| duration_ns(form, name).map(|ns| ns.unwrap_or(0).max(0) / 1_000_000);
        let StepRange { start_ms, end_ms, step_ms } = match endpoint {
            Endpoint::QueryRange | Endpoint::Heatmap => parse_range(form)?,
            // Other calls have a single `time` parameter. A dashboard update also has a `range`,
            // which ends at that time.
            _ => {
                let end_ms = time(form, "time")?.unwrap_or_else(|| self.now_ms());
                let start_ms = end_ms.saturating_sub(duration_ms("range")?);
                StepRange { start_ms, end_ms, step_ms: duration_ms("step")? }
            }
        };

        let step = Duration::from_millis(step_ms.unsigned_abs());
        // `engine_spacing` returns the time between the engine's own samples since `from_ms`. The
        // result is cached, because every query in the form needs it.
        let mut spacing_by_start = HashMap::new();
        let mut engine_spacing = |from_ms| {
            *spacing_by_start.entry(from_ms).or_insert_with(|| self.spacing(from_ms, end_ms))
        };
        let has_external_series = self.has_external_series(start_ms, end_ms);
        Ok(Some(form.map(|name, value| {
            if !value.contains(WINDOW) {
                return value.to_owned();
            }
            // External series have their own spacing, so parse the query to find the series that it
            // selects. Any duration can stand in for `$window` here. Parse errors are ignored,
            // because they are reported when the query is evaluated.
            let mut query = None;
            if has_external_series {
                query = Query::parse(&value.replace(WINDOW, "1m")).ok();
            }
            let spacing_from = |from_ms| {
                let spacing = engine_spacing(from_ms);
                let Some(query) = &query else { return spacing };
                let external_spacing = window::max_spacing(&*self.source, query, from_ms, end_ms);
                spacing.max(external_spacing.unwrap_or_default())
            };
            let is_heatmap = name == "heatmap" || endpoint == Endpoint::Heatmap;
            let chart = if is_heatmap { Chart::Column } else { Chart::Line };
            let text = duration::format(window::fit_window(spacing_from, start_ms, step, chart));
            // Pad to the placeholder's width, so that errors report positions in the original
            // query.
            value.replace(WINDOW, &format!("{:1$}", text.unwrap_or_default(), WINDOW.len()))
        })))
    }

    /// Whether the source has series that are not sampled with the engine's snapshots: scraped
    /// series, or series from a stored history. Returns `false` for a source that evaluates queries
    /// itself, such as a remote backend, because examining its series would mean fetching them.
    fn has_external_series(&self, from_ms: i64, to_ms: i64) -> bool {
        if self.source.evaluates() {
            return false;
        }
        // Extend a short range, which might contain no scrape.
        let from_ms = from_ms.min(to_ms.saturating_sub(SCRAPE_LOOKBACK_MS));
        // If the engine has no series of its own, everything in the source comes from elsewhere.
        // Otherwise, look for the `SCRAPE_TIME` gauge, which accompanies scraped series.
        self.engine.latest().series().next().is_none()
            || Matcher::new(METRIC_NAME, MatchOp::Equal, SCRAPE_TIME)
                .and_then(|name| self.source.select(&[name], from_ms, to_ms))
                .is_ok_and(|series| !series.is_empty())
    }

    /// Returns the time between samples in the given period. The estimate comes from the remote
    /// backend if there is one, and otherwise from a few of the engine's series. Falls back to the
    /// engine's snapshot interval.
    fn spacing(&self, from_ms: i64, to_ms: i64) -> Duration {
        let measured_spacing = if let Some(remote) = &self.remote {
            remote.spacing(&self.engine, self.now_ms())
        } else {
            let latest = self.engine.latest();
            // Examine the series that were registered first, because they have the longest history.
            let scalars =
                latest.series().filter(|series| !matches!(series.value, Value::Histogram(_)));
            scalars.take(PROBED_SERIES).find_map(|series| {
                let labels = series.labels.iter().map(|(name, value)| (&**name, &**value));
                let pairs = labels.chain([(METRIC_NAME, &*series.definition.name)]);
                let matchers = window::equality_matchers(pairs)?;
                window::min_spacing(&*self.source, &matchers, from_ms, to_ms)
            })
        };
        measured_spacing.or(self.interval()).unwrap_or_default()
    }
}
