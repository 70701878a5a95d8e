//! The evaluator. Each expression is evaluated once, for all steps (evaluation times) together.

use super::aggregate;
use super::annotations::{Annotations, Annotator};
use super::ast::{At, HistogramNeeds, Node, Position, Subquery, TimeModifiers};
use super::binary;
use super::context::Context;
use super::distribution::Distribution;
use super::error::{QueryError, Result};
use super::estimate::{Size, SizeCheck};
use super::functions;
use super::request::Request;
use super::select::SampleField;
use super::settings::Settings;
use super::source::Source;
use super::value::{Point, Points, Sample, StepSeries, Steps, Value, merge_duplicates};
use crate::limits::MAX_QUERY_SUBSTEPS;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The units of work between two checks of the timeout.
const WORK_PER_TIMEOUT_CHECK: u64 = 1 << 14;

/// The state of one evaluation of a query.
pub(crate) struct Evaluator<'a> {
    pub(crate) source: &'a dyn Source,
    pub(crate) settings: &'a Settings,
    pub(crate) annotations: &'a Annotations,
    /// The current evaluation times. A subquery temporarily replaces them with its own.
    pub(crate) steps: Steps,
    /// The times of `@ start()` and `@ end()`.
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
    /// The interval between the steps of the query, or 0 for an instant query.
    pub(crate) step_ms: i64,
    /// How much of each histogram the current selector must load.
    pub(crate) histogram_needs: HistogramNeeds,
    /// Whether the current selector skipped a histogram series.
    pub(crate) skipped_histograms: bool,
    /// The quantile at each step, set by `histogram_quantile` if its argument is a range function
    /// such as `rate`. That function then reduces each histogram to one bucket, to save memory.
    pub(crate) quantiles: Option<Vec<f64>>,
    /// Accounts for the memory and samples that the evaluation uses.
    pub(crate) request: Rc<Request>,
    /// Whether the size of the result has been estimated, or is being estimated.
    pub(crate) size_check: SizeCheck,
    /// The highest memory use and point count so far, measured after each node is evaluated.
    pub(crate) size: Size,
    /// The elapsed time of the request's clock at which the evaluation times out.
    pub(crate) deadline: Duration,
    /// The units of work done so far; see [`Evaluator::count_work`].
    pub(crate) work: u64,
}

impl<'a> Evaluator<'a> {
    /// Starts an evaluation and its timeout. `end_ms` is the end of a range query, which need not
    /// fall on a step. It is `None` for an instant query.
    pub(crate) fn new(
        source: &'a dyn Source,
        context: &'a Context,
        steps: Steps,
        end_ms: Option<i64>,
    ) -> Self {
        let Context { settings, request, annotations, .. } = context;
        Evaluator {
            source,
            settings,
            annotations,
            steps,
            start_ms: steps.start_ms,
            end_ms: end_ms.unwrap_or(steps.start_ms),
            step_ms: if end_ms.is_some() { steps.step_ms } else { 0 },
            histogram_needs: HistogramNeeds::All,
            skipped_histograms: false,
            quantiles: None,
            request: request.clone(),
            size_check: SizeCheck::Unknown,
            size: Size::default(),
            deadline: request.deadline_after(settings.time_limit),
            work: 0,
        }
    }

