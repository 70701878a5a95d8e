//! Alerts on how fast an error budget is consumed, over several pairs of windows: the "multiwindow,
//! multi-burn-rate alerts" of the Site Reliability Workbook (chapter 5).

use super::Severity;
use super::draft::{AlertDraft, Draft};
use super::error::SettingError;
use super::expr::{self, Subject};
use std::time::Duration;
use tachometer_query::is_label_name;
use tachometer_support::defaults::DEFAULT_HISTORY_TIERS;

/// A service level objective, with limits on how fast its error budget may be consumed.
///
/// The error budget is the fraction of events that may fail: an objective of 99.9% leaves 0.1%. A
/// burn rate of 1 consumes the budget in exactly the objective's period (30 days in the Site
/// Reliability Workbook). A burn rate of 14.4 consumes 2% of the budget in an hour.
///
/// Each pair of windows produces one alert, which fires when the error ratio in both windows
/// exceeds `burn rate × budget`. The long window shows that the errors are significant. The short
/// window shows that they are still occurring, so the alert resolves soon after they stop.
///
/// A window that is longer than the [retention](BurnRate::kept) would be only partly filled with
/// data, so pairs with such windows are omitted. The default retention of one day fits three of the
/// workbook's four pairs.
///
/// ```
/// use tachometer::rules::recipes::{BurnRate, Recipe};
/// let errors = BurnRate::of(r#"requests_total{result="error"}"#, "requests_total", 0.999);
/// let rules = Recipe::burn_rate("RequestErrors", errors).rules()?;
/// let text = |index: usize| (rules[index].name(), rules[index].query().text());
/// assert_eq!(
///     text(0),
///     (
///         "request_errors:error_ratio:rate1h",
///         r#"sum(rate(requests_total{result="error"}[1h])) / sum(rate(requests_total[1h]))"#
///     )
/// );
/// let last = text(6);
/// assert_eq!(rules.len(), 9, "six ratios, three alerts");
/// assert_eq!(
///     last,
///     (
///         "RequestErrors",
///         "request_errors:error_ratio:rate1h > 0.0144 and request_errors:error_ratio:rate5m > 0.0144"
///     )
/// );
/// # Ok::<(), tachometer::rules::recipes::RecipeError>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct BurnRate {
    errors: String,
    total: String,
    objective: f64,
    /// The labels whose values are tracked separately.
    by: Vec<String>,
    /// The pairs that replace [`BURN_WINDOWS`].
    custom_pairs: Option<Vec<BurnWindows>>,
    /// The retention of the source that the rules read.
    retention: Duration,
}

/// A pair of windows, and the burn rate that triggers an alert when exceeded in both.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BurnWindows {
    /// The burn rate, as a multiple of the rate that the objective allows.
    pub factor: f64,
    /// The long window, which shows that the errors are significant.
    pub long: Duration,
    /// The short window, which shows that the errors are still occurring.
    pub short: Duration,
    /// The severity of the alert.
    pub severity: Severity,
}

/// The window pairs from the Site Reliability Workbook: 2% of a month's budget in an hour, 5% in 6
/// hours, 10% in a day and 10% in 3 days.
///
/// The first two are meant to page someone; the others can wait for working hours.
pub const BURN_WINDOWS: [BurnWindows; 4] = [
    windows(14.4, 60, 5, Severity::Critical),
    windows(6.0, 6 * 60, 30, Severity::Critical),
    windows(3.0, 24 * 60, 2 * 60, Severity::Warning),
    windows(1.0, 72 * 60, 6 * 60, Severity::Warning),
];

const fn windows(factor: f64, long_mins: u64, short_mins: u64, severity: Severity) -> BurnWindows {
    let long = Duration::from_secs(60 * long_mins);
    let short = Duration::from_secs(60 * short_mins);
    BurnWindows { factor, long, short, severity }
}

impl BurnRate {
    /// Creates an objective that at least the fraction `objective` of all events succeed (0.999 for
    /// 99.9%).
    ///
    /// `errors` selects the counters of failed events, and `total` selects the counters of all
    /// events, including failed ones.
    pub fn of(errors: impl Into<String>, total: impl Into<String>, objective: f64) -> BurnRate {
        BurnRate {
            errors: errors.into(),
            total: total.into(),
            objective,
            by: Vec::new(),
            custom_pairs: None,
            // The retention of the history's last and longest tier.
            retention: DEFAULT_HISTORY_TIERS[DEFAULT_HISTORY_TIERS.len() - 1].1,
        }
    }

