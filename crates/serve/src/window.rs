//! Chooses the window of a rate, such as the `1m` in `rate(x[1m])`. A window must contain enough
//! samples, but the spacing of samples varies. The history keeps recent samples
//! at a finer resolution than old ones, and a remote server has its own scrape interval.

use std::collections::HashSet;
use std::time::Duration;
use tachometer_query::syntax::Inspect;
use tachometer_query::{Content, METRIC_NAME, MatchOp, Matcher, Query, Series, Source, interval};
use tachometer_support::late::WINDOW_INTERVALS;

/// The kind of chart that a window is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Chart {
    /// A line of rates. The window tolerates one missing or late sample, and leaves no gap between
    /// points.
    Line,
    /// A heat map column. It begins with the previous column's last sample, so that no value falls
    /// between the two, and overlaps it no more than necessary.
    Column,
}

/// The maximum number of series to examine for the sample spacing.
pub(crate) const PROBED_SERIES: usize = 4;
/// The maximum number of times to widen a window. A wider window may reach into an older tier of
/// the history, whose samples are further apart, and must then be widened again.
const MAX_WIDENINGS: usize = 4;
/// The shortest period over which to measure the spacing of scraped series. A shorter period may
/// contain fewer than two scrapes.
pub(crate) const SCRAPE_LOOKBACK_MS: i64 = 5 * 60_000;

/// Returns a range duration suitable for applying `rate` and similar functions to `metric`.
/// Requires the `promql` feature.
///
/// The window is long enough to contain sufficient samples at every time from `start_ms` to
/// `end_ms`, and to leave no gaps between evaluations that are `step` apart. Returns `step` if the
/// source has no samples of the metric or evaluates queries itself.
///
/// The listener replaces `$window` in a query with such a duration.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Engine, History, ManualClock, Registry, serve};
/// let registry = Registry::new();
/// let commits = registry.counter("commits_total", "Commits.")?;
/// let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let (second, minute) = (Duration::from_secs(1), Duration::from_secs(60));
/// let history = History::builder().tier(second, 5 * minute).tier(minute, 600 * minute).start(&engine)?;
/// for _ in 0..3_600 {
///     commits.inc();
///     clock.advance(second);
///     engine.refresh();
/// }
/// let now = 1_700_003_600_000;
/// let window = |minutes: i64| serve::rate_window(&history, "commits_total", (now - minutes * 60_000, now), second);
/// assert_eq!((window(3), window(30)), (4 * second, 4 * minute));
/// # Ok::<(), tachometer::Error>(())
/// ```
pub fn rate_window(
    source: &dyn Source,
    metric: &str,
    (start_ms, end_ms): (i64, i64),
    step: Duration,
) -> Duration {
    // Do not measure the spacing in a source that evaluates queries remotely, because the source
    // would have to send all of the metric's samples.
    if source.evaluates() {
        return step;
    }
    let Some(matchers) = equality_matchers([(METRIC_NAME, metric)]) else { return step };
    let spacing_from =
        |from_ms| min_spacing(source, &matchers, from_ms, end_ms).unwrap_or_default();
    fit_window(spacing_from, start_ms, step, Chart::Line)
}

/// Returns an equality matcher for each name and value in `labels`, or `None` if any is invalid.
pub(crate) fn equality_matchers<'a>(
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Option<Vec<Matcher>> {
    labels.into_iter().map(|(name, value)| Matcher::new(name, MatchOp::Equal, value).ok()).collect()
}

/// Returns a window for evaluations that are `step` apart from `start_ms` on. `spacing_from`
/// returns the spacing of the samples after a given time.
pub(crate) fn fit_window(
    mut spacing_from: impl FnMut(i64) -> Duration,
    start_ms: i64,
    step: Duration,
    chart: Chart,
) -> Duration {
    let mut window = Duration::ZERO;
    // A longer window starts earlier, where samples may be sparser.
    for _ in 0..MAX_WIDENINGS {
        let spacing = spacing_from(start_ms.saturating_sub(window.as_millis() as i64));
        // A rate needs two samples. A window of three or four times the spacing leaves a margin for
        // late or missing samples.
        let min_window = match chart {
            Chart::Line => (step + spacing).max(spacing * WINDOW_INTERVALS),
            Chart::Column => (step + spacing).max(spacing * 3),
        };
        if min_window <= window {
            break;
        }
        window = min_window;
    }
    window
}

/// Returns the smallest sample spacing among the first few matching series.
pub(crate) fn min_spacing(
    source: &dyn Source,
    matchers: &[Matcher],
    from_ms: i64,
    to_ms: i64,
) -> Option<Duration> {
    let series = source.select(matchers, from_ms, to_ms).ok()?;
    let probed = series.iter().take(PROBED_SERIES);
    probed.filter_map(|series| series_spacing(&**series, from_ms, to_ms)).min()
}

