//! Bound evaluation, which runs an instant query repeatedly but processes the labels of each series
//! only once.
//!
//! An alerting or recording rule reads the same series every second. For each node of the rule's
//! expression, [`Bindings`] stores which series the node selects and how they are grouped and
//! matched. An intermediate result is then a list of floats with indices into a [`SeriesTable`],
//! the table of label sets that the node can return. Each table has a [`ChangeLog`], so when series
//! are added or removed, each node processes only those series.
//!
//! A node falls back to the stateless [`Evaluator`] if its operation is not supported here, if it
//! has histograms, or if evaluating it would return an error. Both evaluators give the same results
//! in the same order, and the same errors.

mod budget;
mod groups;
mod histograms;
mod insertion;
mod operators;
mod outcome;
mod selection;
mod selectors;
mod series_table;

pub use crate::matcher::{any_of, listed_values};
pub use budget::{BindingBudget, BindingSlot, Reading};
pub use insertion::insert_all;
pub use outcome::{Outcome, SeriesKey};
pub use selection::{
    Bind, BucketBlock, BucketIncreases, FloatSamples, HistogramIncrease, ReadResult, Selection,
};
pub use series_table::SeriesTable;
pub use tachometer_support::changes::{ChangeLog, IndexSet, LogPosition};

use crate::ast::{Binary, HistogramNeeds, Node, Op, Type};
use crate::context::Context;
use crate::error::{QueryError, Result};
use crate::eval::Evaluator;
use crate::functions::Body;
use crate::labels::Labels;
use crate::query::{Answer, Query};
use crate::select::SampleField;
use crate::settings::Settings;
use crate::source::Source;
use crate::value::Steps;
use groups::SeriesGroups;
use histograms::Statistic;
use std::fmt;

/// The maximum number of consecutive evaluations in which a node uses the stateless evaluator
/// before its bindings are tried again.
const MAX_BACKOFF: u32 = 63;

/// The series that a bound query reads.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    /// The source that the stateless evaluator reads.
    pub source: &'a dyn Source,
    /// Binds selectors to the series of `source`.
    pub bind: &'a dyn Bind,
    /// Called with [`ReadResult::has_data`] for each selector that is read through `bind`.
    pub on_read: &'a dyn Fn(bool),
}

impl fmt::Debug for Inputs<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inputs").finish_non_exhaustive()
    }
}

/// When a right operand is skipped because the left one leaves no result. Its errors then go unreported.
/// This makes a cheap first test enough for a healthy system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Laziness {
    /// Only if it cannot fail.
    #[default]
    Strict,
    /// Once any selector has had data, so that [`Inputs::on_read`] still tells whether the query has any.
    AfterData,
    /// Whenever that leaves the result as it is.
    Always,
}

/// The state that one query keeps between evaluations.
///
/// A `Bindings` value must always be used with the same query and the same source of series.
#[derive(Default)]
pub struct Bindings {
    root: NodeState,
    laziness: Laziness,
}

tachometer_engine::debug! { Bindings {} }

impl Bindings {
    /// Sets which operands the next evaluations skip.
    pub fn set_laziness(&mut self, laziness: Laziness) {
        self.laziness = laziness;
    }

    /// Evaluates `query` at `time_ms`, with the same result as [`Query::instant`].
    pub fn instant(
        &mut self,
        query: &Query,
        inputs: Inputs<'_>,
        time_ms: i64,
        settings: &Settings,
    ) -> Result<Answer, QueryError> {
        self.evaluate(query, inputs, time_ms, settings).map(Outcome::into_answer)
    }

