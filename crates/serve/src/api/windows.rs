//! `$window` in queries: a time over which there are samples for a rate, at each moment that is asked for.

use super::parameters::{range_of, time};
use super::{Api, Call, Endpoint, Failure, Form, times};
use crate::window::{self, Shown};
use std::time::Duration;
use tachometer_engine::Value;
use tachometer_engine::declare::WINDOW;
use tachometer_engine::runtime::EngineHandle;
use tachometer_query::duration;
use tachometer_query::{METRIC_NAME, MatchOp, Matcher};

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
        let window = |shown| window::fitting(|from| self.spacing((from, end)), start, step, shown);
        // As long as what it stands for, so that errors have their place.
        let [line, column] = [Shown::Line, Shown::Column].map(|shown| {
            let text = duration::format(window(shown)).unwrap_or_default();
            format!("{text:width$}", width = WINDOW.len())
        });
        let is_column = |name: &str| name == "heatmap" || call.endpoint == Endpoint::Heatmap;
        Ok(Some(form.map(|name, value| {
            value.replace(WINDOW, if is_column(name) { &column } else { &line })
        })))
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
