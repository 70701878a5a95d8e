//! Validated building blocks for the expressions of recipes.

use super::error::SettingError;
use std::time::Duration;
use tachometer_query::Query;
use tachometer_query::duration;
use tachometer_query::syntax::Inspect;

/// The number of steps in a subquery's window, which is enough to estimate a standard deviation or
/// a slope.
const SUBQUERY_STEPS: u32 = 60;
/// The minimum step of a subquery. It equals the default interval between rule evaluations.
const MIN_STEP: Duration = Duration::from_secs(1);

/// The input of a recipe: a selector, or an expression that returns a vector.
#[derive(Clone, Copy, Debug)]
pub(super) struct Subject<'a> {
    pub(super) text: &'a str,
    is_selector: bool,
    /// Whether the text is a selector with a metric name.
    names_metric: bool,
    /// Whether the text can be an operand without parentheses.
    needs_no_parens: bool,
}

impl<'a> Subject<'a> {
    /// Validates an expression. `setting` names the recipe's setting in errors.
    pub(super) fn new(setting: &'static str, text: &'a str) -> Result<Self, SettingError> {
        let text = text.trim();
        let query = Query::parse(text).map_err(|error| (setting, format!("{text:?}: {error}")))?;
        if !query.is_vector() {
            let reason = format!(
                "{text:?} does not return an instant vector, which alerts need: use a selector, or \
                 a function of one"
            );
            return Err((setting, reason));
        }

        // Reject a trailing comment, because the rest of the rule would become part of it. Such a
        // comment swallows the closing parenthesis here, so parsing fails.
        if Query::parse(&format!("({text})")).is_err() {
            return Err((setting, format!("{text:?} ends with a comment: remove it")));
        }

        // A selector in parentheses cannot be followed by a range or an offset, so it is treated as
        // a general expression.
        let matchers = if text.starts_with('(') { None } else { query.matchers() };
        let is_selector = matchers.is_some();
        let names_metric = matchers.unwrap_or_default().iter().any(|m| m.metric().is_some());
        Ok(Subject { text, is_selector, names_metric, needs_no_parens: query.needs_no_parens() })
    }

    /// Validates a selector, which must name a metric and have no `offset` or `@`.
    pub(super) fn selector(setting: &'static str, text: &'a str) -> Result<Self, SettingError> {
        let subject = Subject::new(setting, text)?;
        if subject.names_metric {
            return Ok(subject);
        }
        let advice = r#"use a name with optional labels, such as requests_total{code="500"}"#;
        Err((setting, format!("{:?} does not select a single metric: {advice}", subject.text)))
    }

    /// Returns an expression for the subject's current value, in parentheses if it needs them as an
    /// operand.
    pub(super) fn current_value(&self) -> String {
        if self.needs_no_parens { self.text.to_owned() } else { format!("({})", self.text) }
    }

    /// Returns an expression for the subject's samples in a window that ends `offset` ago.
    pub(super) fn range(&self, window: Duration, offset: Duration) -> Result<String, SettingError> {
        let window_text = format_duration(window)?;
        let offset = offset_clause(offset)?;
        if self.is_selector {
            return Ok(format!("{}[{window_text}]{offset}", self.text));
        }
        let step = Duration::from_millis((window / SUBQUERY_STEPS).as_millis() as u64);
        let step = format_duration(step.max(MIN_STEP).min(window))?;
        Ok(format!("({})[{window_text}:{step}]{offset}", self.text))
    }

    /// Returns an expression for the subject's value `offset` ago.
    pub(super) fn value_ago(&self, offset: Duration) -> Result<String, SettingError> {
        if self.is_selector {
            return Ok(format!("{}{}", self.text, offset_clause(offset)?));
        }

        // Only selectors and subqueries take an offset, so use a subquery with one step.
        let step = format_duration(MIN_STEP)?;
        Ok(format!("last_over_time(({})[{step}:{step}]{})", self.text, offset_clause(offset)?))
    }

    /// The text, escaped for use in a template.
    pub(super) fn escaped_text(&self) -> String {
        self.text.replace("{{", "{{ \"{{\" }}")
    }
}

fn format_duration(duration: Duration) -> Result<String, SettingError> {
    duration::format(duration).map_err(|reason| ("window", reason))
}

fn offset_clause(offset: Duration) -> Result<String, SettingError> {
    if offset.is_zero() {
        return Ok(String::new());
    }
    Ok(format!(" offset {}", format_duration(offset)?))
}

/// Formats a window, which must be at least a millisecond.
pub(super) fn format_window(
    setting: &'static str,
    window: Duration,
) -> Result<String, SettingError> {
    if window.is_zero() {
        return Err((setting, "a length of 0s contains no samples: use 1ms or more".to_owned()));
    }
    duration::format(window).map_err(|reason| (setting, reason))
}

/// Formats a number for an expression. It must be finite.
pub(super) fn format_number(setting: &'static str, value: f64) -> Result<String, SettingError> {
    if !value.is_finite() {
        return Err((setting, format!("{value} is not a finite number")));
    }
    Ok(value.to_string())
}
