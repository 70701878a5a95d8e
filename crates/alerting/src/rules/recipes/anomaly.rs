//! Anomalies: z-scores against a trailing window.

use super::Severity;
use super::draft::Draft;
use super::error::SettingError;
use super::expr::{self, Subject};
use std::time::Duration;

/// Detects values that are more than a given number of standard deviations from the mean of a
/// trailing window.
///
/// The window ends [`offset`](Anomaly::offset) ago, so the current value is not part of its own
/// baseline. A series is only considered if it already had a sample at the start of the window. If
/// the series was constant during the window, its standard deviation is zero and no alert fires
/// unless a [`floor`](Anomaly::floor) is set.
///
/// A lasting anomaly eventually becomes part of the window and stops being anomalous. Near that
/// point, noise can make the alert flap, so set [`keep_firing`](super::Recipe::keep_firing) on the
/// recipe. The return to normal is then itself an anomaly in the opposite direction.
///
/// ```
/// use std::time::Duration;
/// use tachometer::rules::recipes::{Anomaly, Recipe};
/// let queue = Anomaly::of("queue_length", Duration::from_secs(600)).above(4.0).floor(2.0);
/// let rules = Recipe::anomaly("QueueUnusual", queue).rules()?;
/// assert_eq!(
///     rules[0].query().text(),
///     "(queue_length - avg_over_time(queue_length[10m] offset 1m)) \
///      / clamp_min(stddev_over_time(queue_length[10m] offset 1m), 2) > 4 and queue_length offset 11m"
/// );
/// # Ok::<(), tachometer::rules::recipes::RecipeError>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Anomaly {
    expression: String,
    window: Duration,
    offset: Duration,
    /// The threshold, in standard deviations from the mean.
    z: f64,
    direction: Direction,
    /// The minimum standard deviation.
    floor: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Direction {
    Either,
    Above,
    Below,
}

impl Anomaly {
    /// Detects values of `expression` that are more than 4 standard deviations from the mean of the
    /// `window` that ended one minute ago.
    ///
    /// The expression can be a gauge selector or any expression that returns a vector, such as
    /// `rate(requests_total[1m])` for a counter. An expression other than a selector is evaluated
    /// at up to 60 points in the window.
    pub fn of(expression: impl Into<String>, window: Duration) -> Anomaly {
        Anomaly {
            expression: expression.into(),
            window,
            offset: Duration::from_secs(60),
            z: 4.0,
            direction: Direction::Either,
            floor: None,
        }
    }

    /// Detects values more than `z` standard deviations above or below the mean.
    pub fn beyond(self, z: f64) -> Self {
        Anomaly { z, direction: Direction::Either, ..self }
    }

    /// Detects values more than `z` standard deviations above the mean.
    pub fn above(self, z: f64) -> Self {
        Anomaly { z, direction: Direction::Above, ..self }
    }

    /// Detects values more than `z` standard deviations below the mean.
    pub fn below(self, z: f64) -> Self {
        Anomaly { z, direction: Direction::Below, ..self }
    }

    tachometer_engine::setters! {
        /// Sets how long ago the window ends. Defaults to one minute. An anomaly that lasts longer
        /// becomes part of the window.
        offset(offset: Duration) => offset;
        /// Sets a minimum standard deviation, so that small changes after a quiet window are not
        /// reported as anomalies.
        floor(floor: f64) => floor;
    }

    pub(super) fn draft(&self) -> Result<Draft, SettingError> {
        let subject = Subject::new("expression", &self.expression)?;
        let window = expr::format_window("window", self.window)?;
        if !(self.z > 0.0 && self.z.is_finite()) {
            let problem = "the number of standard deviations must be greater than 0";
            return Err(("z", format!("{}: {problem}", self.z)));
        }

        let window_start_offset = self.window.saturating_add(self.offset);
        let range = subject.range(self.window, self.offset)?;
        let value_at_start = subject.value_ago(window_start_offset)?;
        let value = subject.current_value();
        let mean = format!("avg_over_time({range})");
        let deviation = format!("stddev_over_time({range})");
        let (side, distance) = match self.direction {
            Direction::Either => ("from", format!("abs({value} - {mean})")),
            Direction::Above => ("above", format!("({value} - {mean})")),
            Direction::Below => ("below", format!("({mean} - {value})")),
        };
        let deviation = match self.floor {
            // Filter out a deviation of 0, to avoid dividing by it.
            None => format!("({deviation} > 0)"),
            Some(floor) if floor > 0.0 && floor.is_finite() => {
                format!("clamp_min({deviation}, {floor})")
            }
            Some(floor) => {
                return Err(("floor", format!("{floor}: the deviation must be greater than 0")));
            }
        };
        Ok(Draft::alert(
            Severity::Warning,
            format!("{distance} / {deviation} > {} and {value_at_start}", self.z),
            format!("{} is unusual", subject.escaped_text()),
            format!(
                "The value is {{{{ $value | printf \"%.1f\" }}}} standard deviations {side} the \
                 mean of the previous {window}."
            ),
        ))
    }
}
