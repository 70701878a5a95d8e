//! Parts of recipes' expressions, each checked before it is used.

use super::error::{Wrong, wrong};
use std::time::Duration;
use tachometer_query::Query;
use tachometer_query::duration;
use tachometer_query::syntax::Inspect;

/// Into how many steps a subquery divides its window: enough for a deviation or a slope.
const SUBQUERY_STEPS: u32 = 60;
/// The shortest of them: the interval of evaluations, unless told otherwise.
const SHORTEST_STEP: Duration = Duration::from_secs(1);

/// What a recipe watches: a selector, or an expression that results in a vector.
#[derive(Clone, Copy, Debug)]
pub(super) struct Subject<'a> {
    pub(super) text: &'a str,
    is_selector: bool,
    is_operand: bool,
}

impl Subject<'_> {
    /// An expression.
    pub(super) fn new<'a>(setting: &str, text: &'a str) -> Result<Subject<'a>, Wrong> {
        let text = text.trim();
        let query = match Query::parse(text) {
            Ok(query) => query,
            Err(error) => return wrong(setting, format!("{text:?}: {error}")),
        };
        if !query.is_vector() {
            let reason = format!(
                "{text:?} does not return an instant vector, which alerts need: use a selector, or \
                 a function of one"
            );
            return wrong(setting, reason);
        }
        // The rest of the rule would become part of the comment.
        if Query::parse(&format!("({text})")).is_err() {
            return wrong(setting, format!("{text:?} ends with a comment: remove it"));
        }
        let is_selector = query.matchers().is_some() && !text.starts_with('(');
        Ok(Subject { text, is_selector, is_operand: query.is_operand() })
    }

    /// An expression that must be a selector with a metric's name, without `offset` and `@`.
    pub(super) fn selector<'a>(setting: &str, text: &'a str) -> Result<Subject<'a>, Wrong> {
        let subject = Subject::new(setting, text)?;
        let names_metric = Query::parse(subject.text).ok().is_some_and(|query| {
            let matchers = query.matchers().unwrap_or_default();
            matchers.iter().any(|matcher| matcher.metric().is_some())
        });
        match subject.is_selector && names_metric {
            true => Ok(subject),
            false => wrong(
                setting,
                format!(
                    "{:?} does not select a single metric: use a name with optional labels, such \
                     as requests_total{{code=\"500\"}}",
                    subject.text
                ),
            ),
        }
    }

    /// As an operand.
    pub(super) fn now(&self) -> String {
        match self.is_operand {
            true => self.text.to_owned(),
            false => format!("({})", self.text),
        }
    }

    /// Its samples within a window, up to `offset` ago.
    pub(super) fn range(&self, window: Duration, offset: Duration) -> Result<String, Wrong> {
        let window_text = span(window)?;
        let offset = shift(offset)?;
        if self.is_selector {
            return Ok(format!("{}[{window_text}]{offset}", self.text));
        }
        let step = Duration::from_millis((window / SUBQUERY_STEPS).as_millis() as u64);
        let step = span(step.max(SHORTEST_STEP).min(window))?;
        Ok(format!("({})[{window_text}:{step}]{offset}", self.text))
    }

    /// Its value this long ago.
    pub(super) fn at(&self, offset: Duration) -> Result<String, Wrong> {
        if self.is_selector {
            return Ok(format!("{}{}", self.text, shift(offset)?));
        }
        // A subquery of one step: an offset cannot be given to an expression.
        let step = span(SHORTEST_STEP)?;
        Ok(format!("last_over_time(({})[{step}:{step}]{})", self.text, shift(offset)?))
    }

    /// As a template that expands to it.
    pub(super) fn quoted(&self) -> String {
        self.text.replace("{{", "{{ \"{{\" }}")
    }
}

fn span(duration: Duration) -> Result<String, Wrong> {
    duration::format(duration).map_err(|reason| ("window".to_owned(), reason))
}

fn shift(offset: Duration) -> Result<String, Wrong> {
    Ok(match offset.is_zero() {
        true => String::new(),
        false => format!(" offset {}", span(offset)?),
    })
}

/// A window, of at least a millisecond.
pub(super) fn window(setting: &str, window: Duration) -> Result<String, Wrong> {
    if window.is_zero() {
        let reason = "a length of 0s contains no samples: use 1ms or more";
        return wrong(setting, reason);
    }
    duration::format(window).map_err(|reason| (setting.to_owned(), reason))
}

/// A number that can stand in an expression.
pub(super) fn number(setting: &str, value: f64) -> Result<String, Wrong> {
    if !value.is_finite() {
        let reason = format!("{value} is not a finite number");
        return wrong(setting, reason);
    }
    Ok(value.to_string())
}
