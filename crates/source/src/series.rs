//! Publishes the samples of a source as series of the engine, with the source's labels added. Two
//! more series can describe the last poll: `up`, and the time at which the poll started.

use super::combinations::declare_ready_made;
use super::flat::{escape_label_name, set_family};
use super::{PollSettings, Samples};
use std::time::Duration;
use tachometer_engine::external::{
    Cause, ExternalValue, LabelPairs, Origin, Refusal, SCRAPE_TIME, SCRAPE_TIME_SOURCE, SeriesKey,
    Table, Update, needs_scrape_times,
};
use tachometer_engine::naming::canonical_bound;
use tachometer_engine::{Buckets, Definition, Kind, LabelEnum as _, Precision, Registry, Unit};

tachometer_engine::labels! {
    /// Why a series was left out.
    pub(super) enum LeftOutReason("reason") {
        /// The application or another source already has this series, or defines its metric
        /// differently.
        Conflict = "conflict",
        /// Its name or a label is invalid or exceeds a limit.
        Invalid = "invalid",
        /// Its part of the response could not be parsed.
        Malformed = "malformed",
        /// The source reported it twice.
        Duplicate = "twice",
    }
}

/// The number of series that were left out and the first error, for each reason.
#[derive(Clone, Debug, Default)]
pub(super) struct LeftOutSeries {
    /// Indexed by `LeftOutReason`.
    pub(super) by_reason: [(u64, Option<String>); LeftOutReason::VALUES.len()],
}

impl LeftOutSeries {
    /// Records that `series_count` more series were left out. `describe_error` is called only for
    /// the first series with this reason.
    pub(super) fn add(
        &mut self,
        reason: LeftOutReason,
        series_count: u64,
        describe_error: impl FnOnce() -> String,
    ) {
        let (count, first_error) = &mut self.by_reason[reason as usize];
        *count += series_count;
        if series_count > 0 {
            first_error.get_or_insert_with(describe_error);
        }
    }
}

/// The label that names the source of a series.
const SOURCE_LABEL: &str = "source";
/// The metric that reports whether the last poll succeeded.
const UP: SeriesKey<'static> = SeriesKey::new("up", &[]);
/// The key of the series that holds the time of the last poll. No scraped sample can have the
/// suffix `\0`, so the key differs from that of a scraped series with the same name.
const POLL_TIME: SeriesKey<'static> =
    SeriesKey { suffix: "\0", ..SeriesKey::new(SCRAPE_TIME, &[]) };

/// The series of one source.
#[derive(Debug)]
pub(super) struct SourceSeries {
    table: Table,
    info: SourceInfo,
    /// Whether the last update was given a value for `up`.
    has_up: bool,
}

/// A source's name, labels and poll time.
#[derive(Debug)]
struct SourceInfo {
    registry: Registry,
    name: String,
    /// The labels added to each series.
    added_labels: LabelPairs,
    /// The time of the last poll, in milliseconds since the Unix epoch.
    time_ms: Option<u64>,
    /// Whether the poll time is published as a series, which is needed only if the engine keeps a
    /// history.
    publishes_poll_time: bool,
}

impl SourceSeries {
    /// Creates an empty set of series for the source `name`. `is_distinct` is the result of
    /// [`Source::is_distinct`](super::Source::is_distinct).
    pub(super) fn new(
        registry: &Registry,
        name: &str,
        settings: &PollSettings,
        is_distinct: bool,
    ) -> SourceSeries {
        let mut added_labels = settings.labels.clone();
        let has_source_label = added_labels.iter().any(|(label, _)| label == SOURCE_LABEL);
        if settings.source_label.unwrap_or(!is_distinct) && !has_source_label {
            added_labels.push((SOURCE_LABEL.to_owned(), name.to_owned()));
        }
        let info = SourceInfo {
            registry: registry.clone(),
            name: name.to_owned(),
            added_labels,
            time_ms: None,
            publishes_poll_time: false,
        };
        SourceSeries { table: Table::new(registry, Origin::Scraped), info, has_up: false }
    }

    /// Returns an empty `SourceSeries` with the same labels, to hold only `up`. A failed poll can
    /// then change `up` and leave the series of `self` unchanged.
    pub(super) fn new_for_up(&self) -> SourceSeries {
        let SourceInfo { registry, name, added_labels, .. } = &self.info;
        let settings = PollSettings { labels: added_labels.clone(), ..PollSettings::new() };
        // `added_labels` already has the `source` label if it is wanted, so do not add another.
        let is_distinct = true;
        SourceSeries::new(registry, &format!("{name}/{}", UP.name), &settings, is_distinct)
    }

    /// Returns the number of series that came from the source, excluding `up` and the poll time.
    pub(super) fn len(&self) -> usize {
        let has_up = self.has_up && self.table.contains(UP);
        self.table.len() - usize::from(has_up) - usize::from(self.table.contains(POLL_TIME))
    }

