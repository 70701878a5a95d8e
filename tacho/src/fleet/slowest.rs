//! Copies the slowest operations of the targets into the fleet's history, where they outlive the
//! targets.
//!
//! A scrape response has no operations. After each scrape of a tachometer process, a thread asks its
//! `/api/v1/slowest` for those that ended since the last request, so a slow answer never fails a
//! scrape.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use anyhow::{Context, bail};
use serde::Deserialize;
use tachometer::config::SourceConfig;
use tachometer::source::{PollLimits, SampleValue, Samples, Source, SourceError};
use tachometer::{Backend, Registry, SlowOperation};
use tachometer_engine::columns::{SlowOperationParts, StagedMetric};
use tachometer_engine::external::add_slow_operations;
use tachometer_engine::limits::{MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_NAME_BYTES, MAX_STAGES};

use crate::slowest::Operation;
use crate::terminal;
use crate::time::now_ms;

/// The most operations that are requested at once. The target sends the slowest ones.
const MAX_OPERATIONS: usize = 256;
/// The largest response that is read.
const MAX_RESPONSE_BYTES: usize = 4 << 20;
/// The most operations that are remembered in order to recognize them in the next response.
const MAX_REMEMBERED: usize = 16 * MAX_OPERATIONS;
/// How far each request overlaps the previous one, because an operation can be stored after one
/// that ended later.
const OVERLAP: Duration = Duration::from_secs(2);

/// A source that also fetches its target's slowest operations.
pub(super) struct WithOperations {
    source: Box<dyn Source>,
    /// `None` once the thread has it, or if the target's query API has no known address.
    fetcher: Option<Fetcher>,
    /// Wakes the thread, which ends when this is dropped.
    wake: Option<SyncSender<()>>,
}

impl WithOperations {
    pub(super) fn new(
        source: Box<dyn Source>,
        config: &SourceConfig,
        registry: &Registry,
    ) -> Result<Self, tachometer::Error> {
        let api = config.query_api(source.name())?;
        let api = api.map(|api| api.max_bytes(MAX_RESPONSE_BYTES).build()).transpose()?;
        let fetcher = api.map(|api| Fetcher {
            name: source.name().to_owned(),
            api,
            registry: registry.clone(),
            received: Received { labels: config.labels.clone(), ..Received::default() },
            has_failed: false,
        });
        Ok(Self { source, fetcher, wake: None })
    }
}

impl Source for WithOperations {
    fn name(&self) -> &str {
        self.source.name()
    }

    fn poll(&mut self, limits: &PollLimits) -> Result<Samples, SourceError> {
        let samples = self.source.poll(limits)?;
        if let Some(fetcher) = self.fetcher.take_if(|_| is_from_tachometer(&samples)) {
            self.wake = fetcher.spawn();
        }
        if let Some(wake) = &self.wake {
            // If the channel is full, a request is already due.
            let _ = wake.try_send(());
        }
        Ok(samples)
    }

    fn is_distinct(&self) -> bool {
        self.source.is_distinct()
    }
}

fn is_from_tachometer(samples: &Samples) -> bool {
    samples.families.iter().any(|family| {
        family.name.starts_with("tachometer_")
            || family.series.first().is_some_and(|one| matches!(one.value, SampleValue::Hdr(_)))
    })
}

/// Fetches the operations of one target.
struct Fetcher {
    name: String,
    api: Backend,
    registry: Registry,
    received: Received,
    /// Whether the last request failed, and was reported.
    has_failed: bool,
}

#[derive(Deserialize)]
struct Response {
    data: Vec<Operation>,
}

impl Fetcher {
    /// Starts a thread that makes one request for each message.
    fn spawn(mut self) -> Option<SyncSender<()>> {
        let (wake, wakes) = sync_channel(1);
        let name = self.name.clone();
        let run = move || {
            for () in wakes {
                let result = self.fetch();
                if let (Err(error), false) = (&result, self.has_failed) {
                    report(&self.name, error);
                }
                self.has_failed = result.is_err();
            }
        };
        let thread = std::thread::Builder::new().name("tacho-slowest".to_owned()).spawn(run);
        thread.map_err(|error| report(&name, &error.into())).ok().map(|_| wake)
    }

    fn fetch(&mut self) -> anyhow::Result<()> {
        let limit = MAX_OPERATIONS.to_string();
        let start = self.received.since.map(|since| format!("{:.3}", since.as_secs_f64()));
        let mut form = vec![("limit", &*limit), ("notes", "false")];
        form.extend(start.as_deref().map(|start| ("start", start)));
        let body = match self.api.get("/api/v1/slowest", &form)? {
            (200, body) => body,
            // The target keeps no history, or does not serve it to this client.
            (401 | 403..=405, _) => return Ok(()),
            (status, _) => bail!("status {status}"),
        };
        let response: Response =
            serde_json::from_str(&body).context("the response is malformed")?;
        let now = Duration::from_millis(now_ms().unsigned_abs());
        add_slow_operations(&self.registry, self.received.keep_new(response.data, now)?);
        Ok(())
    }
}

