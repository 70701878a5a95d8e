//! Walks a query: each expression is evaluated once, for all steps.

use super::aggregate;
use super::binary;
use super::context::Context;
use super::distribution::Distribution;
use super::error::{QueryError, Result};
use super::functions;
use super::notes::Notebook;
use super::parse::position;
use super::plan::{At, Needs, Node, Shift, Subquery};
use super::request::Request;
use super::settings::Settings;
use super::source::Source;
use super::value::{Line, Point, Points, Sample, Steps, Value, assemble};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tachometer_limits::MAX_QUERY_SUBSTEPS;

/// Units of work between two looks at the clock.
const WORK_PER_LOOK: u64 = 1 << 14;

pub(crate) struct Evaluation<'a> {
    pub(crate) source: &'a dyn Source,
    pub(crate) settings: &'a Settings,
    pub(crate) notes: &'a Notebook,
    /// The query.
    text: &'a str,
    /// The moments for which expressions are evaluated now; within a subquery its own.
    pub(crate) steps: Steps,
    /// What `@ start()` and `@ end()` are.
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
    /// The step of the query; 0 if it is for one moment.
    pub(crate) step_ms: i64,
    pub(crate) is_range: bool,
    /// Of the selector that is evaluated; and whether a histogram was left out.
    pub(crate) needs: Needs,
    pub(crate) has_left_out: bool,
    /// For each step, the only quantile that is needed of the histograms that the next range function returns.
    pub(crate) quantiles: Option<Vec<f64>>,
    /// What it takes is counted there.
    pub(crate) request: Rc<Request>,
    deadline: Duration,
    work: u64,
}

impl<'a> Evaluation<'a> {
    /// Starts the time limit. For a range, with the query's end, which need not be a step.
    pub(crate) fn new(
        source: &'a dyn Source,
        context: &'a Context,
        text: &'a str,
        steps: Steps,
        end_ms: Option<i64>,
    ) -> Self {
        let Context { settings, request, notes, .. } = context;
        Evaluation {
            source,
            settings,
            notes,
            text,
            steps,
            start_ms: steps.start_ms,
            end_ms: end_ms.unwrap_or(steps.start_ms),
            step_ms: end_ms.map_or(0, |_| steps.step_ms),
            is_range: end_ms.is_some(),
            needs: Needs::All,
            has_left_out: false,
            quantiles: None,
            request: request.clone(),
            deadline: settings.deadline(),
            work: 0,
        }
    }

    /// Where something stands in the query, for those who read notes.
    pub(crate) fn place(&self, at: Option<u32>) -> String {
        match at.filter(|_| self.notes.is_open()) {
            Some(at) => {
                let (line, column) = position(self.text, at as usize);
                format!(" ({line}:{column})")
            }
            None => String::new(),
        }
    }

    /// Warns of the answer.
    pub(crate) fn warn(&self, at: Option<u32>, what: impl FnOnce() -> String) {
        self.notes.warn(|| format!("PromQL warning: {}{}", what(), self.place(at)));
    }

    /// Explains the answer.
    pub(crate) fn inform(&self, at: Option<u32>, what: impl FnOnce() -> String) {
        self.notes.inform(|| format!("PromQL info: {}{}", what(), self.place(at)));
    }

    pub(crate) fn read(&mut self, samples: usize) -> Result<()> {
        self.request.read(samples)?;
        self.worked(samples)
    }

    /// Adds a line to those that an expression results in, unless it is empty.
    pub(crate) fn keep(&self, lines: &mut Vec<Line>, line: Line) -> Result<()> {
        if !line.points.is_empty() {
            self.request.take(line.bytes())?;
            lines.push(line);
        }
        Ok(())
    }

    /// Adds a point to a line. What its value takes must have been counted, if it is new.
    pub(crate) fn push(&self, points: &mut Points, step: usize, value: Sample) -> Result<()> {
        let had = points.capacity();
        points.push(Point { step: step as u32, value });
        match points.capacity() - had {
            0 => Ok(()),
            more => self.request.take(more * size_of::<Point>()),
        }
    }

    /// A list for each step.
    pub(crate) fn by_step<T: Clone>(&self) -> Result<Vec<Vec<T>>> {
        self.request.take(self.steps.count * size_of::<Vec<T>>())?;
        Ok(vec![Vec::new(); self.steps.count])
    }

    /// Counts work, and checks the time limit every [`WORK_PER_LOOK`] units.
    pub(crate) fn worked(&mut self, units: usize) -> Result<()> {
        let before = self.work;
        self.work += units as u64 + 1;
        if before / WORK_PER_LOOK == self.work / WORK_PER_LOOK {
            return Ok(());
        }
        self.check_time()
    }

    fn check_time(&self) -> Result<()> {
        self.request.check_until(self.deadline, self.settings.time_limit)
    }

