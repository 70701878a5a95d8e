//! Recipes that consist of a single comparison.

use super::draft::Draft;
use super::error::SettingError;
use super::expr::{self, Subject};
use super::{Bound, Recipe, Severity};
use std::time::Duration;

impl Recipe {
    /// Alerts on each series of `expression` whose value crosses `bound`. The default severity is
    /// warning.
    pub fn threshold(
        name: impl Into<String>,
        expression: impl Into<String>,
        bound: Bound,
    ) -> Recipe {
        Recipe::new(name, || {
            let expression = expression.into();
            let subject = Subject::new("expression", &expression)?;
            Ok(Draft::alert(
                Severity::Warning,
                format!("{} {}", subject.current_value(), comparison(bound)?),
                format!("{} is {}", subject.escaped_text(), describe(bound)),
                format!("{{{{ $value | humanize }}}} is {} {}.", describe(bound), bound.value()),
            ))
        })
    }

    /// Alerts on each series that `expression` returns, regardless of its value. The default
    /// severity is warning.
    pub fn condition(name: impl Into<String>, expression: impl Into<String>) -> Recipe {
        Recipe::new(name, || {
            let expression = expression.into();
            let subject = Subject::new("expression", &expression)?;
            Ok(Draft::alert(
                Severity::Warning,
                subject.text.to_owned(),
                format!("{} holds", subject.escaped_text()),
                "Its value is {{ $value | humanize }}.".to_owned(),
            ))
        })
    }

    /// Alerts on each counter that matches the selector `series` and whose per-second rate over
    /// `window` crosses `bound`. The default severity is warning.
    ///
    /// A counter that does not change has a rate of 0, and counter resets do not count as
    /// decreases. The window must contain two samples, so it should be at least twice the sample
    /// interval. An alert for a low rate fires only if the counter already had a sample at the
    /// start of the window.
    pub fn rate_of_change(
        name: impl Into<String>,
        series: impl Into<String>,
        window: Duration,
        bound: Bound,
    ) -> Recipe {
        // The rate is underestimated until the counter's samples span the whole window, which would
        // trigger an alert for a low rate.
        let needs_full_window = matches!(bound, Bound::Below(_) | Bound::AtMost(_));
        // Require a selector, because a rate of rates would treat every decrease as a reset.
        Recipe::new(name, || {
            let series = series.into();
            let subject = Subject::selector("series", &series)?;
            change_draft("rate", subject, window, bound, needs_full_window)
        })
    }

    /// Alerts on each gauge that matches `series` and whose per-second slope over `window` crosses
    /// `bound`. The default severity is warning.
    ///
    /// The slope is a least-squares fit. `series` can be a selector or an expression; an expression
    /// is evaluated at up to 60 points in the window.
    ///
    /// A longer window detects slower drift and is less sensitive to noise. A series is only
    /// considered if it already had a sample at the start of the window.
    pub fn drift(
        name: impl Into<String>,
        series: impl Into<String>,
        window: Duration,
        bound: Bound,
    ) -> Recipe {
        // Wait for a full window, because the slope of the first few samples is meaningless.
        let needs_full_window = true;
        Recipe::new(name, || {
            let series = series.into();
            let subject = Subject::new("series", &series)?;
            change_draft("deriv", subject, window, bound, needs_full_window)
        })
    }

    /// Alerts if no series that matches the selector `series` had a sample within `window`. The
    /// default severity is critical.
    ///
    /// The alert carries the labels of the selector's `=` matchers.
    pub fn absence(name: impl Into<String>, series: impl Into<String>, window: Duration) -> Recipe {
        Recipe::new(name, || {
            let series = series.into();
            let subject = Subject::selector("series", &series)?;
            let window_text = expr::format_window("window", window)?;
            Ok(Draft::alert(
                Severity::Critical,
                format!("absent_over_time({})", subject.range(window, Duration::ZERO)?),
                format!("{} is absent", subject.escaped_text()),
                format!("The metric has had no sample for {window_text}."),
            ))
        })
    }

