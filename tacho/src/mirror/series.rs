//! Turns fetched samples into the series that one Prometheus would have stored: with staleness
//! markers, which the query API leaves out, and once, although an HA pair has scraped them twice.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::sync::Arc;

use tachometer::query::{Labels, Series};
use tachometer_query::{
    Content, Distribution, InstantSample, METRIC_NAME, STALE, SampleRange, interval, is_stale,
};

/// The labels that only ever tell the servers of an HA pair apart.
const SERVER_LABELS: [&str; 3] = ["prometheus_replica", "__replica__", "vmagent_replica"];
/// This label does so if a target is scraped with several of its values. It can also name a node.
const REPLICA: &str = "replica";
/// The samples from which an interval is estimated. These outvote an irregular one, and older ones may have
/// been thinned out.
const MEASURED_SAMPLES: usize = 6;

/// The samples of one series.
#[derive(Clone, Default)]
pub(super) struct Raw {
    floats: Vec<(i64, f64)>,
    histograms: Vec<(i64, Arc<Distribution>)>,
    /// Its value according to the server, unless it has ended. That of a histogram is 0.
    pub(super) current: Option<f64>,
}

fn within<T>(samples: &[(i64, T)], from_ms: i64, to_ms: i64) -> std::ops::Range<usize> {
    let start = samples.partition_point(|(ms, _)| *ms < from_ms);
    start..samples.partition_point(|(ms, _)| *ms <= to_ms).max(start)
}

fn replace<T>(samples: &mut Vec<(i64, T)>, new: Vec<(i64, T)>) {
    if let Some((first, last)) = new.first().zip(new.last()) {
        let overlap = within(samples, first.0, last.0);
        samples.splice(overlap, new);
    }
}

impl Raw {
    pub(super) fn insert(&mut self, range: SampleRange) {
        replace(&mut self.floats, range.floats);
        replace(&mut self.histograms, range.histograms);
    }

    /// Drops the samples outside `span`, and returns whether any are left.
    pub(super) fn keep(&mut self, span: RangeInclusive<i64>) -> bool {
        self.floats.retain(|(ms, _)| span.contains(ms));
        self.histograms.retain(|(ms, _)| span.contains(ms));
        self.last_ms().is_some()
    }

    /// Keeps only the last value of each step before `until_ms`.
    pub(super) fn thin_out(&mut self, until_ms: i64, step_ms: i64) {
        self.floats.dedup_by(|later, kept| {
            let is_same_step = later.0 < until_ms && later.0 / step_ms == kept.0 / step_ms;
            if is_same_step && !later.1.is_nan() {
                *kept = *later;
            }
            is_same_step
        });
    }

    pub(super) fn last_ms(&self) -> Option<i64> {
        self.floats.last().map(|it| it.0).max(self.histograms.last().map(|it| it.0))
    }

    fn times(&self) -> Vec<i64> {
        let floats = self.floats.iter().map(|it| it.0);
        let mut times = Vec::from_iter(floats.chain(self.histograms.iter().map(|it| it.0)));
        times.sort_unstable();
        times
    }

    /// Returns the interval of the last samples, or 1 ms if there is only one.
    pub(super) fn interval_ms(&self) -> i64 {
        let times = self.times();
        let last = &times[times.len().saturating_sub(MEASURED_SAMPLES)..];
        interval::estimate_ms(last.iter().copied()).unwrap_or(1)
    }

    /// Adds the staleness markers. `up` is that of its target.
    fn with_markers(mut self, up: Option<&Raw>) -> Raw {
        let scrapes = up.map_or(&[][..], |up| &up.floats);
        // The current values of VictoriaMetrics lag, so they lack a series that has just returned.
        let is_scraped =
            up.is_some_and(|up| up.current.is_some() && up.last_ms() == self.last_ms());
        let has_ended = self.current.is_none() && !is_scraped;
        // VictoriaMetrics returns its markers as NaN.
        if !self.current.is_some_and(f64::is_nan) {
            self.floats.iter_mut().filter(|it| it.1.is_nan()).for_each(|it| it.1 = STALE);
        }
        let (times, interval_ms) = (self.times(), self.interval_ms());
        for (index, time_ms) in times.iter().enumerate() {
            let next_ms = times.get(index + 1);
            // A sample with a timestamp of its own outlasts its scrape.
            let scrape = scrapes.binary_search_by_key(time_ms, |it| it.0);
            let end_ms = match scrape.map_or(&[][..], |at| &scrapes[at + 1..]) {
                // The rest of the newest scrape may still be on its way.
                [(ms, 0.0)] | [(ms, _), _, ..] => *ms,
                _ if next_ms.is_none() && has_ended => time_ms + interval_ms,
                _ => continue,
            };
            if next_ms.is_none_or(|next_ms| end_ms < *next_ms) {
                self.floats.push((end_ms, STALE));
            }
        }
        self.floats.sort_by_key(|it| it.0);
        self
    }
}

