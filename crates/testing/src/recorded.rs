//! Assertions on what was recorded between two cuts.

use super::differ::{self, Changed, Increase, list, series_text};
use super::histogram::RecordedHistogram;
use std::fmt::{Debug, Display};
use std::ops::RangeBounds;
use std::sync::Arc;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::columns::{is_counter, is_gauge, is_histogram};
use tachometer_engine::naming::has_labels;
use tachometer_engine::{Delta, Kind, SeriesView, Snapshot, Value};

/// Labels that select series of a metric. All series that have these labels are summed, and `&[]`
/// selects every series.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

/// What was recorded between two snapshots. Get one from [`Collector::cut`](super::Collector::cut),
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

    /// Asserts that a counter increased by exactly `expected`. For an increase with a fraction, use
    /// [`Delta::float_counter`] on [`Recorded::since`].
    ///
    /// # Panics
    /// Panics if it increased by a different amount or does not exist.
    #[track_caller]
    pub fn assert_counter(&self, name: &str, labels: Labels<'_>, expected: u64) {
        let rise = held(self.rise(name, labels));
        if !rise.equals(expected) {
            let (what, family) = (series_text(name, labels), self.family(name));
            panic!("{what} increased by {rise}, not by {expected}{family}");
        }
    }

    /// Asserts the value of an up-down counter.
    ///
    /// # Panics
    /// Panics if it has a different value or does not exist.
    #[track_caller]
    pub fn assert_up_down_counter(&self, name: &str, labels: Labels<'_>, expected: i64) {
        let is = self.later.up_down_counter_with(name, labels);
        let is = held(is.map_err(|_| self.missing(name, labels, Kind::UpDownCounter)));
        if is != expected {
            self.stands_wrong(name, labels, &is, &expected);
        }
    }

    /// Asserts the value of a gauge, info metric or state.
    ///
    /// # Panics
    /// Panics if it has a different value or does not exist.
    #[track_caller]
    pub fn assert_gauge(&self, name: &str, labels: Labels<'_>, expected: f64) {
        let found = self.later.select(name, labels).filter_map(|series| match series.value {
            Value::Gauge(value) => Some(value),
            _ => None,
        });
        let sum = found.reduce(|sum, value| sum + value);
        let is = held(sum.ok_or_else(|| self.missing(name, labels, Kind::Gauge)));
        if is != expected && !(is.is_nan() && expected.is_nan()) {
            self.stands_wrong(name, labels, &is, &expected);
        }
    }

    #[track_caller]
    fn stands_wrong(
        &self,
        name: &str,
        labels: Labels<'_>,
        is: &dyn Display,
        expected: &dyn Display,
    ) {
        let (what, family) = (series_text(name, labels), self.family(name));
        panic!("{what} is {is}, not {expected}{family}");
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
        let found = self.since().histogram_with(name, labels);
        let found = held(found.map_err(|_| self.missing(name, labels, Kind::Histogram)));
        RecordedHistogram::new(series_text(name, labels), found)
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
        let rise = held(self.rise(name, labels));
        let (what, span) = (series_text(name, labels), self.since().span());
        if span.is_zero() {
            panic!(
                "no time passed between the snapshots, so {what}, which increased by {rise}, has \
                 no rate: advance the clock"
            );
        }
        let rate = rise.as_float() / span.as_secs_f64();
        if !per_second.contains(&rate) {
            let family = self.family(name);
            panic!(
                "{what} increased by {rate} per second ({rise} in {span:?}), not by {per_second:?}{family}"
            );
        }
    }

    /// Asserts that the increase of the counter `part`, divided by the increase of `whole`, is in a
    /// range.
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
        let [some, all] = [part, whole].map(|(name, labels)| held(self.rise(name, labels)));
        let [part, whole] = [part, whole].map(|(name, labels)| series_text(name, labels));
        if all.equals(0) {
            panic!(
                "{whole} did not increase, so the share of {part} (which increased by {some}) is undefined"
            );
        }
        let is = some.as_float() / all.as_float();
        if !share.contains(&is) {
            panic!("{part} increased by {some}, {whole} by {all}: a share of {is}, not {share:?}");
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
        let changed = differ::changed(&self.earlier, &self.later);
        let is = |one: &Changed, (name, labels): &(&str, Labels<'_>)| {
            one.name == *name && has_labels(&one.labels, labels)
        };
        let mut unchanged = Vec::new();
        for wanted @ (name, labels) in expected {
            if changed.iter().any(|one| is(one, wanted)) {
                continue;
            }
            if self.later.select(name, labels).next().is_none() {
                panic!("{}", self.missing_of_any(name, labels));
            }
            unchanged.push(series_text(name, labels));
        }
        let is_unexpected = |one: &&Changed| !expected.iter().any(|wanted| is(one, wanted));
        let unexpected: Vec<String> =
            changed.iter().filter(is_unexpected).map(ToString::to_string).collect();
        let wrong: Vec<String> = [
            ("these series changed unexpectedly:", unexpected),
            ("these series were expected to change, but did not:", unchanged),
        ]
        .into_iter()
        .filter(|(_, series)| !series.is_empty())
        .map(|(text, series)| format!("{text}{}", list(series.into_iter())))
        .collect();
        if !wrong.is_empty() {
            panic!("{}", wrong.join("\n"));
        }
    }

    fn rise(&self, name: &str, labels: Labels<'_>) -> Result<Increase, String> {
        let found = match self.later.select(name, &[]).next().map(|one| one.definition.kind) {
            Some(Kind::FloatCounter) => {
                self.since().float_counter_with(name, labels).map(Increase::Float)
            }
            _ => self.since().counter_with(name, labels).map(Increase::Integer),
        };
        found.map_err(|_| self.missing(name, labels, Kind::Counter))
    }

    /// What all series of a metric did, for the end of a message.
    fn family(&self, name: &str) -> String {
        let of = |series: SeriesView<'_>| Changed::of(&self.earlier, &series).to_string();
        format!(":{}", list(self.later.select(name, &[]).map(of)))
    }

    fn missing(&self, name: &str, labels: Labels<'_>, kind: Kind) -> String {
        let what = series_text(name, labels);
        match self.later.select(name, &[]).next().map(|series| series.definition.kind) {
            Some(other) if !is_read_alike(other, kind) => {
                format!("{what} was requested as a {}, but it is a {}", kind.name(), other.name())
            }
            _ => self.missing_of_any(name, labels),
        }
    }

    fn missing_of_any(&self, name: &str, labels: Labels<'_>) -> String {
        differ::missing(&self.earlier, &self.later, name, labels)
    }
}

/// Whether the same assertions apply to both kinds.
fn is_read_alike(left: Kind, right: Kind) -> bool {
    left == right || [is_counter, is_gauge, is_histogram].iter().any(|is| is(left) && is(right))
}

/// The value, or a panic with the message at the caller's line.
#[track_caller]
pub(super) fn held<T>(checked: Result<T, String>) -> T {
    match checked {
        Ok(value) => value,
        Err(message) => panic!("{message}"),
    }
}