    /// Replaces all series with the `samples` of the poll that began at `time`. Also sets `up` if
    /// it is given.
    pub(super) fn update(
        &mut self,
        time: Duration,
        samples: &Samples,
        up: Option<bool>,
    ) -> LeftOutSeries {
        self.info.record_poll_start(time);
        self.has_up = up.is_some();
        declare_ready_made(&self.info.registry, samples);
        let refusals = self.table.update(|update| {
            self.info.set_poll_series(update, up);
            for family in &samples.families {
                set_family(update, samples, family, |labels, bound| {
                    self.info.labels(labels, bound)
                });
            }
        });
        // If the engine rejected the series that holds the poll time, do not count it as left out,
        // because the history falls back to snapshot times. Skip only one rejection with that name,
        // because a scraped series can have the same name.
        let mut is_time_rejected = self.info.publishes_poll_time && !self.table.contains(POLL_TIME);
        let mut left_out = LeftOutSeries::default();
        for Refusal { name, cause, error } in refusals {
            if name == SCRAPE_TIME && std::mem::take(&mut is_time_rejected) {
                continue;
            }
            let reason = match cause {
                Cause::Conflict | Cause::Bounds | Cause::BucketLayout => LeftOutReason::Conflict,
                Cause::Duplicate => LeftOutReason::Duplicate,
                Cause::Invalid => LeftOutReason::Invalid,
            };
            left_out.add(reason, 1, || format!("{name}: {error}"));
        }
        left_out
    }

    /// Publishes the failure of the poll that began at `time`: removes the polled series, and sets
    /// `up` if it is given. The next successful poll resumes the series.
    pub(super) fn record_failure(&mut self, time: Duration, up: Option<bool>) {
        self.info.record_poll_start(time);
        self.has_up = up.is_some();
        self.table.interrupt(|update| self.info.set_poll_series(update, up));
    }

    /// Removes all series. The next successful poll resumes them, so the earlier values of counters
    /// and histograms are not counted again.
    pub(super) fn suspend(&mut self) {
        self.table.interrupt(|_| ());
    }

    /// Removes all series permanently.
    pub(super) fn end_permanently(&mut self) {
        self.table.update(|_| ());
    }
}

impl SourceInfo {
    /// Records the start of a poll. `time` is the time since the Unix epoch.
    fn record_poll_start(&mut self, time: Duration) {
        let now_ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        // The history identifies polls by their times, so the times must increase: if the clock has
        // not advanced, use the previous time plus 1 ms. If the clock goes back by a second or
        // more, treat that as a clock adjustment and accept the earlier time.
        self.time_ms = Some(match self.time_ms {
            Some(last_ms) if last_ms >= now_ms && last_ms - now_ms < 1_000 => last_ms + 1,
            _ => now_ms,
        });
        self.publishes_poll_time = self.publishes_poll_time || needs_scrape_times(&self.registry);
    }

    /// Sets the series that describe the poll: its time if that is needed, and `up` if it is given.
    fn set_poll_series(&self, update: &mut Update<'_>, up: Option<bool>) {
        let gauge = |name: &str, help: &str, unit| Definition {
            name: name.to_owned(),
            help: help.to_owned(),
            kind: Kind::Gauge,
            unit,
            precision: Precision::Two,
            buckets: Buckets::Auto,
        };
        if self.publishes_poll_time
            && let Some(time_ms) = self.time_ms
        {
            let value = ExternalValue::ScrapeTime(time_ms as f64 / 1e3);
            update.set(POLL_TIME, Kind::Gauge, value, || {
                let help =
                    "When the source's last scrape started, in seconds since the Unix epoch.";
                let source = (SCRAPE_TIME_SOURCE.to_owned(), self.name.clone());
                let labels = [&self.added_labels[..], &[source]].concat();
                (gauge(SCRAPE_TIME, help, Unit::Seconds), labels)
            });
        }
        if let Some(up) = up {
            update.set(UP, Kind::Gauge, ExternalValue::Number(f64::from(up)), || {
                let help = "Whether the last scrape of the target succeeded: 1 or 0.";
                (gauge(UP.name, help, Unit::None), self.added_labels.clone())
            });
        }
    }

    /// Returns the labels that a series has in the engine. If one of its original labels has the
    /// name of an added label, the original gets the prefix `exported_`, as in Prometheus.
    fn labels(&self, labels: &[(String, String)], bound_label: Option<(&str, f64)>) -> LabelPairs {
        let mut labels: Vec<_> =
            labels.iter().map(|(name, value)| (escape_label_name(name), value.clone())).collect();
        if let Some((name, bound)) = bound_label {
            labels.push((name.to_owned(), canonical_bound(bound)));
        }
        for (name, value) in &self.added_labels {
            let mut renamed = name.clone();
            while labels.iter().any(|(label, _)| *label == renamed) {
                renamed.insert_str(0, "exported_");
            }
            if let Some(original) = labels.iter_mut().find(|(label, _)| label == name) {
                original.0 = renamed;
            }
            labels.push((name.clone(), value.clone()));
        }
        labels
    }
}
