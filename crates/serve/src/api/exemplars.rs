//! `/api/v1/query_exemplars`: the exemplars of the histograms that an expression selects. They come
//! from the latest snapshot, because the history does not store exemplars.

use super::parameters::{matches_any, query, time};
use super::write::{number, to_json};
use super::{Api, ApiError, Data, Form, times};
use crate::json::raw;
use serde_json::{Value, json};
use tachometer_engine::Exemplar;
use tachometer_engine::columns::{SnapshotExt as _, is_histogram};
use tachometer_export::escape::hex;
use tachometer_query::syntax::Inspect;
use tachometer_query::{Labels, METRIC_NAME, Matcher};

impl Api {
    pub(super) fn exemplars(&self, form: &Form) -> Data {
        let start = time(form, "start")?.unwrap_or(times::EARLIEST_MS);
        let end = time(form, "end")?.unwrap_or(times::LATEST_MS);
        if end < start {
            return Err(ApiError::bad_data("end timestamp must not be before start timestamp"));
        }
        let mut selectors: Vec<Vec<Matcher>> = Vec::new();
        query(form)?.any_selector(|matchers, _| {
            selectors.push(matchers.to_vec());
            false
        });
        let latest = self.dashboard.engine.latest();
        let columns = latest.columns();
        let series =
            columns.layout.series().filter(|(definition, _)| is_histogram(definition.kind));
        let found = series.filter_map(|(definition, series)| {
            let exemplars = columns.exemplars[series.value].as_deref()?;
            // Queries for a classic histogram select its `_bucket` series.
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
            let listed: Vec<Value> = exemplars
                .iter()
                .filter(in_range)
                .map(|exemplar| exemplar_json(exemplar, divisor))
                .collect();
            let labels: serde_json::Map<_, _> =
                labels.iter().map(|(name, value)| (name.to_owned(), Value::from(value))).collect();
            (!listed.is_empty()).then(|| json!({ "seriesLabels": labels, "exemplars": listed }))
        });
        Ok(to_json(raw(Value::Array(found.collect()).to_string()))?)
    }
}

/// Serializes an exemplar. `divisor` converts its value from the recorded unit to the exported one.
fn exemplar_json(exemplar: &Exemplar, divisor: f64) -> Value {
    let to_hex = |bytes: &[u8]| {
        let mut text = vec![0; 2 * bytes.len()];
        hex(&mut text, bytes);
        String::from_utf8(text).unwrap_or_default()
    };
    let mut value = String::new();
    number(&mut value, exemplar.value as f64 / divisor);
    json!({
        "labels": { "trace_id": to_hex(&exemplar.trace_id), "span_id": to_hex(&exemplar.span_id) },
        "value": value,
        "timestamp": exemplar.unix_time.as_millis() as f64 / 1_000.0,
    })
}
