//! Which samples are copied from a server, and the requests that keep the copy current.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use tachometer::backend::BackendError;
use tachometer::query::{Answer, Labels, Matcher, Series};
use tachometer_query::syntax::Node;
use tachometer_query::{SampleRange, Times};
use tachometer_support::late;

use super::series::{Raw, restore};
use super::{Client, in_parallel};
use crate::mapping;

const MINUTE_MS: i64 = 60_000;
/// How far back all metrics are copied. That covers most queries at one scrape per minute.
const DEPTH_MS: i64 = 17 * MINUTE_MS;
/// How far back a metric is copied once a query needs that.
const MAX_DEPTH_MS: i64 = 120 * MINUTE_MS;
/// How much is fetched again, because samples reach a server late.
const OVERLAP_MS: i64 = MINUTE_MS;
/// How old the sample can be that a server returns as current.
const LOOKBACK_MS: i64 = late::LOOKBACK.as_millis() as i64;
/// The most that one request fetches, in series times minutes. A response takes many times the memory of
/// its samples, and must arrive within the timeout.
const SLICE_SERIES_MINUTES: i64 = 30_000;

/// The metrics that say who has been there. Before [`DEPTH_MS`], they have one sample per step.
const IDENTITIES: [&str; 3] =
    ["raft_node_info", "raft:node_known:timestamp_seconds", "etcd_server_id"];
const IDENTITY_DEPTH_MS: i64 = (late::MEMORY_HOURS + late::RESTART_HOURS) as i64 * 60 * MINUTE_MS;
const IDENTITY_STEP_MS: i64 = 5 * MINUTE_MS;

/// Of a BFT chain, these are the metrics that page. The others can have a series for each validator.
const NODE_PREFIXES: [&str; 6] =
    ["raft_", "raft:", "fleet_target_", "hotstuff_blocks_", "hotstuff_own_", "hotstuff_stalled_"];
const TARGET_PREFIXES: [&str; 2] = ["process_", "scrape_"];
const CALLS: &str = "grpc_server_handled_total";
const WRITE_METHODS: &str = "Put|Txn|LeaseGrant";

/// The series that one request fetches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    /// The metrics that only nodes have.
    Nodes,
    /// The metrics that any target has, for the targets of the nodes.
    Targets,
    /// The gRPC calls that write, for the same targets.
    Calls,
}

impl Part {
    fn of_metric(name: &str) -> Option<Part> {
        let has_any = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        if name == "up" || has_any(&TARGET_PREFIXES) {
            Some(Part::Targets)
        } else if has_any(&NODE_PREFIXES) || mapping::METRICS.contains(name) {
            Some(Part::Nodes)
        } else {
            (name == CALLS).then_some(Part::Calls)
        }
    }

    /// Returns the part that can serve a selector which reads `depth_ms` back.
    pub(super) fn of(matchers: &[Matcher], depth_ms: i64) -> Option<Part> {
        let name = matchers.iter().find_map(Matcher::metric)?;
        let part = Part::of_metric(name)?;
        let is_covered = match part {
            Part::Nodes => true,
            Part::Targets => !matchers.iter().any(|it| matches!(it.name(), "job" | "instance")),
            Part::Calls => {
                matchers.iter().any(|it| (it.op().as_str(), it.value()) == ("=~", WRITE_METHODS))
            }
        };
        let limit_ms = if IDENTITIES.contains(&name) { IDENTITY_DEPTH_MS } else { MAX_DEPTH_MS };
        (is_covered && depth_ms <= limit_ms).then_some(part)
    }
}

pub(super) fn node_selector() -> String {
    let mapped = Vec::from_iter(mapping::METRICS.iter().map(String::as_str)).join("|");
    format!("{{__name__=~\"({}).+|{mapped}\"}}", NODE_PREFIXES.join("|"))
}

/// Returns a query for `up` and the start time of the nodes' targets.
pub(super) fn targets_query() -> String {
    format!(
        "{{__name__=~\"up|process_start_time_seconds\"}} and on (job, instance) {{__name__=~\"{}\"}}",
        IDENTITIES.join("|")
    )
}

#[derive(Default)]
struct Metric {
    /// How much further than [`DEPTH_MS`] it reaches back.
    extra_ms: i64,
    series: BTreeMap<Labels, Raw>,
}

