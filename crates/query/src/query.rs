//! [`Query`], which is parsed once and can be evaluated many times, and its [`Answer`].

use super::ast::{Node, Type};
use super::context::Context;
use super::current::{self, Scope};
use super::distribution::Distribution;
use super::error::{QueryError, Result};
use super::eval::Evaluator;
use super::explain;
use super::labels::Labels;
use super::language::Language;
use super::matcher::Matcher;
use super::parse;
use super::settings::Settings;
use super::source::{Content, Source, Times, is_stale};
use super::value::{Sample, StepSeries, Steps, Value};
use crate::limits::MAX_QUERY_STEPS;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

/// A parsed PromQL query.
///
/// ```
/// # use tachometer::query::*;
/// # struct Nothing;
/// # impl Source for Nothing {
/// #     fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<std::sync::Arc<dyn Series>>, QueryError> {
/// #         Ok(Vec::new())
/// #     }
/// # }
/// # let source = Nothing;
/// let query = Query::parse("sum(rate(raft_commits_total[5m])) or vector(0)")?;
/// let Answer::Vector(samples) = query.instant(&source, 1_700_000_000_000, &Settings::default())? else { unreachable!() };
/// assert_eq!(samples[0].value, Sample::Float(0.0));
/// # Ok::<(), QueryError>(())
/// ```
#[derive(Clone)]
pub struct Query {
    text: String,
    pub(crate) root: Node,
    /// Whether a duration uses `step()` or `range()`. If so, each evaluation parses the text again
    /// with its own step and range.
    pub(crate) uses_step_or_range: bool,
    language: Language,
    /// The metric names in the query's selectors.
    metric_names: Arc<[Box<str>]>,
}

/// The result of a query.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// A scalar, from an instant query.
    Scalar {
        /// The evaluation time, in milliseconds since the Unix epoch.
        time_ms: i64,
        /// The scalar value.
        value: f64,
    },
    /// A string, from an instant query.
    Text {
        /// The evaluation time, in milliseconds since the Unix epoch.
        time_ms: i64,
        /// The string value.
        value: String,
    },
    /// One sample per series, from an instant query. The order is unspecified unless the outermost
    /// operation defines one, as `sort` and `topk` do.
    Vector(Vec<InstantSample>),
    /// The samples of each series over time, sorted by labels. This is the result of a range query,
    /// or of an instant query for a range vector.
    Matrix(Vec<SampleRange>),
}

/// The value of a series at one instant.
#[derive(Clone, Debug, PartialEq)]
pub struct InstantSample {
    /// The labels of the series.
    pub labels: Labels,
    /// The evaluation time, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The sample value.
    pub value: Sample,
}

/// The samples of a series over time.
#[derive(Clone, Debug, PartialEq)]
pub struct SampleRange {
    /// The labels of the series.
    pub labels: Labels,
    /// The float samples in time order, with times in milliseconds since the Unix epoch.
    pub floats: Vec<(i64, f64)>,
    /// The histogram samples in time order.
    pub histograms: Vec<(i64, Arc<Distribution>)>,
}

impl Query {
    /// Parses a query.
    ///
    /// # Errors
    ///
    /// Returns an error if the query has a syntax or type error, uses an unsupported feature, or is
    /// too large.
    pub fn parse(text: &str) -> Result<Query, QueryError> {
        Query::parse_as(text, Language::now())
    }

    /// Like [`Query::parse`], with the dialect and the memory limit of `context`.
    pub fn parse_in(text: &str, context: &Context) -> Result<Query, QueryError> {
        let _scope = current::enter(context);
        Query::parse_as(text, context.language)
    }

    fn parse_as(text: &str, language: Language) -> Result<Query, QueryError> {
        let (root, uses_step_or_range) = parse::parse(text, language, None)?;
        let matchers = root.selectors().into_iter().flat_map(|(matchers, _)| matchers);
        let metric_names = matchers.filter_map(Matcher::metric).map(Box::from).collect();
        Ok(Query { text: text.to_owned(), root, uses_step_or_range, language, metric_names })
    }

    /// Makes `context` and this query's metric names available to sources on this thread, until the
    /// returned guard is dropped.
    pub(crate) fn enter(&self, context: &Context) -> current::ScopeGuard {
        Scope { metric_names: Some(self.metric_names.clone()), ..Scope::from_context(context) }
            .enter()
    }

