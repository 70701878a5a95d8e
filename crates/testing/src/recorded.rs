//! Assertions on what was recorded between two snapshots.

use super::diff::{self, Increase, SeriesChange, format_list, series_text};
use super::histogram::RecordedHistogram;
use std::fmt::{Debug, Display};
use std::ops::RangeBounds;
use std::sync::Arc;
use tachometer_engine::columns::{SnapshotExt as _, is_counter, is_gauge, is_histogram};
use tachometer_engine::naming::has_labels;
use tachometer_engine::{Delta, Kind, SeriesView, Snapshot, Value};

/// Labels that select series of a metric. All series that have these labels are summed, and `&[]`
/// selects every series.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

/// The updates between two snapshots. Get one from [`Collector::cut`](super::Collector::cut),
/// or create one from the snapshots of any engine.
///
/// Each assertion takes a metric name and labels that select its series. It checks what was
/// recorded *between* the snapshots or, for gauges and up-down counters, the final value.
///
/// A failed assertion panics at the caller's location and shows what was recorded instead. If no
/// series matches, the message lists the existing series, with the most similar name first.
///
/// ```should_panic
/// use tachometer::testing::Collector;
/// let test = Collector::new();
/// test.registry().metric("commits_total", "Commits.").label("node", "n1").counter()?.add(3);
/// // commits_total{node="n1"} increased by 3, not by 5
/// test.cut().assert_counter("commits_total", &[("node", "n1")], 5);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Recorded {
    earlier: Arc<Snapshot>,
    later: Arc<Snapshot>,
}

impl Recorded {
    /// Returns everything that was recorded up to `snapshot`.
    pub fn of(snapshot: Arc<Snapshot>) -> Recorded {
        Recorded { earlier: Arc::new(Snapshot::none(Default::default())), later: snapshot }
    }

    /// Returns what was recorded between two snapshots of the same engine.
    pub fn between(earlier: Arc<Snapshot>, later: Arc<Snapshot>) -> Recorded {
        Recorded { earlier, later }
    }

    /// Returns the later snapshot.
    pub fn snapshot(&self) -> &Arc<Snapshot> {
        &self.later
    }