#[derive(Default)]
pub(super) struct SampleCopy {
    metrics: BTreeMap<String, Metric>,
    /// A matcher for the targets of the nodes.
    targets: String,
    pub(super) end_ms: i64,
    /// The number of series that the nodes had before the first request.
    expected_len: usize,
    /// The series of the metrics that have been read since the last change.
    restored: HashMap<String, Vec<Arc<dyn Series>>>,
    /// Whether a result of the last refresh or an earlier one was partial.
    pub(super) has_holes: bool,
}

impl SampleCopy {
    pub(super) fn fetch(
        client: &Client,
        now_ms: i64,
        expected_len: usize,
    ) -> Result<SampleCopy, BackendError> {
        let mut copy = SampleCopy { expected_len, ..SampleCopy::default() };
        let (names, step_ms) = (IDENTITIES.join("|"), IDENTITY_STEP_MS);
        // Servers may align the steps, which must not move a sample out of the minutes before them.
        let end_ms = (now_ms - DEPTH_MS).div_euclid(step_ms) * step_ms + step_ms;
        let times = Times::Range { start_ms: end_ms - IDENTITY_DEPTH_MS, end_ms, step_ms };
        let query = format!("last_over_time({{__name__=~\"{names}\"}}[{step_ms}ms])");
        for mut range in ranges(client.query(&query, times)?) {
            range.floats.iter_mut().for_each(|(time_ms, _)| *time_ms -= step_ms);
            copy.series_mut(&range.labels).insert(range);
        }
        for name in IDENTITIES {
            copy.metrics.entry(name.to_owned()).or_default().extra_ms = IDENTITY_DEPTH_MS;
        }
        copy.advance(client, now_ms)?;
        Ok(copy)
    }

    pub(super) fn len(&self) -> usize {
        self.metrics.values().map(|metric| metric.series.len()).sum()
    }

    fn series_mut(&mut self, labels: &Labels) -> &mut Raw {
        let metric = self.metrics.entry(labels.metric().unwrap_or_default().to_owned());
        metric.or_default().series.entry(labels.clone()).or_default()
    }

    fn of_nodes(&self) -> impl Iterator<Item = (&Labels, &Raw)> {
        let metrics = self.metrics.iter().filter(|it| Part::of_metric(it.0) == Some(Part::Nodes));
        metrics.flat_map(|(_, metric)| &metric.series)
    }

    pub(super) fn series_of(&self, name: &str) -> impl Iterator<Item = (&Labels, &Raw)> {
        self.metrics.get(name).into_iter().flat_map(|metric| &metric.series)
    }

    /// Returns how far before `now_ms` the server may have samples that the copy lacks.
    fn missing_ms(&self, now_ms: i64) -> i64 {
        let newest_ms = self.of_nodes().filter_map(|(_, raw)| raw.last_ms()).max().unwrap_or(0);
        let mut from_ms = newest_ms - OVERLAP_MS;
        // The samples of one cluster can be much later than those of another.
        for raw in self.metrics.values().flat_map(|metric| metric.series.values()) {
            if raw.current.is_some() {
                from_ms = from_ms.min(raw.last_ms().unwrap_or(self.end_ms - LOOKBACK_MS));
            }
        }
        (now_ms - from_ms).clamp(OVERLAP_MS, DEPTH_MS)
    }

    /// Returns the matchers of `part` besides the name.
    fn restriction(&self, part: Part) -> String {
        match part {
            Part::Nodes => String::new(),
            Part::Targets => self.targets.clone(),
            Part::Calls => format!("grpc_method=~\"{WRITE_METHODS}\", {}", self.targets),
        }
    }

