//! `$window` in queries: a time over which there are samples for a rate, at each moment that is asked for.

use super::parameters::{range_of, time};
use super::{Api, Call, Endpoint, Failure, Form, times};
use crate::window::{self, SCRAPE_LOOKBACK_MS, Shown};
use std::cell::RefCell;
use std::collections::HashMap;
use std::time::Duration;
use tachometer_engine::Value;
use tachometer_engine::declare::WINDOW;
use tachometer_engine::external::SCRAPE_TIME;
use tachometer_engine::runtime::EngineHandle;
use tachometer_query::duration;
use tachometer_query::{METRIC_NAME, MatchOp, Matcher, Query};

/// Series that are looked at for one that tells how far samples are apart.
const TOLD: usize = 4;

impl Api {
    /// The form with times in the places of `$window`, if it has some: over which there are samples for a rate.
    pub(super) fn with_windows(&self, call: &Call, form: &Form) -> Result<Option<Form>, Failure> {
        if !form.mentions(WINDOW) {
            return Ok(None);
        }
        let length = |name| {
            let length = form.first(name).map(times::duration).transpose();
            let length = length.map_err(|why| Failure::parameter(name, why))?;
            Ok::<i64, Failure>(length.unwrap_or(0).max(0) / 1_000_000)
        };
        let ((start, end), step_ms) = match call.endpoint {
            Endpoint::QueryRange | Endpoint::Heatmap => range_of(form)?,
            // A tick is the end of what a page shows.
            _ => {
                let now = time(form, "time")?.unwrap_or_else(|| self.now());
                ((now.saturating_sub(length("range")?), now), length("step")?)
            }
        };
        let step = Duration::from_millis(step_ms.unsigned_abs());
        let own = RefCell::new(HashMap::new());
        let own = |from| *own.borrow_mut().entry(from).or_insert_with(|| self.spacing((from, end)));
        let has_foreign_series = self.has_foreign_series((start, end));
        Ok(Some(form.map(|name, value| {
            if !value.contains(WINDOW) {
                return value.to_owned();
            }
            // Any duration will do to find the selectors. Errors are reported when the query is evaluated.
            let query = has_foreign_series.then(|| Query::parse(&value.replace(WINDOW, "1m")).ok());
            let query = query.flatten();
            let apart = |from| {
                let read = |query| window::widest(&*self.source, query, (from, end));
                own(from).max(query.as_ref().and_then(read).unwrap_or_default())
            };
            let is_column = name == "heatmap" || call.endpoint == Endpoint::Heatmap;
            let shown = if is_column { Shown::Column } else { Shown::Line };
            let text = duration::format(window::fitting(apart, start, step, shown));
            // As long as what it stands for, so that errors have their place.
            value.replace(WINDOW, &format!("{:1$}", text.unwrap_or_default(), WINDOW.len()))
        })))
    }

    /// Whether the source has series that are not sampled with the engine's snapshots: scraped ones, or those of a stored history.
    fn has_foreign_series(&self, (from_ms, to_ms): (i64, i64)) -> bool {
        let has_scrapes = || {
            let name = Matcher::new(METRIC_NAME, MatchOp::Equal, SCRAPE_TIME).ok()?;
            let from_ms = from_ms.min(to_ms.saturating_sub(SCRAPE_LOOKBACK_MS));
            Some(!self.source.select(&[name], from_ms, to_ms).ok()?.is_empty())
        };
        self.remote.is_none()
            && !self.source.evaluates()
            && (self.shown.engine.latest().series().next().is_none() || has_scrapes() == Some(true))
    }

    /// How far apart samples are that are read from a time on, by what there is of some of the engine's series.
    fn spacing(&self, between: (i64, i64)) -> Duration {
        let engine = &self.shown.engine;
        let found = if let Some(remote) = &self.remote {
            remote.spacing(engine, self.now())
        } else {
            let latest = engine.latest();
            // Those that are registered first are there longest.
            let told = latest.series().filter(|one| !matches!(one.value, Value::Histogram(_)));
            told.take(TOLD).find_map(|one| {
                let labels = one.labels.iter().map(|(name, value)| (&**name, &**value));
                let all = labels.chain([(METRIC_NAME, &*one.definition.name)]);
                let equal = |(name, value)| Matcher::new(name, MatchOp::Equal, value);
                let matchers = all.map(equal).collect::<Result<Vec<_>, _>>().ok()?;
                window::apart(&*self.source, &matchers, between)
            })
        };
        found.unwrap_or_else(|| engine.there().map(EngineHandle::interval).unwrap_or_default())
    }
}
