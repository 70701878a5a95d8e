//! `/api/v1/query_exemplars`: the latest exemplars of the histograms that an expression asks for, as the last snapshot has them. A history
//! keeps none.

use super::parameters::{query, time};
use super::write::{number, written};
use super::{Api, Data, Failure, Form, times};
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
            return Err(Failure::bad_data("end timestamp must not be before start timestamp"));
        }
        let mut selectors: Vec<Vec<Matcher>> = Vec::new();
        query(form)?.any_selector(|matchers, _| {
            selectors.push(matchers.to_vec());
            false
        });
        let latest = self.shown.engine.latest();
        let columns = latest.columns();
        let series = columns.layout.series().filter(|(of, _)| is_histogram(of.kind));
        let found = series.filter_map(|(definition, series)| {
            let exemplars = columns.exemplars[series.value].as_deref()?;
            // Who asks for a classic histogram names its buckets.
            let name = &definition.name;
            let labels = [name.clone(), format!("{name}_bucket")].into_iter().find_map(|name| {
                let own = series.labels.iter().map(|(name, value)| (&**name, &**value));
                let labels = Labels::new(own.chain([(METRIC_NAME, &*name)]));
                let asks = |one: &Vec<Matcher>| one.iter().all(|one| one.matches(&labels));
                selectors.iter().any(asks).then_some(labels)
            })?;
            let divisor = definition.unit.divisor() as f64;
            let within =
                |one: &&Exemplar| (start..=end).contains(&(one.unix_time.as_millis() as i64));
            let shown: Vec<Value> =
                exemplars.iter().filter(within).map(|one| shown(one, divisor)).collect();
            let labels: serde_json::Map<_, _> =
                labels.iter().map(|(name, value)| (name.to_owned(), Value::from(value))).collect();
            (!shown.is_empty()).then(|| json!({ "seriesLabels": labels, "exemplars": shown }))
        });
        Ok(written(raw(Value::Array(found.collect()).to_string()))?)
    }
}

fn shown(exemplar: &Exemplar, divisor: f64) -> Value {
    let text = |bytes: &[u8]| {
        let mut text = vec![0; 2 * bytes.len()];
        hex(&mut text, bytes);
        String::from_utf8(text).unwrap_or_default()
    };
    let mut value = String::new();
    number(&mut value, exemplar.value as f64 / divisor);
    json!({
        "labels": { "trace_id": text(&exemplar.trace_id), "span_id": text(&exemplar.span_id) },
        "value": value,
        "timestamp": exemplar.unix_time.as_millis() as f64 / 1_000.0,
    })
}