    /// Like [`Bindings::instant`], but builds the labels of the result only on demand.
    pub fn evaluate(
        &mut self,
        query: &Query,
        inputs: Inputs<'_>,
        time_ms: i64,
        settings: &Settings,
    ) -> Result<Outcome, QueryError> {
        let context = Context::implicit(settings);
        // Bound evaluation returns only instant vectors, does not resolve `step()` or `range()`,
        // and omits most warnings and infos. It would also bypass a source that evaluates queries
        // itself.
        if query.root.value_type() == Type::Vector
            && !query.uses_step_or_range
            && !inputs.source.evaluates()
            && !context.annotations.is_collecting()
        {
            let _scope = query.enter(&context);
            let steps = Steps { start_ms: time_ms, step_ms: 1, count: 1 };
            let stateless = Evaluator::new(inputs.source, &context, steps, None);
            let mut evaluator =
                BoundEvaluator { stateless, inputs, laziness: self.laziness, has_data: false };
            if let Some(vector) =
                evaluator.try_bound(&mut self.root, &query.root, HistogramNeeds::All)?
            {
                return Ok(Outcome::bound(vector, time_ms));
            }
        }
        query.instant_in(inputs.source, time_ms, &context).map(Outcome::from)
    }

    /// Estimates the memory that is kept between evaluations.
    pub fn bytes(&self) -> usize {
        self.root.bytes()
    }

    /// Frees the bindings. The next `MAX_BACKOFF` evaluations use the stateless evaluator.
    pub fn release(&mut self) {
        self.root = NodeState { backoff_left: MAX_BACKOFF, ..NodeState::default() };
    }
}

/// An instant vector of floats.
#[derive(Default)]
struct Vector {
    series_table: SeriesTable,
    /// The index in `series_table` and the value of each sample, in the stateless evaluator's
    /// order.
    samples: Vec<(u32, f64)>,
    /// Whether the metric name in the label sets of `series_table` is to be treated as dropped. The
    /// flag avoids building a copy of the table without the name.
    drops_name: bool,
}

impl Vector {
    fn new(series_table: SeriesTable, samples: Vec<(u32, f64)>) -> Vector {
        Vector { series_table, samples, drops_name: false }
    }
}

/// The state that one node of the expression keeps between evaluations.
#[derive(Default)]
struct NodeState {
    /// The states of the node's operands, created on first use.
    operands: Option<Box<[NodeState; 2]>>,
    /// The selected series, if the node reads a selector directly.
    selection: Option<Box<dyn Selection>>,
    /// The number of samples in the last result of `selection`. The next has about as many.
    expected_samples: usize,
    /// Maps the series of both operands to the labels by which they are matched.
    signatures: SeriesGroups,
    /// Maps the series of the operands to the series of the result.
    results: SeriesGroups,
    /// The series of the last result from the stateless evaluator.
    fallback_table: SeriesTable,
    /// The number of evaluations left until bound evaluation is retried.
    backoff_left: u32,
    /// The value of `backoff_left` after the next fallback to the stateless evaluator.
    next_backoff: u32,
}

impl NodeState {
    fn operand(&mut self, index: usize) -> &mut NodeState {
        &mut self.operands.get_or_insert_default()[index]
    }

    fn bytes(&self) -> usize {
        let operands = self.operands.iter().flat_map(|states| states.iter());
        operands.map(NodeState::bytes).sum::<usize>()
            + self.selection.as_ref().map_or(0, |selection| selection.bytes())
            + self.signatures.bytes()
            + self.results.bytes()
            + self.fallback_table.get(0).map_or(0, Labels::bytes)
                * self.fallback_table.index_limit()
    }
}

/// The result of a node. `Ok(None)` means that the stateless evaluator must evaluate it.
type NodeResult = Result<Option<Vector>>;

/// One evaluation of a bound query.
struct BoundEvaluator<'a> {
    /// The stateless evaluator, which also enforces the limits of the request.
    stateless: Evaluator<'a>,
    inputs: Inputs<'a>,
    laziness: Laziness,
    /// Whether a selector has had data.
    has_data: bool,
}