    /// Adds the samples up to `now_ms`, and drops those that are too old. An error leaves the copy unusable.
    pub(super) fn advance(&mut self, client: &Client, now_ms: i64) -> Result<(), BackendError> {
        let mut depth_ms = self.missing_ms(now_ms);
        self.end_ms = now_ms;
        self.restored.clear();
        for (name, Metric { extra_ms, series }) in &mut self.metrics {
            series.retain(|_, raw| {
                raw.current = None;
                if IDENTITIES.contains(&&**name) {
                    raw.thin_out(now_ms - DEPTH_MS, IDENTITY_STEP_MS);
                }
                raw.keep(now_ms - DEPTH_MS - *extra_ms..=now_ms)
            });
        }
        self.add_recent(client, &[node_selector()], depth_ms)?;

        let instances = self.of_nodes().map(|it| it.0.get("instance").unwrap_or_default());
        let instances = BTreeSet::from_iter(instances).into_iter().map(mapping::escape);
        let targets = format!("instance=~{}", Node::Text(Vec::from_iter(instances).join("|")));
        if targets != self.targets {
            self.metrics.retain(|name, _| Part::of_metric(name) == Some(Part::Nodes));
            (self.targets, depth_ms) = (targets, DEPTH_MS);
        }
        let prefixes = TARGET_PREFIXES.join("|");
        let mut selectors = vec![format!("{{__name__=~\"up|({prefixes}).+\", {}}}", self.targets)];
        if self.metrics.get(mapping::marker()).is_some_and(|metric| !metric.series.is_empty()) {
            selectors.push(format!("{CALLS}{{{}}}", self.restriction(Part::Calls)));
        }
        self.add_recent(client, &selectors, depth_ms)?;
        self.has_holes |= client.warning.lock().is_some();
        Ok(())
    }

    /// Fetches the last samples of `selectors`, and their current values, which show what has ended.
    fn add_recent(
        &mut self,
        client: &Client,
        selectors: &[String],
        mut depth_ms: i64,
    ) -> Result<(), BackendError> {
        let len = self.len().max(self.expected_len).max(1);
        let slice_ms = (SLICE_SERIES_MINUTES * MINUTE_MS / len as i64).max(OVERLAP_MS);
        while depth_ms > slice_ms {
            depth_ms -= slice_ms;
            let times = Times::Instant(self.end_ms - depth_ms);
            for selector in selectors {
                for range in ranges(client.query(&format!("{selector}[{slice_ms}ms]"), times)?) {
                    self.series_mut(&range.labels).insert(range);
                }
            }
        }
        let queries = selectors.iter().flat_map(|it| [format!("{it}[{depth_ms}ms]"), it.clone()]);
        let times = Times::Instant(self.end_ms);
        for answer in in_parallel(&Vec::from_iter(queries), |query| client.query(query, times)) {
            match answer? {
                Answer::Vector(samples) => {
                    for sample in samples {
                        let value = sample.value.as_float().unwrap_or_default();
                        self.series_mut(&sample.labels).current = Some(value);
                    }
                }
                answer => ranges(answer).for_each(|it| self.series_mut(&it.labels).insert(it)),
            }
        }
        Ok(())
    }

    /// Returns the series that match, or `None` if they are not of the kind that is copied.
    pub(super) fn select(
        &mut self,
        client: &Client,
        matchers: &[Matcher],
        from_ms: i64,
    ) -> Result<Option<Vec<Arc<dyn Series>>>, BackendError> {
        let depth_ms = self.end_ms.saturating_sub(from_ms);
        let name = matchers.iter().find_map(Matcher::metric);
        let Some((name, part)) = name.zip(Part::of(matchers, depth_ms)) else { return Ok(None) };
        if depth_ms > DEPTH_MS + self.metrics.entry(name.to_owned()).or_default().extra_ms {
            // The margin spares the next query, which may reach a little further, another request.
            let query = format!("{name}{{{}}}[{}ms]", self.restriction(part), depth_ms + DEPTH_MS);
            let answer = client.query(&query, Times::Instant(self.end_ms))?;
            ranges(answer).for_each(|range| self.series_mut(&range.labels).insert(range));
            self.metrics.entry(name.to_owned()).or_default().extra_ms = depth_ms;
            self.restored.remove(name);
        }
        let all = self.restored.entry(name.to_owned()).or_insert_with(|| {
            let metrics = &self.metrics;
            let [scrapes, starts] = ["up", "process_start_time_seconds"]
                .map(|name| metrics.get(name).into_iter().flat_map(|metric| &metric.series));
            restore(&metrics[name].series, scrapes, starts)
        });
        let matches = |one: &&Arc<dyn Series>| matchers.iter().all(|it| it.matches(one.labels()));
        Ok(Some(all.iter().filter(matches).cloned().collect()))
    }
}

fn ranges(answer: Answer) -> impl Iterator<Item = SampleRange> {
    match answer {
        Answer::Matrix(ranges) => ranges.into_iter(),
        _ => Vec::new().into_iter(),
    }
}