    /// Alerts on each series that matches the selector `series` and had a sample within `window`,
    /// but has no current sample. The alert lasts as long as both are true. The default severity is
    /// warning.
    ///
    /// A series that ends with a staleness marker, as those from the history and from scrapes do,
    /// disappears immediately. Any other series disappears after the lookback period of 5 minutes,
    /// so the window should be longer than that.
    pub fn vanished(
        name: impl Into<String>,
        series: impl Into<String>,
        window: Duration,
    ) -> Recipe {
        Recipe::new(name, || {
            let series = series.into();
            let subject = Subject::selector("series", &series)?;
            let window_text = expr::format_window("window", window)?;
            let range = subject.range(window, Duration::ZERO)?;
            Ok(Draft::alert(
                Severity::Warning,
                format!("present_over_time({range}) unless {}", subject.current_value()),
                format!("A series of {} has disappeared", subject.escaped_text()),
                format!("The series had samples within the last {window_text}, but has none now."),
            ))
        })
    }

    /// Creates an alert that always fires, with severity `none`. If it stops arriving, rule
    /// evaluation or notification delivery is broken.
    pub fn dead_mans_switch(name: impl Into<String>) -> Recipe {
        let summary = "Alerts are evaluated and sent".to_owned();
        let description = "This alert always fires. If it stops arriving, other alerts are not being delivered either.";
        let expr = "vector(1)".to_owned();
        Recipe::new(name, || {
            Ok(Draft::alert(Severity::None, expr, summary, description.to_owned()))
        })
    }

    /// Alerts if the selector `series` has had no sample for longer than `age`. The default
    /// severity is critical.
    ///
    /// Choose a series that always has samples, such as `tachometer_generations_total`.
    /// `age` must be longer than the sample interval, which is the engine's interval or the
    /// Prometheus scrape interval.
    ///
    /// This alert only works if rules are still evaluated while the engine is stuck; see
    /// [`Rules::evaluate`](crate::rules::Rules::evaluate).
    pub fn stale_data(name: impl Into<String>, series: impl Into<String>, age: Duration) -> Recipe {
        Recipe::new(name, || {
            let series = series.into();
            let subject = Subject::selector("series", &series)?;
            let age_text = expr::format_window("age", age)?;
            Ok(Draft::alert(
                Severity::Critical,
                format!("absent_over_time({})", subject.range(age, Duration::ZERO)?),
                "The metrics are stale".to_owned(),
                format!(
                    "{} has had no new sample for {age_text}, so other alerts are based on old data.",
                    subject.escaped_text()
                ),
            ))
        })
    }
}

/// Drafts an alert that compares `function` of the subject over `window` with `bound`, such as
/// `rate(x[1m]) > 5`. With `needs_full_window`, the alert ignores series that had no sample at the
/// start of the window.
fn change_draft(
    function: &str,
    subject: Subject<'_>,
    window: Duration,
    bound: Bound,
    needs_full_window: bool,
) -> Result<Draft, SettingError> {
    let window_text = expr::format_window("window", window)?;
    let range = subject.range(window, Duration::ZERO)?;
    let mut expr = format!("{function}({range}) {}", comparison(bound)?);
    if needs_full_window {
        expr += &format!(" and {}", subject.value_ago(window)?);
    }
    Ok(Draft::alert(
        Severity::Warning,
        expr,
        format!("{} changes too fast or too slowly", subject.escaped_text()),
        format!(
            "The value changed by {{{{ $value | humanize }}}} per second over {window_text}, which is {} {}.",
            describe(bound),
            bound.value()
        ),
    ))
}

/// Formats the operator and the right operand of a comparison.
fn comparison(bound: Bound) -> Result<String, SettingError> {
    Ok(format!("{} {}", bound.operator(), expr::format_number("bound", bound.value())?))
}

fn describe(bound: Bound) -> &'static str {
    match bound {
        Bound::Above(_) => "above",
        Bound::AtLeast(_) => "at or above",
        Bound::Below(_) => "below",
        Bound::AtMost(_) => "at or below",
    }
}