impl BoundEvaluator<'_> {
    /// Evaluates an operand from its bindings, or falls back to the stateless evaluator. Returns
    /// `None` if the result contains histograms, unless only their presence matters.
    fn operand(&mut self, state: &mut NodeState, node: &Node, needs: HistogramNeeds) -> NodeResult {
        if let Some(vector) = self.try_bound(state, node, needs)? {
            return Ok(Some(vector));
        }
        let (vector, _) = self.stateless.vector_with_needs(node, needs)?;
        let nonempty_series = vector.iter().filter(|series| !series.points.is_empty());
        let histogram_value = (needs == HistogramNeeds::Presence).then_some(1.0);
        let floats = nonempty_series
            .clone()
            .map(|series| series.points[0].value.as_float().or(histogram_value));
        let samples = floats.zip(0..).map(|(value, index)| Some((index, value?)));
        let Some(samples) = samples.collect() else { return Ok(None) };
        let labels = nonempty_series.map(|series| &series.labels);
        // Keep the previous table if the series are the same, so that the parent node does not have
        // to process their labels again.
        if !labels.clone().eq(state.fallback_table.iter().map(|(_, labels)| labels)) {
            state.fallback_table = labels.cloned().collect();
        }
        Ok(Some(Vector::new(state.fallback_table.clone(), samples)))
    }

    /// Evaluates a node from its bindings, and applies the limits to the result. Returns `None` if
    /// the node needs the stateless evaluator, or needed it recently and is still backing off.
    fn try_bound(
        &mut self,
        state: &mut NodeState,
        node: &Node,
        needs: HistogramNeeds,
    ) -> NodeResult {
        if state.backoff_left > 0 {
            state.backoff_left -= 1;
            return Ok(None);
        }
        let request = self.stateless.request.clone();
        let (bytes, samples) = (request.bytes(), request.samples());
        let Some(vector) = self.dispatch(state, node.unwrap_parens(), needs)? else {
            request.rewind(bytes, samples);
            // A failed attempt wastes work, so wait for exponentially more evaluations each time.
            state.backoff_left = state.next_backoff;
            state.next_backoff = (2 * state.next_backoff + 1).min(MAX_BACKOFF);
            return Ok(None);
        };
        state.next_backoff = 0;
        request.set_bytes_since(bytes, size_of_val(&*vector.samples))?;
        self.stateless.count_work(vector.samples.len())?;
        self.stateless.check_points(vector.samples.len())?;
        Ok(Some(vector))
    }

    /// Calls the bound implementation of the node's operation. Returns `None` if there is none.
    fn dispatch(
        &mut self,
        state: &mut NodeState,
        node: &Node,
        needs: HistogramNeeds,
    ) -> NodeResult {
        match node {
            Node::Selector(selector) if needs == HistogramNeeds::Presence => {
                self.present_series(state, selector)
            }
            Node::Selector(selector) => self.instant_selector(state, selector, SampleField::Value),
            Node::Binary(expr) => self.binary(state, expr),
            Node::Aggregate(expr) => self.aggregate(state, expr),
            Node::Call(name, function, args) => match (name.as_str(), function.body, &args[..]) {
                (_, Body::Math(function), _) => self.math_function(state, function, args),
                (_, Body::Range(function), _) => self.range_function(state, function, args),
                ("histogram_quantile", _, [q, inner]) => self.histogram_quantile(state, q, inner),
                ("histogram_fraction", _, [lower, upper, inner]) => {
                    self.histogram_fraction(state, [lower, upper], inner)
                }
                ("histogram_count", _, [inner]) => {
                    self.statistic_of_each(state, Statistic::Count, inner, &mut true)
                }
                ("label_replace", ..) => self.label_replace(state, args),
                ("absent", _, [inner]) => self.absent(state, inner),
                ("timestamp", _, [inner]) => match inner.unwrap_parens() {
                    Node::Selector(selector) => {
                        self.instant_selector(state, selector, SampleField::Timestamp)
                    }
                    _ => Ok(None),
                },
                _ => Ok(None),
            },
            _ => Ok(None),
        }
    }

    /// Whether the right operand of `expr` is skipped if the left one is empty.
    fn skips_rhs(&self, expr: &Binary) -> bool {
        let is_lazy = match self.laziness {
            Laziness::Strict => false,
            Laziness::AfterData => self.has_data,
            Laziness::Always => true,
        };
        (is_lazy && expr.op != Op::Or) || expr.skips_rhs_if_empty()
    }

    fn scalar(&mut self, node: &Node) -> Result<f64> {
        Ok(self.stateless.scalar(node)?.first().copied().unwrap_or(f64::NAN))
    }
}
