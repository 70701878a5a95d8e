//! What the processes export each second, and the series that a fleet gets by scraping them.

use super::canary;
use super::clients::Logged;
use super::plan::SECONDS;
use crate::run::EPOCH;
use foldhash::fast::FixedState;
use std::collections::HashMap;
use std::sync::Arc;
use tachometer::query::{Distribution, Labels, Matcher, QueryError, STALE, Sample, Series, Source};
use tachometer::{Snapshot, Value};
use test_support::promql::memory::MemorySeries;

/// The default bounds of a classic histogram around the expected latency.
const BOUNDS: [&str; 4] = ["0.1", "0.25", "0.5", "+Inf"];

pub fn time_ms(second: usize) -> i64 {
    EPOCH.as_millis() as i64 + 1_000 * second as i64
}

/// The result of a scrape, with its value of `fleet_target_failure`.
#[derive(Clone, Copy, PartialEq)]
pub enum Scrape {
    Answered = 0,
    Refused = 1,
    Silent = 2,
}

/// The labels of a series, and its value in each second.
type Column = (Vec<(String, String)>, Vec<Option<Sample>>);

/// What one target would answer in each second.
#[derive(Clone)]
pub struct Exports {
    pub scrapes: [Scrape; SECONDS],
    metrics: HashMap<String, Vec<Column>, FixedState>,
}

impl Exports {
    /// Keeps only the metrics with these `names`.
    pub fn of(names: &[String]) -> Exports {
        let metrics = names.iter().map(|name| (name.clone(), Vec::new())).collect();
        Exports { scrapes: [Scrape::Silent; SECONDS], metrics }
    }

    pub fn add(&mut self, second: usize, snapshot: &Snapshot) {
        self.scrapes[second] = Scrape::Answered;
        for series in snapshot.series() {
            let Some(columns) = self.metrics.get_mut(&series.definition.name) else { continue };
            let position = columns.iter().position(|(labels, _)| labels == series.labels);
            let position = position.unwrap_or_else(|| {
                columns.push((series.labels.to_vec(), vec![None; SECONDS]));
                columns.len() - 1
            });
            columns[position].1[second] = Some(match series.value {
                Value::Counter(count) => {
                    Sample::Float(count as f64 / series.definition.unit.divisor() as f64)
                }
                Value::Gauge(value) => Sample::Float(value),
                Value::Histogram(all) => {
                    Sample::Histogram(Arc::new(Distribution::of_snapshot(all)))
                }
                _ => unreachable!("the bundles have no other types"),
            });
        }
    }

    /// Returns the highest value that a counter has had.
    pub fn highest(&self, counter: &str) -> f64 {
        let samples = self.metrics[counter].iter().flat_map(|(_, values)| values).flatten();
        samples.fold(
            0.0,
            |highest, it| if let Sample::Float(it) = it { it.max(highest) } else { highest },
        )
    }

    pub fn has_node(&self, second: usize) -> bool {
        self.metrics["raft_node_info"].iter().any(|(_, values)| values[second].is_some())
    }
}

/// The history of a fleet.
pub struct Scraped {
    pub start: usize,
    pub interval: usize,
    has_classic_histograms: bool,
    series: HashMap<String, Vec<Arc<MemorySeries>>, FixedState>,
}

impl Scraped {
    pub fn new(start: usize, interval: usize, has_classic_histograms: bool) -> Scraped {
        Scraped { start, interval, has_classic_histograms, series: HashMap::default() }
    }

    /// Returns the second in which each scrape of `target` ends. It times out before the next begins.
    fn scrape_ends(&self, target: &Exports) -> Vec<usize> {
        let end = |start: usize| {
            let last = (start + self.interval).min(SECONDS) - 1;
            (start..last).find(|second| target.scrapes[*second] != Scrape::Silent).unwrap_or(last)
        };
        (self.start..SECONDS).step_by(self.interval).map(end).collect()
    }