    /// Tracks the objective separately for each combination of values of `labels`. By default, all
    /// events are combined.
    pub fn by<S: Into<String>>(mut self, labels: impl IntoIterator<Item = S>) -> Self {
        self.by = labels.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the window pairs to use instead of [`BURN_WINDOWS`].
    pub fn windows(self, pairs: impl IntoIterator<Item = BurnWindows>) -> Self {
        BurnRate { custom_pairs: Some(pairs.into_iter().collect()), ..self }
    }

    /// Sets the retention of the source that the rules are evaluated against. Defaults to one day,
    /// like the history.
    ///
    /// Default pairs with a longer window are omitted. A custom pair with a longer window is an
    /// error.
    pub fn kept(mut self, retention: Duration) -> Self {
        self.retention = retention;
        self
    }

    pub(super) fn draft(&self, name: &str) -> Result<Draft, SettingError> {
        let errors = Subject::selector("errors", &self.errors)?;
        let total = Subject::selector("total", &self.total)?;
        if !(self.objective > 0.0 && self.objective < 1.0) {
            let reason = format!(
                "{}: the objective must be greater than 0 and less than 1, such as 0.999 for 99.9 %",
                self.objective
            );
            return Err(("objective", reason));
        }
        if let Some(label) = self.by.iter().find(|label| !is_label_name(label)) {
            return Err(("by", format!("{label:?} is not a valid label name")));
        }

        let budget = 1.0 - self.objective;
        let sum = if self.by.is_empty() {
            "sum".to_owned()
        } else {
            format!("sum by ({}) ", self.by.join(", "))
        };
        let prefix = to_snake_case(name);
        let mut draft = Draft::default();
        // Adds a recording rule for the error ratio over `window`, unless there already is one, and
        // returns the rule's name.
        let mut record = |window: Duration| -> Result<String, SettingError> {
            let text = expr::format_window("windows", window)?;
            let name = format!("{prefix}:error_ratio:rate{text}");
            if !draft.records.iter().any(|(existing, _)| *existing == name) {
                let [errors, total] = [&errors, &total].map(|s| s.range(window, Duration::ZERO));
                let ratio = format!("{sum}(rate({})) / {sum}(rate({}))", errors?, total?);
                draft.records.push((name.clone(), ratio));
            }
            Ok(name)
        };

        for pair in self.usable_pairs()? {
            let (long, short) = (record(pair.long)?, record(pair.short)?);
            let max_ratio = expr::format_number("windows", rounded(pair.factor * budget))?;
            let window = expr::format_window("windows", pair.long)?;
            draft.alerts.push(AlertDraft {
                expr: format!("{long} > {max_ratio} and {short} > {max_ratio}"),
                severity: pair.severity,
                labels: vec![("burn_rate", pair.factor.to_string()), ("window", window.clone())],
                summary: "The error budget is burning too fast".to_owned(),
                description: format!(
                    "{{{{ $value | humanizePercentage }}}} of events in the last {window} were \
                     errors; the objective of {} % allows {}.",
                    rounded(self.objective * 100.0),
                    percent(budget)
                ),
            });
        }
        Ok(draft)
    }

    /// Returns the usable pairs. An unusable default pair is skipped, and an unusable custom pair
    /// is an error.
    fn usable_pairs(&self) -> Result<Vec<BurnWindows>, SettingError> {
        let budget = 1.0 - self.objective;
        let mut usable = Vec::new();
        for pair in self.custom_pairs.as_deref().unwrap_or(&BURN_WINDOWS) {
            let BurnWindows { factor, long, short, .. } = *pair;
            let reason = if !(factor > 0.0 && factor.is_finite()) {
                format!("a burn rate of {factor} is invalid: it must be greater than 0")
            } else if factor * budget >= 1.0 {
                let budget_text = percent(budget);
                format!(
                    "a burn rate of {factor} can never be reached, because the error budget is {budget_text}"
                )
            } else if short >= long {
                format!("the short window, {short:?}, must be shorter than {long:?}")
            } else if long > self.retention {
                format!(
                    "{long:?} exceeds the retention of {:?}: use a shorter window, or specify the \
                     actual retention",
                    self.retention
                )
            } else {
                usable.push(*pair);
                continue;
            };
            if self.custom_pairs.is_some() {
                return Err(("windows", reason));
            }
        }
        if usable.is_empty() {
            let (objective, retention) = (self.objective, self.retention);
            let reason = format!(
                "no window for the objective {objective} fits within the retention of {retention:?}"
            );
            return Err(("windows", reason));
        }
        Ok(usable)
    }
}

/// Rounds to twelve significant digits, which removes the floating-point error from products such
/// as `14.4 * (1 - 0.999)`.
fn rounded(value: f64) -> f64 {
    format!("{value:.11e}").parse().unwrap_or(value)
}

fn percent(ratio: f64) -> String {
    format!("{} %", rounded(ratio * 100.0))
}

/// Converts `RequestErrors` to `request_errors`.
fn to_snake_case(name: &str) -> String {
    let mut out = String::with_capacity(name.len() + 4);
    let mut previous = '_';
    for c in name.chars() {
        if c.is_ascii_uppercase() && (previous.is_ascii_lowercase() || previous.is_ascii_digit()) {
            out.push('_');
        }
        out.push(c.to_ascii_lowercase());
        previous = c;
    }
    out
}