    /// Returns the difference between the two snapshots.
    pub fn since(&self) -> Delta<'_> {
        self.later.since(&self.earlier)
    }

    /// Asserts that a counter increased by exactly `expected`. For an increase that is not a whole
    /// number, use [`Delta::float_counter`] on [`Recorded::since`].
    ///
    /// # Panics
    /// Panics if the counter increased by a different amount or does not exist.
    #[track_caller]
    pub fn assert_counter(&self, name: &str, labels: Labels<'_>, expected: u64) {
        let increase = self.increase(name, labels);
        if !increase.equals(expected) {
            let selector = series_text(name, labels);
            let family = self.describe_family(name);
            panic!("{selector} increased by {increase}, not by {expected}{family}");
        }
    }

    /// Asserts the value of an up-down counter.
    ///
    /// # Panics
    /// Panics if the counter has a different value or does not exist.
    #[track_caller]
    pub fn assert_up_down_counter(&self, name: &str, labels: Labels<'_>, expected: i64) {
        let Ok(actual) = self.later.up_down_counter_with(name, labels) else {
            self.fail_lookup(name, labels, Kind::UpDownCounter)
        };
        if actual != expected {
            self.panic_with_mismatch(name, labels, &actual, &expected);
        }
    }

    /// Asserts the value of a gauge, an info metric, or one state of a state set.
    ///
    /// # Panics
    /// Panics if the metric has a different value or does not exist.
    #[track_caller]
    pub fn assert_gauge(&self, name: &str, labels: Labels<'_>, expected: f64) {
        let values = self.later.select(name, labels).filter_map(|series| match series.value {
            Value::Gauge(value) => Some(value),
            _ => None,
        });
        let sum = values.reduce(|sum, value| sum + value);
        let Some(actual) = sum else { self.fail_lookup(name, labels, Kind::Gauge) };
        if actual != expected && !(actual.is_nan() && expected.is_nan()) {
            self.panic_with_mismatch(name, labels, &actual, &expected);
        }
    }

    #[track_caller]
    fn panic_with_mismatch(
        &self,
        name: &str,
        labels: Labels<'_>,
        actual: &dyn Display,
        expected: &dyn Display,
    ) {
        let selector = series_text(name, labels);
        let family = self.describe_family(name);
        panic!("{selector} is {actual}, not {expected}{family}");
    }

    /// Asserts that a histogram exists, and returns its recorded values for further assertions.
    ///
    /// ```
    /// use tachometer::testing::Collector;
    /// let test = Collector::new();
    /// let sizes = test.registry().histogram("size", "Sizes.")?;
    /// (1..=100).for_each(|size| sizes.record(1_000 * size));
    /// test.cut().assert_histogram("size", &[]).count(100).sum(5_050_000).quantile(0.5, 50_000).max(100_000);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    ///
    /// # Panics
    /// Panics if the histogram does not exist.
    #[track_caller]
    pub fn assert_histogram(&self, name: &str, labels: Labels<'_>) -> RecordedHistogram {
        let Ok(histogram) = self.since().histogram_with(name, labels) else {
            self.fail_lookup(name, labels, Kind::Histogram)
        };
        RecordedHistogram { series: series_text(name, labels), histogram }
    }

    /// Asserts that a counter's increase per second, measured by the engine's clock, is in a range.
    ///
    /// # Panics
    /// Panics if the rate is outside the range, the counter does not exist, or no time passed
    /// between the snapshots.
    #[track_caller]
    pub fn assert_rate(
        &self,
        name: &str,
        labels: Labels<'_>,
        per_second: impl RangeBounds<f64> + Debug,
    ) {
        let increase = self.increase(name, labels);
        let selector = series_text(name, labels);
        let span = self.since().span();
        if span.is_zero() {
            panic!(
                "no time passed between the snapshots, so {selector}, which increased by {increase}, has \
                 no rate: advance the clock"
            );
        }
        let rate = increase.as_float() / span.as_secs_f64();
        if !per_second.contains(&rate) {
            let family = self.describe_family(name);
            panic!(
                "{selector} increased by {rate} per second ({increase} in {span:?}), not by {per_second:?}{family}"
            );
        }
    }

    /// Asserts that the increase of the counter `part`, divided by the increase of `whole`, is in a
    /// range. Each counter is given as a metric name and labels.
    ///
    /// ```
    /// use tachometer::testing::Collector;
    /// let test = Collector::new();
    /// test.registry().counter("requests_total", "Requests.")?.add(200);
    /// test.registry().counter("errors_total", "Errors.")?.add(1);
    /// test.cut().assert_ratio(("errors_total", &[]), ("requests_total", &[]), ..=0.01);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    ///
    /// # Panics
    /// Panics if the ratio is outside the range, either counter does not exist, or `whole` did not
    /// increase.
    #[track_caller]
    pub fn assert_ratio(
        &self,
        part: (&str, Labels<'_>),
        whole: (&str, Labels<'_>),
        share: impl RangeBounds<f64> + Debug,
    ) {
        // These two calls are not made through `map`, because a panic in a closure would not report
        // the caller's location.
        let part_increase = self.increase(part.0, part.1);
        let whole_increase = self.increase(whole.0, whole.1);
        let [part, whole] = [part, whole].map(|(name, labels)| series_text(name, labels));
        if whole_increase.equals(0) {
            panic!(
                "{whole} did not increase, so the share of {part} (which increased by {part_increase}) is undefined"
            );
        }
        let actual = part_increase.as_float() / whole_increase.as_float();
        if !share.contains(&actual) {
            panic!(
                "{part} increased by {part_increase}, {whole} by {whole_increase}: a share of {actual}, not {share:?}"
            );
        }
    }

    /// Asserts that the listed series changed and no others did.
    ///
    /// Each entry is a metric name and labels that select its series. A series has changed if it
    /// recorded something or, for a gauge, if its value differs. A new series that is still zero
    /// has not changed.
    ///
    /// # Panics
    /// Panics if an unlisted series changed or a listed one did not.
    #[track_caller]
    pub fn assert_only_changed(&self, expected: &[(&str, Labels<'_>)]) {
        let changed = diff::changed_series(&self.earlier, &self.later);
        let selects = |series: &SeriesChange, (name, labels): &(&str, Labels<'_>)| {
            series.name == *name && has_labels(&series.labels, labels)
        };

        let mut unchanged = Vec::new();
        for entry @ (name, labels) in expected {
            if changed.iter().any(|series| selects(series, entry)) {
                continue;
            }
            if self.later.select(name, labels).next().is_none() {
                panic!("{}", self.no_such_series(name, labels));
            }
            unchanged.push(series_text(name, labels));
        }

        let is_unexpected =
            |series: &&SeriesChange| !expected.iter().any(|entry| selects(series, entry));
        let unexpected: Vec<String> =
            changed.iter().filter(is_unexpected).map(ToString::to_string).collect();

        let mut problems = Vec::new();
        for (text, series) in [
            ("these series changed unexpectedly:", unexpected),
            ("these series were expected to change, but did not:", unchanged),
        ] {
            if !series.is_empty() {
                problems.push(format!("{text}{}", format_list(series.into_iter())));
            }
        }
        if !problems.is_empty() {
            panic!("{}", problems.join("\n"));
        }
    }

    /// Returns the increase of an integer or float counter. Panics if there is no such counter.
    #[track_caller]
    fn increase(&self, name: &str, labels: Labels<'_>) -> Increase {
        let result = match self.later.select(name, &[]).next().map(|series| series.definition.kind)
        {
            Some(Kind::FloatCounter) => {
                self.since().float_counter_with(name, labels).map(Increase::Float)
            }
            _ => self.since().counter_with(name, labels).map(Increase::Integer),
        };
        let Ok(increase) = result else { self.fail_lookup(name, labels, Kind::Counter) };
        increase
    }

    /// Describes the change of each series of a metric, for the end of a message.
    fn describe_family(&self, name: &str) -> String {
        let describe =
            |series: SeriesView<'_>| SeriesChange::new(&self.earlier, &series).to_string();
        format!(":{}", format_list(self.later.select(name, &[]).map(describe)))
    }

    /// Panics after a failed lookup of a series of `kind`: either the metric has another kind, or
    /// no series matches.
    #[track_caller]
    fn fail_lookup(&self, name: &str, labels: Labels<'_>, kind: Kind) -> ! {
        let selector = series_text(name, labels);
        match self.later.select(name, &[]).next().map(|series| series.definition.kind) {
            Some(actual) if !has_same_assertions(actual, kind) => {
                let (requested, actual) = (kind.name(), actual.name());
                panic!("{selector} was requested as type {requested}, but it is of type {actual}")
            }
            _ => panic!("{}", self.no_such_series(name, labels)),
        }
    }

    fn no_such_series(&self, name: &str, labels: Labels<'_>) -> String {
        diff::missing_series_message(&self.earlier, &self.later, name, labels)
    }
}

/// Whether the same assertions apply to both kinds, as they do to integer and float counters.
fn has_same_assertions(left: Kind, right: Kind) -> bool {
    left == right
        || [is_counter, is_gauge, is_histogram].iter().any(|test| test(left) && test(right))
}