    /// Refuses results that are too large. Of what was taken since there were `before` bytes only the result is left.
    fn bounded(&mut self, before: usize, value: Value) -> Result<Value> {
        let (points, bytes) = match &value {
            Value::Scalar(values) => (values.len(), values.capacity() * size_of::<f64>()),
            Value::Vector(lines) => lines.iter().fold((0, 0), |(points, bytes), line| {
                (points + line.points.len(), bytes + line.bytes())
            }),
        };
        self.request.settle(before, bytes)?;
        self.worked(points)?;
        if points as u64 > self.settings.max_points {
            return Err(too_many_points(self.settings.max_points));
        }
        Ok(value)
    }

    /// Evaluates an expression that is neither a range vector nor a string.
    pub(crate) fn eval(&mut self, node: &Node) -> Result<Value> {
        let before = self.request.bytes();
        let value = match node.bare() {
            Node::Number(number) => Value::Scalar(vec![*number; self.steps.count]),
            Node::Selector(selector) => Value::Vector(self.instant(selector, false)?),
            Node::Negate(inner) => self.negate(inner)?,
            Node::Binary(expr) => binary::eval(self, expr)?,
            Node::Aggregate(expr) => Value::Vector(aggregate::eval(self, expr)?),
            Node::Call(_, function, args) => functions::call(self, *function, args)?,
            Node::Text(_) | Node::Matrix(..) | Node::Subquery(_) | Node::Paren(_) => {
                let found = node.returns().name();
                return Err(QueryError::invalid(format!("a {found} cannot be evaluated here")));
            }
        };
        self.bounded(before, value)
    }

    /// The value of an expression that is an instant vector.
    pub(crate) fn vector(&mut self, node: &Node) -> Result<Vec<Line>> {
        match self.eval(node)? {
            Value::Vector(lines) => Ok(lines),
            Value::Scalar(_) => Err(QueryError::invalid("expected an instant vector, got scalar")),
        }
    }

    /// The value of an instant vector of whose histograms so much is needed, and whether some were left out.
    pub(crate) fn needed(&mut self, node: &Node, needs: Needs) -> Result<(Vec<Line>, bool)> {
        let is_selector = matches!(node.bare(), Node::Selector(_));
        self.needs = if is_selector { needs } else { Needs::All };
        let lines = self.vector(node);
        self.needs = Needs::All;
        Ok((lines?, std::mem::take(&mut self.has_left_out)))
    }

    /// The value of an expression that is a scalar.
    pub(crate) fn scalar(&mut self, node: &Node) -> Result<Vec<f64>> {
        match self.eval(node)? {
            Value::Scalar(values) => Ok(values),
            Value::Vector(_) => Err(QueryError::invalid("expected a scalar, got instant vector")),
        }
    }

    fn negate(&mut self, inner: &Node) -> Result<Value> {
        Ok(match self.eval(inner)? {
            Value::Scalar(mut values) => {
                values.iter_mut().for_each(|value| *value = -*value);
                Value::Scalar(values)
            }
            Value::Vector(mut lines) => {
                for line in &mut lines {
                    line.labels.drop_name();
                    for point in &mut line.points {
                        match &mut point.value {
                            Sample::Float(value) => *value = -*value,
                            Sample::Histogram(histogram) => {
                                self.request.take(histogram.bytes())?;
                                let mut negated = Distribution::clone(histogram).gauge();
                                negated.scale(-1.0);
                                *histogram = Arc::new(negated);
                            }
                        }
                    }
                }
                Value::Vector(assemble(lines)?)
            }
        })
    }

    /// The time that `@` says, if the expression has one.
    pub(crate) fn fixed(&self, shift: &Shift) -> Option<i64> {
        shift.at.map(|at| match at {
            At::Start => self.start_ms,
            At::End => self.end_ms,
            At::Time(time) => time,
        })
    }

    /// Evaluates a subquery's inner expression at the steps that windows ending from `first_ms` to `last_ms` need.
    pub(crate) fn subquery(
        &mut self,
        subquery: &Subquery,
        first_ms: i64,
        last_ms: i64,
    ) -> Result<(Steps, Vec<Line>)> {
        let step_ms = subquery.step_ms.unwrap_or(self.settings.default_step_ms()).max(1);
        let from = first_ms.saturating_sub(subquery.range_ms);
        // The first multiple of the step that is in the first window.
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
        let outer = std::mem::replace(&mut self.steps, steps);
        let Value::Vector(lines) = self.eval(&subquery.inner)? else {
            let reason = "a subquery requires an instant vector; convert the scalar with vector()";
            return Err(QueryError::invalid(reason));
        };
        self.steps = outer;
        self.check_time()?;
        Ok((steps, lines))
    }
}

pub(crate) fn too_many_points(limit: u64) -> QueryError {
    QueryError::TooMany {
        what: "points in a result",
        limit,
        advice: "select fewer series, aggregate them, or use a shorter time range or a longer step",
    }
}
