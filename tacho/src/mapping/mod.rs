//! Makes etcd look like a cluster that uses a Raft adapter.
//!
//! All that is known about etcd is in the recording rules of `etcd.yml`. A fleet evaluates them like
//! its other rules. For any other source, [`Mapped`] expands them in each query, with `rewrite`.
//!
//! A program that only links etcd's code exports etcd's metrics too. Such a target has no ID,
//! leader or commit, and does not count as a member.
//!
//! The diagnosis always needs the series of the ID, the leadership, the committed and applied
//! proposals, the traffic between peers and the start time. It needs `grpc_server_handled_total`
//! while the database is nearly full, or while entries are applied although no key is put.

mod rewrite;
#[cfg(test)]
mod tests;

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use tachometer::query::{Answer, Labels, Matcher, Query, QueryError, Series, Settings, Source};
use tachometer::rules::{Group, Rule, RuleFile};
use tachometer_query::syntax::{Inspect, Selector};
use tachometer_query::{
    Content, Distribution, InstantSample, METRIC_NAME, STALE, SampleRange, Times, forward_source,
};

pub(crate) use rewrite::escape;
use rewrite::{Rewriter, step_ms};

/// For how many milliseconds around its time a search for mapped members stays valid.
const SEARCH_VALID_MS: u64 = 5_000;

static FILE: LazyLock<RuleFile> = LazyLock::new(|| {
    RuleFile::parse("etcd.yml", include_str!("etcd.yml")).expect("the mapping is valid")
});
static REWRITER: LazyLock<Rewriter> =
    LazyLock::new(|| Rewriter::new(rules()).expect("the mapping can be expanded"));

/// The metrics of etcd itself that the rules read, and the steps that they record.
pub(crate) static METRICS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let matchers = rules().flat_map(|rule| rule.query().selectors()).flat_map(|(it, _)| it);
    let names = matchers.filter_map(Matcher::metric).filter(|name| name.starts_with("etcd"));
    names.map(str::to_owned).collect()
});

fn rules() -> impl Iterator<Item = &'static Rule> {
    FILE.groups().iter().flat_map(Group::rules)
}

/// Returns the metric that shows that a target needs the mapping.
pub(crate) fn marker() -> &'static str {
    let selectors = rules().flat_map(|rule| rule.query().selectors());
    let mut names = selectors.flat_map(|(matchers, _)| matchers).filter_map(Matcher::metric);
    names.next().expect("the mapping reads a metric")
}

/// Adds the names of the mapped metrics to `names`, if those need the mapping. Returns whether they do.
pub(crate) fn add_names<'a, N: Ord + Borrow<str> + From<&'a str>>(names: &mut BTreeSet<N>) -> bool {
    let is_needed = names.contains(marker());
    if is_needed {
        names.extend(rules().map(|rule| N::from(rule.name())));
    }
    is_needed
}

/// Returns the recording rules. They must be evaluated before the rules that read their results.
pub(crate) fn rule_file() -> RuleFile {
    tachometer_alerting::built_in::unbiased(FILE.clone())
}

/// Returns the current samples of `metrics` that the rules have recorded in `source`. A failure is
/// reported by the rules, which read the same source.
pub(crate) fn recorded(source: &dyn Source, metrics: &[&str], time_ms: i64) -> Vec<InstantSample> {
    let read =
        |name: &&str| match Query::parse(name).ok()?.instant(source, time_ms, &Settings::default())
        {
            Ok(Answer::Vector(samples)) => Some(samples),
            _ => None,
        };
    metrics.iter().filter_map(read).flatten().collect()
}

/// A source with the series that the mapping would have recorded in it. Queries reach a source that
/// has no use for the mapping unchanged.
pub(crate) struct Mapped {
    source: Arc<dyn Source>,
    /// The time of the last search for [`marker`], and whether it was found.
    last_search: Mutex<Option<(i64, bool)>>,
}

impl Mapped {
    pub(crate) fn new(source: Arc<dyn Source>) -> Mapped {
        Mapped { source, last_search: Mutex::default() }
    }

    /// Whether the source has had a mapped member in the day before `time_ms`. A member that has
    /// died counts, because only its past series identify it.
    fn is_needed(&self, time_ms: i64, settings: &Settings) -> Result<bool, QueryError> {
        let mut last_search = self.last_search.lock();
        if let Some((searched_ms, is_found)) = *last_search
            && (is_found || searched_ms.abs_diff(time_ms) <= SEARCH_VALID_MS)
        {
            return Ok(is_found);
        }
        let is_repeated = last_search.is_some_and(|(ms, _)| ms.abs_diff(time_ms) < 300_000);
        let range = if is_repeated { "10m" } else { "1d" };
        // The second metric finds the members whose marker a scraper drops.
        let members = format!("last_over_time({}[{range}]) or etcd_server_has_leader", marker());
        let query = Query::parse(&format!("count({members})"))?;
        let answer = query.instant(&*self.source, time_ms, settings)?;
        let is_found = matches!(answer, Answer::Vector(samples) if !samples.is_empty());
        *last_search = Some((time_ms, is_found));
        Ok(is_found)
    }

