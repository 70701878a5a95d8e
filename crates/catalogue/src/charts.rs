//! Adapts declared panels to the stores that answer them. The built-in dashboard, `tacho top` and
//! the generated Grafana dashboards all draw the result.

use tachometer_engine::Kind;
use tachometer_engine::declare::scan::is_of_name;
use tachometer_engine::declare::{Panel, Series, Target, WINDOW};

/// The number of events that the counter `SELECTOR` gained in `RANGE`, in PromQL that any backend
/// evaluates. `counts.js` of the built-in dashboard has the same lines.
///
/// `increase` extrapolates to the edges of its window, which turns one event into up to three.
/// The alternatives are, in this order:
///
/// 1. The difference from the sample before the window, or from zero if a reset followed that.
/// 2. The whole value of a series that began in the window at zero. Only `increase` knows that it
///    did, and is then no less than the value.
/// 3. The difference from the first sample of any other series that began in the window.
/// 4. With a reset in the window, only `increase` adds up the parts. It extends n samples by less
///    than 1.1 intervals at each end, so it adds less than one event to a count of at most
///    (n + 1.2) / 2.2. A larger count is unknown, and has no value.
pub const EXACT_COUNT: [&str; 4] = [
    "((SELECTOR - (SELECTOR offset RANGE) * ((SELECTOR offset RANGE) <= bool min_over_time(SELECTOR[RANGE]))",
    "or SELECTOR + 0 <= increase(SELECTOR[RANGE])",
    "or SELECTOR - min_over_time(SELECTOR[RANGE])) unless resets(SELECTOR[RANGE]) > 0",
    "or floor(increase(SELECTOR[RANGE]) + 0.000001) <= (count_over_time(SELECTOR[RANGE]) + 1.2) / 2.2)",
];

/// Returns the [`EXACT_COUNT`] of the integer `counter` in `range`.
#[inline]
pub fn exact_count(counter: &str, range: &str) -> String {
    EXACT_COUNT.join(" ").replace("RANGE", range).replace("SELECTOR", counter)
}

/// Replaces each `increase` of a selector in `expression` with its [`exact_count`].
///
/// This is the last step for a panel's own queries, because the dashboard combines them as declared.
/// It is not for the queries of a panel's alerts, which must show what their rules evaluate.
#[inline]
pub fn with_exact_counts(expression: &str) -> String {
    const CALL: &str = "increase(";
    let (mut exact, mut rest) = (String::new(), expression);
    while let Some((before, arguments)) = rest.split_once(CALL) {
        exact += before;
        rest = arguments;
        match split_range(arguments).filter(|_| !before.ends_with(is_of_name)) {
            Some((selector, range, after)) => {
                exact += &exact_count(selector, range);
                rest = after;
            }
            None => exact += CALL,
        }
    }
    exact + rest
}

/// Returns PromQL for the [`EXACT_COUNT`] of `counter` in `range`, or for the estimate of `increase`
/// if the count is unknown. An alert or a ranking must not miss a series for having many events.
#[inline]
pub fn count_or_estimate(counter: &str, range: &str) -> String {
    format!("{} or increase({counter}[{range}])", exact_count(counter, range))
}

/// Returns PromQL for the events of `counter` in 5 minutes, counting from zero if the series is
/// younger than that. A counter of rare events may not exist until its first event.
#[inline]
pub fn events_in_5m(counter: &str) -> String {
    format!("({counter} unless {counter} offset 5m) or {}", count_or_estimate(counter, "5m"))
}

/// Splits `name{matchers}[range])rest` into the selector, the range and the rest.
#[inline]
fn split_range(text: &str) -> Option<(&str, &str, &str)> {
    let mut end = text.find(|c| !is_of_name(c)).filter(|end| *end > 0)?;
    if text[end..].starts_with('{') {
        end = text.find('}')? + 1;
    }
    let (range, rest) = text[end..].strip_prefix('[')?.split_once(']')?;
    Some((&text[..end], range, rest.strip_prefix(')')?))
}

/// Returns the name that Prometheus's OTLP receiver gives `series`, if that is another one. It adds
/// `_total` to a counter that lacks it.
#[inline]
pub fn name_after_otlp(series: &Series) -> Option<String> {
    let name = series.full_name();
    let is_counter = matches!(series.kind(), Kind::Counter | Kind::FloatCounter);
    (is_counter && !name.ends_with("_total")).then(|| format!("{name}_total"))
}

/// Returns the panels of `series`, which take its rate under its [`name_after_otlp`] too.
#[inline]
pub fn panels(series: &Series) -> Vec<Panel> {
    let mut panels = series.panels();
    if let Some(renamed) = name_after_otlp(series) {
        let rate = format!("rate({}[{WINDOW}])", series.full_name());
        let targets = panels.iter_mut().flat_map(|panel| &mut panel.targets);
        for target in targets.filter(|target| target.expression(WINDOW) == rate) {
            *target = Target::new(format!("{rate} or rate({renamed}[{WINDOW}])"), target.legend);
        }
    }
    panels
}