    /// Returns an annotator for the expression at `position` in the query.
    pub(crate) fn annotator(&self, position: Option<Position>) -> Annotator<'a> {
        Annotator { collector: self.annotations, position }
    }

    /// Records that `samples` samples were read. They count towards the request's sample limit and
    /// towards the next timeout check.
    pub(crate) fn count_samples(&mut self, samples: usize) -> Result<()> {
        self.request.count_samples(samples)?;
        self.count_work(samples)
    }

    /// Appends a series to a result and counts its memory. Skips a series that has no points.
    pub(crate) fn push_series(
        &self,
        vector: &mut Vec<StepSeries>,
        mut series: StepSeries,
    ) -> Result<()> {
        if !series.points.is_empty() {
            series.points.shrink_to_fit();
            self.request.charge(series.bytes())?;
            vector.push(series);
        }
        Ok(())
    }

    /// Appends a point to a series. The caller must already have counted the memory of a new
    /// histogram.
    pub(crate) fn push_point(&self, points: &mut Points, step: usize, value: Sample) -> Result<()> {
        let old_capacity = points.capacity();
        if points.len() == old_capacity {
            // Double the capacity, but add no more than the remaining steps can fill. Unused
            // capacity would make the size of the query hard to estimate.
            points.reserve_exact(old_capacity.min(self.steps.count.saturating_sub(step)));
        }
        points.push(Point { step: step as u32, value });
        match points.capacity() - old_capacity {
            0 => Ok(()),
            added => self.request.charge(added * size_of::<Point>()),
        }
    }

    /// Allocates an empty list for each step.
    pub(crate) fn list_per_step<T: Clone>(&self) -> Result<Vec<Vec<T>>> {
        self.request.charge(self.steps.count * size_of::<Vec<T>>())?;
        Ok(vec![Vec::new(); self.steps.count])
    }

    /// Adds to the work done, and checks the timeout every [`WORK_PER_TIMEOUT_CHECK`] units. A unit
    /// of work is roughly one sample or series processed.
    pub(crate) fn count_work(&mut self, units: usize) -> Result<()> {
        let before = self.work;
        // Add one, so that calls with zero units also lead to a check eventually.
        self.work += units as u64 + 1;
        if before / WORK_PER_TIMEOUT_CHECK == self.work / WORK_PER_TIMEOUT_CHECK {
            return Ok(());
        }
        self.check_timeout()
    }

    pub(crate) fn check_timeout(&self) -> Result<()> {
        self.request.check_until(self.deadline, self.settings.time_limit)
    }

    /// Releases the memory of a node's intermediate results, so that the request is charged only
    /// `bytes_before` plus the size of `value`. Fails if `value` has too many points.
    fn charge_result(&mut self, bytes_before: usize, value: Value) -> Result<Value> {
        let (points, bytes) = match &value {
            Value::Scalar(values) => (values.len(), values.capacity() * size_of::<f64>()),
            Value::Vector(vector) => vector.iter().fold((0, 0), |(points, bytes), series| {
                (points + series.points.len(), bytes + series.bytes())
            }),
        };
        self.size.bytes = self.size.bytes.max(self.request.bytes());
        self.request.set_bytes_since(bytes_before, bytes)?;
        self.count_work(points)?;
        self.size.points = self.size.points.max(points);
        self.check_points(points)?;
        Ok(value)
    }

    /// Fails if a result with this many points exceeds the limit.
    pub(crate) fn check_points(&self, points: usize) -> Result<()> {
        if points as u64 <= self.settings.max_points {
            return Ok(());
        }
        Err(QueryError::TooMany {
            what: "points in a result",
            limit: self.settings.max_points,
            advice: "select fewer series, aggregate them, or use a shorter time range or a longer step",
        })
    }

    /// Evaluates an expression that is neither a range vector nor a string.
    pub(crate) fn eval(&mut self, node: &Node) -> Result<Value> {
        let bytes_before = self.request.bytes();
        let value = match node.unwrap_parens() {
            Node::Number(number) => Value::Scalar(vec![*number; self.steps.count]),
            Node::Selector(selector) => {
                Value::Vector(self.instant_selector(selector, SampleField::Value)?)
            }
            Node::Negate(inner) => self.negate(inner)?,
            Node::Binary(expr) => binary::eval(self, expr)?,
            Node::Aggregate(expr) => Value::Vector(aggregate::eval(self, expr)?),
            Node::Call(_, function, args) => functions::call(self, *function, args)?,
            Node::Text(_) | Node::Matrix(..) | Node::Subquery(_) | Node::Paren(_) => {
                let found = node.value_type().name();
                return Err(QueryError::invalid(format!("a {found} cannot be evaluated here")));
            }
        };
        self.charge_result(bytes_before, value)
    }

    /// Evaluates an instant vector expression.
    pub(crate) fn vector(&mut self, node: &Node) -> Result<Vec<StepSeries>> {
        match self.eval(node)? {
            Value::Vector(vector) => Ok(vector),
            Value::Scalar(_) => Err(QueryError::invalid("expected an instant vector, got scalar")),
        }
    }

    /// Evaluates an instant vector, loading only as much of its histograms as `needs` requires.
    /// Also returns whether any histogram was skipped.
    pub(crate) fn vector_with_needs(
        &mut self,
        node: &Node,
        needs: HistogramNeeds,
    ) -> Result<(Vec<StepSeries>, bool)> {
        // `needs` only applies if `node` is itself a selector. Any other expression may use the
        // histograms.
        let is_selector = matches!(node.unwrap_parens(), Node::Selector(_));
        self.histogram_needs = if is_selector { needs } else { HistogramNeeds::All };
        let vector = self.vector(node);
        self.histogram_needs = HistogramNeeds::All;
        Ok((vector?, std::mem::take(&mut self.skipped_histograms)))
    }

    /// Evaluates a scalar expression.
    pub(crate) fn scalar(&mut self, node: &Node) -> Result<Vec<f64>> {
        match self.eval(node)? {
            Value::Scalar(values) => Ok(values),
            Value::Vector(_) => Err(QueryError::invalid("expected a scalar, got instant vector")),
        }
    }

    fn negate(&mut self, inner: &Node) -> Result<Value> {
        let mut vector = match self.eval(inner)? {
            Value::Scalar(values) => {
                return Ok(Value::Scalar(values.into_iter().map(|value| -value).collect()));
            }
            Value::Vector(vector) => vector,
        };
        for series in &mut vector {
            series.labels.drop_name();
            for point in &mut series.points {
                match &mut point.value {
                    Sample::Float(value) => *value = -*value,
                    Sample::Histogram(histogram) => {
                        self.request.charge(histogram.bytes())?;
                        let mut negated = Distribution::clone(histogram).gauge();
                        negated.scale(-1.0);
                        *histogram = Arc::new(negated);
                    }
                }
            }
        }
        Ok(Value::Vector(merge_duplicates(vector)?))
    }

    /// Returns the time of the `@` modifier, if there is one.
    pub(crate) fn fixed_time_ms(&self, time_modifiers: &TimeModifiers) -> Option<i64> {
        time_modifiers.at.map(|at| match at {
            At::Start => self.start_ms,
            At::End => self.end_ms,
            At::Time(time) => time,
        })
    }

    /// Evaluates the inner expression of a subquery, for windows that end between `first_ms` and
    /// `last_ms`. Returns the subquery's steps and the series at those steps.
    pub(crate) fn subquery(
        &mut self,
        subquery: &Subquery,
        first_ms: i64,
        last_ms: i64,
    ) -> Result<(Steps, Vec<StepSeries>)> {
        let step_ms = subquery.step_ms.unwrap_or(self.settings.default_step_ms()).max(1);
        let from = first_ms.saturating_sub(subquery.range_ms);
        // Steps are aligned to multiples of the step length. Start at the first such multiple in
        // the first window.
        let start_ms = from.div_euclid(step_ms).saturating_mul(step_ms);
        let start_ms = if start_ms < from { start_ms.saturating_add(step_ms) } else { start_ms };
        let count = match last_ms.checked_sub(start_ms) {
            Some(span) if span >= 0 => span as u64 / step_ms as u64 + 1,
            Some(_) => 0,
            None => u64::MAX,
        };
        if count > MAX_QUERY_SUBSTEPS {
            return Err(QueryError::TooMany {
                what: "steps in a subquery",
                limit: MAX_QUERY_SUBSTEPS,
                advice: "use a longer step or a shorter range, such as [1d:1m]",
            });
        }

        let steps = Steps { start_ms, step_ms, count: count as usize };
        if count == 0 {
            return Ok((steps, Vec::new()));
        }
        let outer_steps = std::mem::replace(&mut self.steps, steps);
        let Value::Vector(vector) = self.eval_estimated(&subquery.inner, None)? else {
            let reason = "a subquery requires an instant vector; convert the scalar with vector()";
            return Err(QueryError::invalid(reason));
        };
        self.steps = outer_steps;
        self.check_timeout()?;
        Ok((steps, vector))
    }
}