    /// Returns the expression with `step()` and `range()` resolved in its durations.
    fn resolve(&self, step_ms: i64, range_ms: i64) -> Result<Cow<'_, Node>> {
        if !self.uses_step_or_range {
            return Ok(Cow::Borrowed(&self.root));
        }
        let durations = parse::QueryDurations { step_ms, range_ms };
        let (root, _) = parse::parse(&self.text, self.language, Some(durations))?;
        Ok(Cow::Owned(root))
    }

    /// Returns the original query text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Evaluates the query at `time_ms`, in milliseconds since the Unix epoch.
    ///
    /// # Errors
    ///
    /// Returns an error if the query cannot be evaluated against the series (for example, a vector
    /// match is not unique), if the series cannot be read, or if a limit is exceeded.
    pub fn instant(
        &self,
        source: &dyn Source,
        time_ms: i64,
        settings: &Settings,
    ) -> Result<Answer, QueryError> {
        self.instant_in(source, time_ms, &Context::implicit(settings))
    }

    /// Like [`Query::instant`], with the settings, limits and annotations of `context`.
    pub fn instant_in(
        &self,
        source: &dyn Source,
        time_ms: i64,
        context: &Context,
    ) -> Result<Answer, QueryError> {
        let _scope = self.enter(context);
        if let Some(answer) = source.evaluate(self, Times::Instant(time_ms), &context.settings) {
            return answer;
        }
        if let Node::Text(value) = self.root.unwrap_parens() {
            return Ok(Answer::Text { time_ms, value: value.clone() });
        }

        // In an instant query, `step()` and `range()` are both zero.
        let root = self.resolve(0, 0)?;
        let steps = Steps { start_ms: time_ms, step_ms: 1, count: 1 };
        let mut evaluator = Evaluator::new(source, context, steps, None);
        if root.value_type() == Type::Matrix {
            return Ok(Answer::Matrix(raw_samples(&mut evaluator, &root)?));
        }
        Ok(match evaluator.eval(&root)? {
            Value::Scalar(values) => {
                Answer::Scalar { time_ms, value: values.first().copied().unwrap_or(f64::NAN) }
            }
            Value::Vector(vector) => {
                if vector.is_empty() {
                    explain::add_notes_on_empty_result(&mut evaluator, &root);
                }
                let sample = |mut series: StepSeries| {
                    let value = series.points.pop()?.value;
                    Some(InstantSample { labels: series.labels, time_ms, value })
                };
                Answer::Vector(vector.into_iter().filter_map(sample).collect())
            }
        })
    }

    /// Evaluates the query from `start_ms` to `end_ms` inclusive, in steps of `step_ms`.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Query::instant`]. Also fails if the query returns a range
    /// vector or a string, if the step is not positive, if the end is before the start, or if there
    /// are more than [`MAX_QUERY_STEPS`] steps.
    pub fn range(
        &self,
        source: &dyn Source,
        (start_ms, end_ms): (i64, i64),
        step_ms: i64,
        settings: &Settings,
    ) -> Result<Answer, QueryError> {
        self.range_in(source, (start_ms, end_ms), step_ms, &Context::implicit(settings))
    }

    /// Like [`Query::range`], with the settings, limits and annotations of `context`.
    pub fn range_in(
        &self,
        source: &dyn Source,
        (start_ms, end_ms): (i64, i64),
        step_ms: i64,
        context: &Context,
    ) -> Result<Answer, QueryError> {
        if step_ms <= 0 {
            return Err(QueryError::invalid("the step must be positive"));
        }
        let Some(range_ms @ 0..) = end_ms.checked_sub(start_ms) else {
            return Err(QueryError::invalid("the end must not be before the start"));
        };
        let count = (range_ms / step_ms) as u64 + 1;
        if count > MAX_QUERY_STEPS {
            return Err(QueryError::TooMany {
                what: "steps in a range query",
                limit: MAX_QUERY_STEPS,
                advice: "use a longer step or a shorter time range",
            });
        }
        let result_type = self.root.value_type();
        if matches!(result_type, Type::Text | Type::Matrix) {
            return Err(QueryError::invalid(format!(
                "expected a scalar or an instant vector for a range query, got {}",
                result_type.name()
            )));
        }

        let times = Times::Range { start_ms, end_ms, step_ms };
        let _scope = self.enter(context);
        if let Some(answer) = source.evaluate(self, times, &context.settings) {
            return answer;
        }

        let root = self.resolve(step_ms, range_ms)?;
        let steps = Steps { start_ms, step_ms, count: count as usize };
        let mut evaluator = Evaluator::new(source, context, steps, Some(end_ms));
        let response_limit = context.request.response_limit();
        let mut ranges = match evaluator.eval_estimated(&root, response_limit.as_ref())? {
            Value::Scalar(values) => {
                let floats = steps.times().zip(values).collect();
                vec![SampleRange { labels: Labels::empty(), floats, histograms: Vec::new() }]
            }
            Value::Vector(vector) => {
                if vector.is_empty() {
                    explain::add_notes_on_empty_result(&mut evaluator, &root);
                }
                vector.into_iter().map(|series| series.into_range(&steps)).collect()
            }
        };
        ranges.sort_by(|a, b| a.labels.cmp(&b.labels));
        Ok(Answer::Matrix(ranges))
    }
}

/// Returns the raw samples of a range selector or subquery.
fn raw_samples(evaluator: &mut Evaluator<'_>, node: &Node) -> Result<Vec<SampleRange>> {
    let range_vector = evaluator.range_vector(node)?;
    // Only `anchored` and `smoothed` read a margin of samples outside the range.
    if range_vector.margin.before_ms > 0 {
        return Err(QueryError::invalid(
            "a range selector with anchored or smoothed must be the argument of a function such as rate()",
        ));
    }
    let (from, to) = range_vector.extent(&evaluator.steps);
    let mut ranges = evaluator.map_series(&range_vector.series, |evaluator, series| {
        let bytes_before = evaluator.request.bytes();
        let (mut floats, mut histograms) = (Vec::new(), Vec::new());
        series.floats(from, to, &mut floats);
        if series.content() != Content::Floats {
            series.histograms(from, to, &mut histograms);
        }
        evaluator.count_loaded(bytes_before, &floats, &histograms)?;
        floats.retain(|(_, value)| !is_stale(*value));
        Ok(SampleRange { labels: series.labels().clone(), floats, histograms })
    })?;
    ranges.sort_by(|a, b| a.labels.cmp(&b.labels));
    Ok(ranges)
}

impl fmt::Debug for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Query({:?})", self.text)
    }
}