/// Returns the largest sample spacing among the scrape targets whose series `query` reads with a
/// range selector.
pub(crate) fn max_spacing(
    source: &dyn Source,
    query: &Query,
    from_ms: i64,
    to_ms: i64,
) -> Option<Duration> {
    let from_ms = from_ms.min(to_ms.saturating_sub(SCRAPE_LOOKBACK_MS));
    let mut max_spacing = None;
    for (matchers, lookback_ms) in query.selectors() {
        // Skip a selector that has no range or offset into the past.
        if lookback_ms <= 0 {
            continue;
        }
        let selected = source.select(matchers, from_ms, to_ms).unwrap_or_default();
        // All series of a target have the same interval, so measure only the target's first series
        // that has enough samples.
        let mut targets = HashSet::new();
        for series in &selected {
            let target = ["instance", "source"].map(|name| series.labels().get(name));
            if !targets.contains(&target)
                && let Some(spacing) = series_spacing(&**series, from_ms, to_ms)
            {
                targets.insert(target);
                max_spacing = max_spacing.max(Some(spacing));
            }
        }
    }
    max_spacing
}

/// Returns the typical spacing of a series' samples, or `None` if there are fewer than two.
fn series_spacing(series: &dyn Series, from_ms: i64, to_ms: i64) -> Option<Duration> {
    if series.content() == Content::Histograms {
        // The mean must do, because reading the time of each histogram would decode them all.
        let increase = series.increase(from_ms, to_ms)?;
        let span_ms = increase.last_ms - increase.first_ms;
        return span_ms.checked_div(increase.samples as i64 - 1).map(interval::round);
    }
    let mut floats = Vec::new();
    series.floats(from_ms, to_ms, &mut floats);
    typical_spacing(&floats)
}

/// Returns the rounded interval of `samples`.
pub(crate) fn typical_spacing(samples: &[(i64, f64)]) -> Option<Duration> {
    interval::estimate_ms(samples.iter().map(|(time_ms, _)| *time_ms)).map(interval::round)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typical_spacing_is_the_rounded_median() {
        let spacing_ms = |times: &[i64]| {
            let samples: Vec<_> = times.iter().map(|time| (*time, 0.0)).collect();
            typical_spacing(&samples).map(|gap| gap.as_millis())
        };
        assert_eq!(spacing_ms(&[]), None);
        assert_eq!(spacing_ms(&[5]), None);
        assert_eq!(spacing_ms(&[0, 15_002]), Some(15_000));
        assert_eq!(spacing_ms(&[0, 1_004, 2_001, 3_010, 60_000, 61_003]), Some(1_000));
        assert_eq!(spacing_ms(&[0, 203, 399, 601]), Some(200));
        assert_eq!(spacing_ms(&[0, 3, 5]), Some(100));
    }

    #[test]
    fn max_spacing_covers_every_range_selector() {
        let source = test_support::promql::memory::MemorySource::default()
            .with(&[("__name__", "fast")], &[(0, 0.0), (1_000, 0.0)])
            .with(&[("__name__", "slow")], &[(0, 0.0), (60_000, 0.0)]);
        for (text, seconds) in [
            ("rate(fast[1m]) / rate(slow[1m])", 60),
            ("rate(slow[1m]) / rate(fast[1m])", 60),
            ("rate(fast[1m]) / slow", 1),
        ] {
            let spacing = max_spacing(&source, &Query::parse(text).unwrap(), 0, 60_000);
            assert_eq!(spacing, Some(Duration::from_secs(seconds)), "{text}");
        }
    }

    #[test]
    fn window_accounts_for_the_spacing_at_its_start() {
        let seconds = Duration::from_secs;
        // The spacing is 15 s before time 0, and 1 s after it.
        let spacing_from = |from_ms| if from_ms < 0 { seconds(15) } else { seconds(1) };
        let fit = |start_ms, step, chart| {
            fit_window(spacing_from, start_ms, seconds(step), chart).as_secs()
        };
        // Both need `step + spacing`, a line at least `4 * spacing`, and a column `3 * spacing`.
        assert_eq!(fit(60_000, 1, Chart::Line), 4);
        assert_eq!(fit(60_000, 12, Chart::Line), 13);
        assert_eq!(fit(60_000, 1, Chart::Column), 3);
        // These windows start before time 0, so the spacing is 15 s.
        assert_eq!(fit(2_000, 1, Chart::Line), 60);
        assert_eq!(fit(-60_000, 12, Chart::Line), 60);
        assert_eq!(fit(-60_000, 288, Chart::Line), 303);
        assert_eq!(fit(-60_000, 288, Chart::Column), 303);
    }
}
