//! Selectors, and the functions that read a selector directly, for [bound evaluation](super).
//!
//! Each selector keeps its matching series in a [`Selection`] between evaluations. A method returns
//! `Ok(None)` if the stateless evaluator, which keeps no such state, must evaluate the node
//! instead.

use super::{BoundEvaluator, FloatSamples, NodeResult, NodeState, ReadResult, Selection, Vector};
use crate::ast::{Node, Selector, Type};
use crate::current::set_counts_from_zero;
use crate::distribution::Distribution;
use crate::functions::range::RangeFunction;
use crate::functions::rate::EndsFunction;
use crate::functions::window::{Span, Window};
use crate::labels::Labels;
use crate::select::SampleField;
use crate::source::{Content, Series, is_stale};
use std::sync::Arc;

/// Stands in for the series of a [`Window`] that has all of its samples, which are floats. Bound
/// evaluation makes no annotations, so it does not need the series' labels.
struct AnySeries(Labels);

impl Series for AnySeries {
    fn labels(&self) -> &Labels {
        &self.0
    }

    fn content(&self) -> Content {
        Content::Floats
    }

    fn floats(&self, _: i64, _: i64, _: &mut Vec<(i64, f64)>) {}

    fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}

impl BoundEvaluator<'_> {
    /// Returns a selector's series and the window that it reads, which is `length_ms` long. Binds
    /// the selector on first use. Returns `None` if the selector cannot be bound.
    fn selection<'s>(
        &self,
        state: &'s mut NodeState,
        selector: &Selector,
        length_ms: i64,
    ) -> Option<(&'s mut dyn Selection, Span)> {
        let span = self.stateless.plain_selector_span(selector, length_ms)?;
        let bind = || self.inputs.bind.bind(&selector.matchers);
        Some((&mut **state.selection.get_or_insert_with(bind), span))
    }

    /// Like [`BoundEvaluator::selection`], for a range selector.
    pub(super) fn range_selection<'s>(
        &self,
        state: &'s mut NodeState,
        matrix: &Node,
    ) -> Option<(&'s mut dyn Selection, Span)> {
        let Node::Matrix(selector, range_ms) = matrix.unwrap_parens() else { return None };
        self.selection(state, selector, *range_ms)
    }

    /// Builds the result from `samples`, which are pairs of a series index and a value.
    /// `read_count` is the number of samples read from the source, which counts towards the query's
    /// limit. The metric name is dropped unless `keeps_name` is set.
    pub(super) fn build_result(
        &mut self,
        state: &mut NodeState,
        read: Option<ReadResult>,
        samples: Vec<(u32, f64)>,
        read_count: usize,
        keeps_name: bool,
    ) -> NodeResult {
        let Some(ReadResult { series_table, has_data }) = read else { return Ok(None) };
        (self.inputs.on_read)(has_data);
        self.has_data |= has_data;
        self.stateless.count_samples(read_count)?;
        state.expected_samples = samples.len();
        let vector = Vector::new(series_table, samples);
        if keeps_name {
            return Ok(Some(vector));
        }
        state.results.drop_name(&self.stateless.request, vector)
    }

    /// Evaluates an instant selector.
    pub(super) fn instant_selector(
        &mut self,
        state: &mut NodeState,
        selector: &Selector,
        field: SampleField,
    ) -> NodeResult {
        let lookback_ms = self.stateless.settings.lookback_ms();
        let mut samples = Vec::with_capacity(state.expected_samples);
        let Some((selection, span)) = self.selection(state, selector, lookback_ms) else {
            return Ok(None);
        };
        let mut read_count = 0;
        let read = selection.latest(span.oldest_ms(), span.to_ms, &mut |index, time_ms, value| {
            read_count += 1;
            if !is_stale(value) {
                let value =
                    if field == SampleField::Value { value } else { time_ms as f64 / 1000.0 };
                samples.push((index, value));
            }
        });
        let keeps_name = field == SampleField::Value;
        self.build_result(state, read, samples, read_count, keeps_name)
    }

    /// Evaluates an instant selector whose values do not matter, so that it can select histograms too.
    pub(super) fn present_series(
        &mut self,
        state: &mut NodeState,
        selector: &Selector,
    ) -> NodeResult {
        let lookback_ms = self.stateless.settings.lookback_ms();
        let mut samples = Vec::with_capacity(state.expected_samples);
        let Some((selection, span)) = self.selection(state, selector, lookback_ms) else {
            return Ok(None);
        };
        let mut read_count = 0;
        let read = selection.present(span.oldest_ms(), span.to_ms, &mut |index, _, value| {
            read_count += 1;
            if !is_stale(value) {
                samples.push((index, value));
            }
        });
        self.build_result(state, read, samples, read_count, /* keeps_name */ true)
    }

    /// Evaluates a function of a range selector.
    pub(super) fn range_function(
        &mut self,
        state: &mut NodeState,
        function: RangeFunction,
        args: &[Node],
    ) -> NodeResult {
        let is_matrix = |arg: &&Node| matches!(arg.unwrap_parens(), Node::Matrix(..));
        let Some(matrix) = args.iter().find(is_matrix) else { return Ok(None) };
        if let Some(eval_ends) = function.eval_ends {
            return self.function_of_ends(state, function, eval_ends, matrix);
        }
        // An omitted parameter is NaN.
        let mut parameters = [f64::NAN; 2];
        let scalars = args.iter().filter(|arg| arg.value_type() == Type::Scalar);
        for (parameter, arg) in parameters.iter_mut().zip(scalars) {
            *parameter = self.scalar(arg)?;
        }
        if (function.check_parameters)(parameters).is_err() {
            return Ok(None);
        }
        self.function_of_samples(state, function, parameters, matrix)
    }

    /// Evaluates a range function that reads every sample. It runs only once for consecutive series
    /// that have the same steps.
    fn function_of_samples(
        &mut self,
        state: &mut NodeState,
        function: RangeFunction,
        parameters: [f64; 2],
        matrix: &Node,
    ) -> NodeResult {
        let mut samples = Vec::with_capacity(state.expected_samples);
        let Some((selection, span)) = self.range_selection(state, matrix) else { return Ok(None) };
        let _scope = set_counts_from_zero(function.counts_from_zero);
        let any_series = AnySeries(Labels::empty());
        let evaluate = |floats: &mut Vec<(i64, f64)>| {
            floats.retain(|(_, value)| !is_stale(*value));
            let window = self.window(floats, &any_series, span, parameters);
            (function.eval_window)(&window)?.as_float()
        };

        let (mut floats, mut read_count) = (Vec::new(), 0);
        let (mut last_steps, mut last_result) = (Vec::new(), None);
        let read = selection.floats(span.oldest_ms(), span.to_ms, &mut |index, read| {
            floats.clear();
            let result = match read {
                FloatSamples::Steps(times, steps) => {
                    read_count += steps.first().map_or(0, |(start, _)| times.len() - start);
                    if last_steps != steps {
                        read.append_to(span.oldest_ms(), span.to_ms, &mut floats);
                        steps.clone_into(&mut last_steps);
                        last_result = evaluate(&mut floats);
                    }
                    last_result
                }
                FloatSamples::Samples(_) | FloatSamples::Series(_) => {
                    read.append_to(span.oldest_ms(), span.to_ms, &mut floats);
                    read_count += floats.len();
                    evaluate(&mut floats)
                }
            };
            samples.extend(result.map(|value| (index, value)));
        });
        self.build_result(state, read, samples, read_count, function.keeps_name)
    }

    /// Returns a window without histograms.
    pub(super) fn window<'w>(
        &'w self,
        floats: &'w [(i64, f64)],
        series: &'w dyn Series,
        span: Span,
        parameters: [f64; 2],
    ) -> Window<'w> {
        let (time_ms, annotator) = (self.stateless.start_ms, self.stateless.annotator(None));
        Window { floats, histograms: &[], series, span, time_ms, parameters, annotator }
    }

    /// Evaluates a range function that needs only the first and last samples of each window.
    fn function_of_ends(
        &mut self,
        state: &mut NodeState,
        function: RangeFunction,
        eval_ends: EndsFunction,
        matrix: &Node,
    ) -> NodeResult {
        let mut samples = Vec::with_capacity(state.expected_samples);
        let Some((selection, span)) = self.range_selection(state, matrix) else { return Ok(None) };
        let _scope = set_counts_from_zero(function.counts_from_zero);
        let mut read_count = 0;
        let mut has_reset_data = true;
        let is_counter_change = function.is_rate_or_increase();
        let read = selection.ends(span.oldest_ms(), span.to_ms, &mut |index, ends| {
            read_count += ends.samples as usize;
            // `lost` is the amount that a counter lost through resets, if the source knows it.
            has_reset_data &= ends.lost.is_some();
            let is_idle =
                ends.samples >= 2 && ends.lost == Some(0.0) && ends.last.1 - ends.first.1 == 0.0;
            if is_counter_change && is_idle {
                samples.push((index, 0.0));
            } else if let Some(value) = eval_ends(ends, span) {
                samples.push((index, value));
            }
        });
        if is_counter_change && !has_reset_data {
            return Ok(None);
        }
        self.build_result(state, read, samples, read_count, function.keeps_name)
    }
}
