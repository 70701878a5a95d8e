//! `/api/v1/slowest`: the slowest operations that overlap a time range, with their stages.
//!
//! ```json
//! [{"metric":"raft_write_duration_seconds","labels":{"group":"7"},"id":"123","start":1700000000.25,
//!   "duration":0.31,"stages":[{"name":"waiting","duration":0.01},{"name":"log_write","duration":0.3}]}]
//! ```
//!
//! A Raft write that mostly waited for replication also has a `note` from the diagnosis, which is
//! part of the feature `rules`.

use super::parameters::{limit, matches_any, selectors, time};
use super::serialize::to_json;
use super::{Api, ApiError, Form, JsonResult};
use crate::json::{Value, list, map, object, omit_if_none};
use std::cmp::Reverse;
#[cfg(feature = "rules")]
use tachometer_diagnosis::explain_write;
use tachometer_engine::SlowOperation;
use tachometer_query::{Labels, METRIC_NAME, Request};

/// The length of the time range if there is no `start` parameter.
const DEFAULT_RANGE_MS: i64 = 5 * 60 * 1_000;
/// The maximum number of operations to list if there is no `limit` parameter.
const DEFAULT_LIMIT: usize = 20;

impl Api {
    pub(super) fn slowest(&self, request: &Request, form: &Form) -> JsonResult {
        let (start, end) = (time(form, "start")?, time(form, "end")?);
        // By default, the range ends just after the current time, but never before `start`.
        let end = end.unwrap_or_else(|| self.now_ms().saturating_add(1).max(start.unwrap_or(0)));
        let start = start.unwrap_or(end.saturating_sub(DEFAULT_RANGE_MS));
        if end < start {
            return Err(ApiError::parameter("end", "end timestamp must not be before start time"));
        }

        let limit = if form.first("limit").is_some() { limit(form)? } else { DEFAULT_LIMIT };
        let has_notes = match form.first("notes") {
            None | Some("true") => true,
            Some("false") => false,
            Some(_) => return Err(ApiError::parameter("notes", "expected true or false")),
        };
        let metric = form.first("metric");
        let selectors = selectors(form)?;
        let is_selected = |operation: &SlowOperation| {
            let labels = Labels::new(operation.labels().chain([(METRIC_NAME, operation.metric())]));
            selectors.is_empty() || matches_any(&selectors, &labels)
        };
        let mut operations = self.source.slowest_operations(start, end)?;
        operations.retain(|operation| metric.is_none_or(|metric| metric == operation.metric()));
        operations.sort_by_key(|operation| Reverse(operation.duration()));
        let mut items = Vec::new();
        for operation in &operations {
            request.check()?;
            if items.len() == limit {
                break;
            }
            if is_selected(operation) {
                let note = if has_notes { explain_write(&*self.source, operation)? } else { None };
                items.push(operation_json(operation, note));
            }
        }
        to_json(list(items))
    }
}

#[cfg(not(feature = "rules"))]
fn explain_write(
    _: &dyn tachometer_query::Source,
    _: &SlowOperation,
) -> Result<Option<String>, ApiError> {
    Ok(None)
}

fn operation_json(operation: &SlowOperation, note: Option<String>) -> impl Value {
    let stages = operation.stages().map(|(name, time)| object! { "name": name, "duration": time });
    object! {
        "metric": operation.metric(),
        "labels": map(operation.labels()),
        // The ID is a string, because JavaScript's numbers cannot hold 64-bit integers.
        "id": operation.id().to_string(),
        "start": operation.start(),
        "duration": operation.duration(),
        "stages": list(stages),
        "note": omit_if_none(note),
    }
}