/// Returns the labels that tell the servers of a pair apart, whatever their names, from the series
/// of `process_start_time_seconds`.
///
/// Two clusters can have the same job and instance, but only one process has the same start time too.
/// A label counts if it separates such twins for most targets, because the servers of two clusters may
/// share a few targets.
///
/// Other samples cannot replace the start time. Two idle clusters from one manifest have equal ones,
/// and merging those would let the healthy cluster hide the failure of the other.
fn labels_between_twins<'a>(starts: impl Iterator<Item = (&'a Labels, &'a Raw)>) -> Vec<&'a str> {
    let mut targets: HashMap<_, Vec<_>> = HashMap::new();
    for (labels, raw) in starts {
        targets.entry((labels.get("job"), labels.get("instance"))).or_default().push((labels, raw));
    }
    let mut votes: HashMap<&str, i64> = HashMap::new();
    for versions in targets.values() {
        for &(labels, raw) in versions {
            let times = BTreeSet::from_iter(raw.floats.iter().map(|it| it.1.to_bits()));
            let is_shared = |it: &(i64, f64)| it.1 > 0.0 && times.contains(&it.1.to_bits());
            let twins =
                Vec::from_iter(versions.iter().filter(|it| it.1.floats.iter().any(is_shared)));
            for (name, value) in labels.iter() {
                let differs = twins.iter().any(|twin| twin.0.get(name) != Some(value));
                *votes.entry(name).or_default() += if differs { 1 } else { -1 };
            }
        }
    }
    votes.into_iter().filter(|(_, votes)| *votes > 0).map(|(name, _)| name).collect()
}

/// Returns the labels that tell the servers of a pair apart. `scrapes` are the labels of `up`, and
/// `starts` the series of `process_start_time_seconds`.
fn server_labels<'a>(
    scrapes: impl Iterator<Item = &'a Labels>,
    starts: impl Iterator<Item = (&'a Labels, &'a Raw)>,
) -> Vec<&'a str> {
    let mut names = labels_between_twins(starts);
    names.extend(SERVER_LABELS);
    names.extend(separating_label(scrapes, &[REPLICA]));
    names
}

/// Returns one of `names` in which two of the `series` differ that agree in all other labels.
fn separating_label<'a, 'n>(
    mut series: impl Iterator<Item = &'a Labels>,
    names: &[&'n str],
) -> Option<&'n str> {
    let mut seen = HashMap::new();
    series.find_map(|labels| {
        let other = seen.insert(without(labels, names), labels)?;
        names.iter().copied().find(|name| labels.get(name) != other.get(name))
    })
}

/// Returns the label of an HA pair, if both of its servers have a series in `current`. Those are the
/// current samples of `up` and `process_start_time_seconds`.
pub(super) fn label_of_pair(current: Vec<InstantSample>) -> Option<String> {
    let all = Vec::from_iter(current.into_iter().map(|sample| {
        let floats = Vec::from_iter(sample.value.as_float().map(|value| (sample.time_ms, value)));
        (sample.labels, Raw { floats, ..Raw::default() })
    }));
    let (scrapes, starts): (Vec<_>, Vec<_>) =
        all.iter().partition(|(labels, _)| labels.metric() == Some("up"));
    let names =
        server_labels(scrapes.iter().map(|it| &it.0), starts.iter().map(|it| (&it.0, &it.1)));
    separating_label(all.iter().map(|it| &it.0), &names).map(str::to_owned)
}

/// Returns the series of one metric. `scrapes` are the series of `up`, and `starts` those of
/// `process_start_time_seconds`.
pub(super) fn restore<'a>(
    series: &BTreeMap<Labels, Raw>,
    scrapes: impl Iterator<Item = (&'a Labels, &'a Raw)>,
    starts: impl Iterator<Item = (&'a Labels, &'a Raw)>,
) -> Vec<Arc<dyn Series>> {
    let mut targets: HashMap<_, Vec<_>> = HashMap::new();
    scrapes.for_each(|up| targets.entry(up.0.get("instance")).or_default().push(up));
    let dropped = server_labels(targets.values().flatten().map(|up| up.0), starts);

    let mut versions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (labels, raw) in series {
        let has =
            |(name, value): (&str, &str)| name == METRIC_NAME || labels.get(name) == Some(value);
        let candidates = targets.get(&labels.get("instance")).into_iter().flatten();
        let up = candidates.filter(|up| up.0.iter().all(has)).max_by_key(|up| up.0.len());
        let marked = raw.clone().with_markers(up.map(|up| up.1));
        versions.entry(without(labels, &dropped)).or_default().push(marked);
    }
    let chosen = versions.into_iter().filter_map(|(labels, versions)| {
        let raw = best(versions, labels.metric() == Some("up"))?;
        Some(Arc::new(Restored(labels, raw)) as Arc<dyn Series>)
    });
    chosen.collect()
}