    /// Scrapes the nodes of the cluster `name`, which is the value of their `label`.
    pub fn add_cluster(&mut self, label: &str, name: &str, targets: &[Exports]) {
        for (id, target) in (1..).zip(targets) {
            let (instance, ends) = (format!("{name}-{id}"), self.scrape_ends(target));
            for (metric, columns) in &target.metrics {
                for (own, values) in columns {
                    let own = own.iter().map(|(name, value)| (&**name, &**value));
                    let labels = Labels::new(own.chain([("instance", &*instance), (label, name)]));
                    self.add_column(metric, &labels, &ends, values);
                }
            }
            self.add_target(&instance, id, targets);
        }
    }

    /// Adds the series of the canary with this `log`, if there is one.
    pub fn add_canary(&mut self, log: &[Logged]) {
        if log.is_empty() {
            return;
        }
        let seconds = Vec::from_iter((self.start..SECONDS).step_by(self.interval));
        for result in ["ok", "error", "late", "hanging"] {
            let counts = canary::counts(log, result);
            let labels = Labels::new([("canary", "write"), ("result", result)]);
            self.add("canary_requests_total", &labels, &seconds, |second| {
                Some(Sample::Float(counts[second]))
            });
        }
    }

    fn add_column(
        &mut self,
        metric: &str,
        labels: &Labels,
        ends: &[usize],
        values: &[Option<Sample>],
    ) {
        if !self.has_classic_histograms
            || matches!(values.iter().flatten().next(), Some(Sample::Float(_)))
        {
            return self.add(metric, labels, ends, |second| values[second].clone());
        }
        for text in BOUNDS {
            let bound: f64 = text.parse().unwrap();
            self.add(&format!("{metric}_bucket"), &labels.with("le", text), ends, |second| {
                let Some(Sample::Histogram(all)) = &values[second] else { return None };
                Some(Sample::Float((all.fraction(-1.0, bound) * all.count()).round().max(0.0)))
            });
        }
    }

    /// Adds what a fleet records about the target of the node `id`.
    fn add_target(&mut self, instance: &str, id: usize, targets: &[Exports]) {
        let (target, labels) = (&targets[id - 1], Labels::new([("instance", instance)]));
        let ends = self.scrape_ends(target);
        let is_up = |second: usize| target.scrapes[second] == Scrape::Answered;
        let flag = |is_set: bool| Some(Sample::Float(is_set.into()));
        self.add("fleet_target_up", &labels, &ends, |second| flag(is_up(second)));
        let failure = |second: usize| Some(Sample::Float((target.scrapes[second] as u8).into()));
        self.add("fleet_target_failure", &labels, &ends, failure);
        let mut failures = 0;
        self.add("fleet_target_stale", &labels, &ends, |second| {
            failures = if is_up(second) { 0 } else { failures + 1 };
            flag(failures > 3)
        });
        let has_witness = |second| flag(targets.iter().any(|other| other.has_node(second)));
        self.add("fleet_target_redundant", &labels, &ends, has_witness);
        self.add("fleet_target_node", &labels.with("node", &id.to_string()), &ends, |_| flag(true));
    }

    fn add(
        &mut self,
        metric: &str,
        labels: &Labels,
        seconds: &[usize],
        mut value: impl FnMut(usize) -> Option<Sample>,
    ) {
        let mut series =
            MemorySeries { labels: labels.with("__name__", metric), ..MemorySeries::default() };
        let mut exists = false;
        for &second in seconds {
            let (time, sample) = (time_ms(second), value(second));
            let existed = std::mem::replace(&mut exists, sample.is_some());
            match sample {
                Some(Sample::Float(value)) => series.floats.push((time, value)),
                Some(Sample::Histogram(all)) => series.histograms.push((time, all)),
                None => series.floats.extend(existed.then_some((time, STALE))),
            }
        }
        self.series.entry(metric.to_owned()).or_default().push(Arc::new(series));
    }
}

impl Source for Scraped {
    fn select(
        &self,
        matchers: &[Matcher],
        _: i64,
        _: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        // Each selector of a rule has a name.
        let name = matchers.iter().find_map(Matcher::metric).unwrap_or_default();
        let mut selected = Vec::<Arc<dyn Series>>::new();
        for series in self.series.get(name).map_or(&[][..], Vec::as_slice) {
            if matchers.len() == 1 || matchers.iter().all(|matcher| matcher.matches(&series.labels))
            {
                selected.push(series.clone());
            }
        }
        Ok(selected)
    }
}
