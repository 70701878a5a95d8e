//! `/api/v1/query_exemplars`: the exemplars of the histograms that an expression selects. They come
//! from the latest snapshot, because the history does not store exemplars.

use super::parameters::{matches_any, query, time_range};
use super::serialize::{number, quoted, to_json};
use super::{Api, ApiError, Form, JsonResult};
use crate::json::{Value, list, object};
use tachometer_engine::Exemplar;
use tachometer_engine::columns::{SnapshotExt as _, is_histogram};
use tachometer_query::syntax::Inspect;
use tachometer_query::{Labels, METRIC_NAME, Matcher};

impl Api {
    pub(super) fn exemplars(&self, form: &Form) -> JsonResult {
        let (start, end) = time_range(form)?;
        if end < start {
            return Err(ApiError::bad_data("end timestamp must not be before start timestamp"));
        }

        let query = query(form)?;
        let selectors: Vec<&[Matcher]> =
            query.selectors().into_iter().map(|(matchers, _)| matchers).collect();

        let latest = self.engine.latest();
        let columns = latest.columns();
        let series =
            columns.layout.series().filter(|(definition, _)| is_histogram(definition.kind));
        let entries = series.filter_map(|(definition, series)| {
            let exemplars = columns.exemplars[series.value_index].as_deref()?;
            // Try both names, because a query for a classic histogram selects `NAME_bucket`.
            let name = &definition.name;
            let labels = [name.clone(), format!("{name}_bucket")].into_iter().find_map(|name| {
                let pairs = series.labels.iter().map(|(name, value)| (&**name, &**value));
                let labels = Labels::new(pairs.chain([(METRIC_NAME, &*name)]));
                matches_any(&selectors, &labels).then_some(labels)
            })?;
            let divisor = definition.unit.divisor() as f64;
            let in_range = |exemplar: &&Exemplar| {
                (start..=end).contains(&(exemplar.unix_time.as_millis() as i64))
            };
            let items = exemplars.iter().filter(in_range);
            let items: Vec<_> = items.map(|exemplar| exemplar_json(exemplar, divisor)).collect();
            (!items.is_empty())
                .then_some(object! { "seriesLabels": &labels, "exemplars": list(items) })
        });
        to_json(list(entries))
    }
}

/// Serializes an exemplar. `divisor` converts its value from the recorded unit to the exported one.
fn exemplar_json(exemplar: &Exemplar, divisor: f64) -> impl Value {
    object! {
        "labels": object! {
            "trace_id": format!("{:032x}", u128::from_be_bytes(exemplar.trace_id)),
            "span_id": format!("{:016x}", u64::from_be_bytes(exemplar.span_id)),
        },
        "value": quoted(number, exemplar.value as f64 / divisor),
        "timestamp": exemplar.unix_time.as_millis() as f64 / 1_000.0,
    }
}