fn without(labels: &Labels, names: &[&str]) -> Labels {
    Labels::new(labels.iter().filter(|(name, _)| !names.contains(name)))
}

/// Chooses one server's version of a series, because a mixture would have irregular intervals. That
/// is the first server that is up to date, reaches the target, and has not only just started.
fn best(versions: Vec<Raw>, is_up: bool) -> Option<Raw> {
    let newest_ms = versions.iter().filter_map(Raw::last_ms).max()?;
    versions.into_iter().min_by_key(|raw| {
        let is_behind = raw.last_ms() < Some(newest_ms - raw.interval_ms());
        let last = raw.floats.last().filter(|it| Some(it.0) == raw.last_ms());
        let has_ended = last.is_some_and(|it| is_stale(it.1) || is_up && it.1 == 0.0);
        (is_behind, has_ended, raw.floats.len() + raw.histograms.len() < 10)
    })
}

struct Restored(Labels, Raw);

impl Series for Restored {
    fn labels(&self) -> &Labels {
        &self.0
    }

    fn content(&self) -> Content {
        if self.1.histograms.is_empty() { Content::Floats } else { Content::Mixed }
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        out.extend_from_slice(&self.1.floats[within(&self.1.floats, from_ms, to_ms)]);
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        out.extend_from_slice(&self.1.histograms[within(&self.1.histograms, from_ms, to_ms)]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is a scrape: a value, `n` for NaN, or a space. A final `.` ends the series.
    fn raw(text: &str) -> Raw {
        let samples = (0..).step_by(10).zip(text.chars()).filter(|it| it.1.is_alphanumeric());
        let floats = Vec::from_iter(
            samples.map(|(ms, it)| (ms, it.to_digit(10).map_or(f64::NAN, f64::from))),
        );
        let current = floats.last().map(|it| it.1).filter(|_| !text.ends_with('.'));
        Raw { floats, current, ..Raw::default() }
    }

    /// Each item has the samples of `up` and of a series on one server. `x` is a staleness marker.
    fn restored(label: &str, servers: &[[&str; 2]]) -> Vec<String> {
        let [up, series] = [(0, "up"), (1, "raft_serving")].map(|(column, name)| {
            let labels = |server| Labels::new([(METRIC_NAME, name), (label, server)]);
            BTreeMap::from_iter(
                ["a", "b"]
                    .into_iter()
                    .zip(servers)
                    .map(|(it, texts)| (labels(it), raw(texts[column]))),
            )
        });
        let show = |series: &Arc<dyn Series>| {
            let mut samples = Vec::new();
            series.floats(0, 1_000, &mut samples);
            samples
                .iter()
                .map(|it| if is_stale(it.1) { "x".to_owned() } else { it.1.to_string() })
                .collect()
        };
        restore(&series, up.iter(), std::iter::empty()).iter().map(show).collect()
    }

    #[test]
    fn a_series_ends_where_prometheus_would_end_it() {
        for (up, series, expected) in [
            ("110", "12", "12x"),
            ("1001", "1  2", "1x2"),
            ("111", "12", "12"),
            ("1111", "12", "12x"),
            ("11", "12.", "12"),
            ("", "12.", "12x"),
            ("111", "1n2", "1x2"),
            ("11", "1n", "1NaN"),
        ] {
            assert_eq!(restored("job", &[[up, series]]), [expected], "{up} and {series}");
        }
    }

    #[test]
    fn the_better_server_of_a_pair_is_read() {
        let second = ["11111", "22222"];
        for label in ["prometheus_replica", "replica"] {
            assert_eq!(restored(label, &[["1111", "1111"], second]), ["1111"]);
            assert_eq!(restored(label, &[["11", "11"], second]), ["22222"]);
            assert_eq!(restored(label, &[["11110", "1111."], second]), ["22222"]);
        }
        assert_eq!(restored("cluster", &[second, second]).len(), 2);
    }

    #[test]
    fn a_process_that_two_servers_scrape_counts_once_whatever_their_label() {
        // Each item has an instance, a server and the samples of the start time.
        let count = |targets: &[(&str, &str, &str)]| {
            let starts = BTreeMap::from_iter(targets.iter().map(|&(instance, site, text)| {
                (Labels::new([("instance", instance), ("site", site)]), raw(text))
            }));
            restore(&starts, std::iter::empty(), starts.iter()).len()
        };
        assert_eq!(count(&[("n1", "a", "55"), ("n1", "b", "55")]), 1);
        // Only one server has seen the restart yet.
        assert_eq!(count(&[("n1", "a", "557"), ("n1", "b", "55")]), 1);
        // Two clusters have the same address, or share one of their targets.
        assert_eq!(count(&[("n1", "a", "55"), ("n1", "b", "66")]), 2);
        let shared = [("n1", "a", "5"), ("n1", "b", "5"), ("n2", "a", "6"), ("n2", "b", "7")];
        assert_eq!(count(&shared), 4);
    }
}