    /// Returns `None` if `query` needs no mapping.
    fn evaluate_rewritten(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Result<Option<Answer>, QueryError> {
        let (Times::Instant(end_ms) | Times::Range { end_ms, .. }) = times;
        if !query.any_selector(|matchers, _| REWRITER.rule(matchers).is_some())
            || !self.is_needed(end_ms, settings)?
        {
            return Ok(None);
        }
        let (query, source) = (REWRITER.rewrite(query)?, &*self.source);
        let answer = match times {
            Times::Instant(time_ms) => query.instant(source, time_ms, settings),
            Times::Range { start_ms, end_ms, step_ms } => {
                query.range(source, (start_ms, end_ms), step_ms, settings)
            }
        };
        answer.map(Some)
    }
}

impl Source for Mapped {
    /// Serves the queries that are evaluated above this source, such as those that also read the
    /// results of rules. A mapped series has the samples that are visible at regular steps.
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let mut all = self.source.select(matchers, from_ms, to_ms)?;
        if REWRITER.rule(matchers).is_none() {
            return Ok(all);
        }
        let mut selector = Selector::default();
        selector.matchers = matchers.into();
        let range_ms = to_ms.saturating_sub(from_ms).max(0);
        let step_ms = step_ms(range_ms);
        let start_ms = to_ms - range_ms / step_ms * step_ms;
        let at_steps = |text: String| -> Result<_, QueryError> {
            let steps = Times::Range { start_ms, end_ms: to_ms, step_ms };
            Ok(
                match self.evaluate_rewritten(&Query::parse(&text)?, steps, &Settings::default())? {
                    Some(Answer::Matrix(ranges)) => ranges,
                    _ => Vec::new(),
                },
            )
        };
        let mut sample_times = BTreeMap::new();
        for range in at_steps(format!("timestamp({selector})"))? {
            sample_times.insert(range.labels, BTreeMap::from_iter(range.floats));
        }
        let stored: BTreeSet<Labels> = all.iter().map(|series| series.labels().clone()).collect();
        for SampleRange { labels, floats, .. } in at_steps(selector.to_string())? {
            let Some(times) = sample_times.get(&labels.without_name()) else { continue };
            let mut samples = BTreeMap::new();
            for (at_ms, value) in floats {
                let Some(seconds) = times.get(&at_ms) else { continue };
                samples.insert((seconds * 1e3).round() as i64, value);
                if !times.contains_key(&(at_ms + step_ms)) {
                    samples.insert(at_ms + step_ms, STALE);
                }
            }
            if !stored.contains(&labels) {
                all.push(Arc::new(Evaluated { labels, samples: samples.into_iter().collect() }));
            }
        }
        Ok(all)
    }

    fn latest(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        if REWRITER.rule(matchers).is_none() {
            return self.source.latest(matchers, from_ms, to_ms);
        }
        let mut selector = Selector::default();
        selector.matchers = matchers.into();
        let read = |text: String| {
            self.evaluate_rewritten(
                &Query::parse(&text)?,
                Times::Instant(to_ms),
                &Settings::default(),
            )
        };
        let (Some(Answer::Vector(mut samples)), Some(Answer::Vector(times))) =
            (read(selector.to_string())?, read(format!("timestamp({selector})"))?)
        else {
            return Ok(None);
        };
        let times =
            BTreeMap::from_iter(times.into_iter().map(|it| (it.labels, it.value.as_float())));
        samples.retain_mut(|sample| {
            let seconds = times.get(&sample.labels.without_name()).copied().flatten();
            sample.time_ms = seconds.map_or(to_ms, |seconds| (seconds * 1e3).round() as i64);
            sample.time_ms >= from_ms
        });
        Ok(Some(samples))
    }

    fn label_values(
        &self,
        name: &str,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        let stored = self.source.label_values(name, matchers, from_ms, to_ms)?;
        let mut values = BTreeSet::from_iter(stored);
        if name == METRIC_NAME && matchers.is_empty() {
            add_names(&mut values);
        } else if REWRITER.rule(matchers).is_some()
            && self.is_needed(to_ms, &Settings::default())?
        {
            let all = self.select(matchers, from_ms, to_ms)?;
            values.extend(all.iter().filter_map(|one| one.labels().get(name)).map(str::to_owned));
        }
        Ok(values.into_iter().collect())
    }

    fn evaluate(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Option<Result<Answer, QueryError>> {
        match self.evaluate_rewritten(query, times, settings).transpose() {
            // The expansion is too long for one query, so the caller reads one selector at a time.
            Some(Err(_)) if REWRITER.rewrite(query).is_err() => None,
            answer => answer.or_else(|| self.source.evaluate(query, times, settings)),
        }
    }

    fn evaluates(&self) -> bool {
        true
    }

    forward_source!(self => self.source; label_names, metadata, slowest_operations);
}

/// The results of a rule over a range, with a staleness marker wherever they end.
struct Evaluated {
    labels: Labels,
    samples: Vec<(i64, f64)>,
}

impl Series for Evaluated {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn content(&self) -> Content {
        Content::Floats
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        out.extend(self.samples.iter().filter(|(time_ms, _)| (from_ms..=to_ms).contains(time_ms)));
    }

    fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}
