//! Over how long rates are taken: a window must have some of the samples that are kept of that time. A history has fine rows of the last
//! minutes and coarser ones before, and a server elsewhere has what it scraped.

use std::collections::HashSet;
use std::time::Duration;
use tachometer_query::syntax::Inspect;
use tachometer_query::{Content, METRIC_NAME, MatchOp, Matcher, Query, Series, Source};

/// What a window is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shown {
    /// Rates on a line: one sample may be missing, or late, and none is left out between two points.
    Line,
    /// A column of a heat map, which should have no values of the one before.
    Column,
}

/// Series of a metric that are looked at.
const SERIES: usize = 4;
/// Tiers of a history, each of which a longer window may need.
const TIERS: usize = 4;
/// Scraped series are examined over at least this many milliseconds, because a shorter time may not have two scrapes.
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
    let named = Matcher::new(METRIC_NAME, MatchOp::Equal, metric).ok();
    // One that evaluates by itself would have to send all of its samples.
    let named = named.filter(|_| !source.evaluates());
    let apart = |from_ms| {
        let found = named
            .as_ref()
            .and_then(|named| apart(source, std::slice::from_ref(named), (from_ms, end_ms)));
        found.unwrap_or_default()
    };
    fitting(apart, start_ms, step, Shown::Line)
}

/// The window that fits times from `start_ms` on that are `step` apart, where samples from a time on are as far apart as `apart` says.
pub(crate) fn fitting(
    apart: impl Fn(i64) -> Duration,
    start_ms: i64,
    step: Duration,
    shown: Shown,
) -> Duration {
    let mut window = Duration::ZERO;
    // A longer window begins earlier, where there may be fewer samples.
    for _ in 0..TIERS {
        let apart = apart(start_ms.saturating_sub(window.as_millis() as i64));
        let fitting = match shown {
            Shown::Line => (step + apart).max(apart * 4),
            Shown::Column => step.max(apart * 3),
        };
        if fitting <= window {
            break;
        }
        window = fitting;
    }
    window
}

/// How far apart the samples are that a query reads of these series, if there are some.
pub(crate) fn apart(
    source: &dyn Source,
    matchers: &[Matcher],
    (from_ms, to_ms): (i64, i64),
) -> Option<Duration> {
    let series = source.select(matchers, from_ms, to_ms).ok()?;
    series.iter().take(SERIES).filter_map(|one| of_series(&**one, from_ms, to_ms)).min()
}

/// Returns the longest usual distance between samples among the targets whose series `query` reads over a range.
pub(crate) fn widest(
    source: &dyn Source,
    query: &Query,
    (from_ms, to_ms): (i64, i64),
) -> Option<Duration> {
    let from_ms = from_ms.min(to_ms.saturating_sub(SCRAPE_LOOKBACK_MS));
    let mut widest = None;
    query.any_selector(|matchers, back_ms| {
        let all = (back_ms > 0).then(|| source.select(matchers, from_ms, to_ms).ok());
        let all = all.flatten().unwrap_or_default();
        // All series of a target have the same interval, so one that has enough samples stands for the others.
        let mut targets = HashSet::new();
        for series in &all {
            let target = ["instance", "source"].map(|name| series.labels().get(name));
            if !targets.contains(&target)
                && let Some(apart) = of_series(&**series, from_ms, to_ms)
            {
                targets.insert(target);
                widest = widest.max(Some(apart));
            }
        }
        widest.is_some()
    });
    widest
}

fn of_series(series: &dyn Series, from_ms: i64, to_ms: i64) -> Option<Duration> {
    if series.content() == Content::Histograms {
        let all = series.increase(from_ms, to_ms)?;
        let mean = (all.last_ms - all.first_ms).checked_div(all.samples as i64 - 1)?;
        return usual(&[(0, 0.0), (mean, 0.0)]);
    }
    let mut floats = Vec::new();
    series.floats(from_ms, to_ms, &mut floats);
    usual(&floats)
}

/// The usual distance of samples, as people set it: in whole seconds, or tenths of one.
pub(crate) fn usual(samples: &[(i64, f64)]) -> Option<Duration> {
    let mut gaps: Vec<i64> = samples.windows(2).map(|pair| pair[1].0 - pair[0].0).collect();
    gaps.sort_unstable();
    let gap = *gaps.get(gaps.len() / 2)?;
    let unit = if gap < 950 { 100 } else { 1_000 };
    let ms = ((gap + unit / 2) / unit * unit).max(unit);
    u64::try_from(ms).ok().map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_distance_is_that_of_most_samples() {
        let of = |times: &[i64]| {
            let samples: Vec<_> = times.iter().map(|time| (*time, 0.0)).collect();
            usual(&samples).map(|gap| gap.as_millis())
        };
        assert_eq!(of(&[]), None);
        assert_eq!(of(&[5]), None);
        assert_eq!(of(&[0, 15_002]), Some(15_000));
        assert_eq!(of(&[0, 1_004, 2_001, 3_010, 60_000, 61_003]), Some(1_000));
        assert_eq!(of(&[0, 203, 399, 601]), Some(200));
        assert_eq!(of(&[0, 3, 5]), Some(100));
    }

    #[test]
    fn a_window_has_samples_where_it_begins_too() {
        let seconds = Duration::from_secs;
        // Fine up to time 0, and coarse before.
        let apart = |from_ms| if from_ms < 0 { seconds(15) } else { seconds(1) };
        let fit = |start_ms, step, shown| fitting(apart, start_ms, seconds(step), shown).as_secs();
        assert_eq!(fit(60_000, 1, Shown::Line), 4);
        assert_eq!(fit(60_000, 12, Shown::Line), 13);
        assert_eq!(fit(60_000, 1, Shown::Column), 3);
        // The first window would begin where there is only every fifteenth second.
        assert_eq!(fit(2_000, 1, Shown::Line), 60);
        assert_eq!(fit(-60_000, 12, Shown::Line), 60);
        assert_eq!(fit(-60_000, 288, Shown::Line), 303);
        assert_eq!(fit(-60_000, 288, Shown::Column), 288);
    }
}