fn report(target: &str, error: &anyhow::Error) {
    terminal::log_line(format_args!("target {target}: cannot list slow operations: {error:#}"));
}

/// What has been received from one target.
#[derive(Default)]
struct Received {
    /// The labels that the fleet adds to the target's series.
    labels: BTreeMap<String, String>,
    /// The start of the next request's time range.
    since: Option<Duration>,
    /// The end of each operation that the next response may repeat, by its ID and duration.
    ends: HashMap<(u64, Duration), Duration>,
}

impl Received {
    /// Converts the operations of a response, and returns those that no earlier one had.
    fn keep_new(
        &mut self,
        all: Vec<Operation>,
        now: Duration,
    ) -> anyhow::Result<Vec<SlowOperation>> {
        let all = all.into_iter().take(MAX_OPERATIONS).map(|one| convert(one, &self.labels));
        let all: Vec<_> = all.collect::<Option<_>>().context("an operation exceeds a limit")?;
        let entry =
            |one: &SlowOperation| ((one.id(), one.duration()), one.start() + one.duration());
        let new =
            all.iter().filter(|one| !self.ends.contains_key(&entry(one).0)).cloned().collect();

        // Use the target's clock, unless it is ahead: it may be set back later.
        let latest_end = all.iter().map(|one| entry(one).1.min(now)).max();
        self.since = self.since.max(latest_end.map(|end| end.saturating_sub(OVERLAP)));
        if self.ends.len() > MAX_REMEMBERED {
            self.ends.clear();
        }
        self.ends.extend(all.iter().map(entry));
        let oldest = self.since.unwrap_or_default().saturating_sub(OVERLAP);
        self.ends.retain(|_, end| *end >= oldest);
        Ok(new)
    }
}

/// Returns `operation` with the `added` labels, or `None` if the history could not store it.
fn convert(operation: Operation, added: &BTreeMap<String, String>) -> Option<SlowOperation> {
    let Operation { metric, mut labels, id, start, stages, .. } = operation;
    for (name, value) in added {
        // As for series, a label of the target that has the same name gets a prefix.
        let (mut name, mut value) = (name.clone(), value.clone());
        while let Some(original) = labels.insert(name.clone(), value) {
            (name, value) = (format!("exported_{name}"), original);
        }
    }
    let mut values = labels.values().chain(stages.iter().map(|stage| &stage.name));
    let fits = labels.len() <= MAX_LABELS
        && stages.len() <= MAX_STAGES
        && labels.keys().chain([&metric]).all(|name| name.len() <= MAX_NAME_BYTES)
        && values.all(|value| value.len() <= MAX_LABEL_VALUE_BYTES);
    if !fits {
        return None;
    }
    let to_nanos = |seconds: f64| (seconds * 1e9).round() as u64;
    let nanos = std::array::from_fn(|n| stages.get(n).map_or(0, |stage| to_nanos(stage.duration)));
    let stages = stages.into_iter().map(|stage| stage.name).collect();
    let parts = SlowOperationParts {
        metric: Arc::new(StagedMetric { name: metric, stages }),
        labels: labels.into_iter().collect(),
        id: id.parse().ok()?,
        start: Duration::from_nanos(to_nanos(start)),
        nanos,
    };
    Some(parts.assemble())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn operation(id: u64, start: f64, stages: usize) -> Operation {
        let stages = vec![json!({ "name": "disk", "duration": 0.5 }); stages];
        let operation = json!({
            "metric": "write_seconds", "labels": { "instance": "own" }, "id": id.to_string(),
            "start": start, "duration": 0.5, "stages": stages,
        });
        serde_json::from_value(operation).unwrap()
    }

    #[test]
    fn operations_get_the_labels_of_the_target_and_are_kept_once() {
        let labels = BTreeMap::from([("instance".to_owned(), "n1".to_owned())]);
        let mut received = Received { labels, ..Received::default() };
        let now = Duration::from_secs(200);
        let first = received.keep_new(vec![operation(1, 99.5, 1)], now).unwrap();
        let labels = Vec::from_iter(first[0].labels());
        assert_eq!(labels, [("exported_instance", "own"), ("instance", "n1")]);
        assert_eq!(received.since, Some(Duration::from_secs(98)));

        // The second operation is from a clock that is far ahead.
        let second = received.keep_new(vec![operation(1, 99.5, 1), operation(2, 1e9, 1)], now);
        assert_eq!(Vec::from_iter(second.unwrap().iter().map(SlowOperation::id)), [2]);
        assert_eq!(received.since, Some(Duration::from_secs(198)));
        assert!(received.keep_new(vec![operation(3, 199.0, MAX_STAGES + 1)], now).is_err());
    }
}
