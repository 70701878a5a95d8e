//! Selectors, and the functions that read a selector directly, for [bound evaluation](super).
//!
//! Each selector keeps its matching series in a [`Selection`] between evaluations. A method returns
//! `Ok(None)` if the general evaluator, which keeps no such state, must evaluate the node instead.

use super::{BoundEvaluation, Found, Gained, NodeState, Outcome, Selection, Vector};
use crate::current::Scope;
use crate::functions::Body;
use crate::functions::range::RangeFunction;
use crate::functions::rate::histogram_extrapolation_factor;
use crate::functions::window::{Span, Window};
use crate::plan::{Node, Selector};
use crate::source::is_stale;

impl BoundEvaluation<'_> {
    /// Returns the series of a selector, binding it on first use, and the window of `length_ms`
    /// that it reads. Returns `None` if the selector cannot be bound.
    fn selection<'s>(
        &self,
        state: &'s mut NodeState,
        selector: &Selector,
        length_ms: i64,
    ) -> Option<(&'s mut dyn Selection, Span)> {
        let span = self.general.plain_selector_span(selector, length_ms)?;
        let bind = || self.inputs.bind.bind(&selector.matchers);
        Some((&mut **state.selection.get_or_insert_with(bind), span))
    }

    /// Like [`BoundEvaluation::selection`], for a range selector.
    fn range_selection<'s>(
        &self,
        state: &'s mut NodeState,
        matrix: &Node,
    ) -> Option<(&'s mut dyn Selection, Span)> {
        let Node::Matrix(selector, range_ms) = matrix.bare() else { return None };
        self.selection(state, selector, *range_ms)
    }

    /// Builds the result from `samples`, which are pairs of a series index and a value.
    /// `read_count` is the number of samples read from the source, which counts towards the query's
    /// limit. The metric name is dropped unless `keeps_name` is set.
    fn build_result(
        &mut self,
        state: &mut NodeState,
        found: Option<Found>,
        (samples, read_count): (Vec<(u32, f64)>, usize),
        keeps_name: bool,
    ) -> Outcome {
        let Some(Found { shape, has_data }) = found else { return Ok(None) };
        (self.inputs.on_read)(has_data);
        self.general.count_samples(read_count)?;
        let vector = Vector::new(shape, samples);
        if keeps_name {
            return Ok(Some(vector));
        }
        state.results.drop_name(&self.general.request, vector)
    }

    /// Evaluates an instant selector. If `returns_timestamps` is set, returns the times of the
    /// samples instead of their values.
    pub(super) fn instant_selector(
        &mut self,
        state: &mut NodeState,
        selector: &Selector,
        returns_timestamps: bool,
    ) -> Outcome {
        let lookback_ms = self.general.settings.lookback_ms();
        let Some((selection, span)) = self.selection(state, selector, lookback_ms) else {
            return Ok(None);
        };
        let (mut samples, mut read_count) = (Vec::new(), 0);
        let found = selection.latest(span.oldest_ms(), span.to_ms, &mut |index, time_ms, value| {
            read_count += 1;
            if !is_stale(value) {
                samples.push((
                    index,
                    if returns_timestamps { time_ms as f64 / 1000.0 } else { value },
                ));
            }
        });
        self.build_result(state, found, (samples, read_count), !returns_timestamps)
    }

    /// Evaluates a range function that needs only the first and last samples of each window.
    pub(super) fn range_function(
        &mut self,
        state: &mut NodeState,
        function: RangeFunction,
        matrix: &Node,
    ) -> Outcome {
        let Some(eval_ends) = function.eval_ends else { return Ok(None) };
        let Some((selection, span)) = self.range_selection(state, matrix) else { return Ok(None) };
        let _entered =
            Scope { counts_from_zero: function.counts_from_zero, ..Scope::current() }.enter();
        let (mut samples, mut read_count, mut has_reset_data) = (Vec::new(), 0, true);
        let found = selection.ends(span.oldest_ms(), span.to_ms, &mut |index, ends| {
            read_count += ends.samples as usize;
            has_reset_data &= ends.lost.is_some();
            samples.extend(eval_ends(ends, span).map(|value| (index, value)));
        });
        // `rate` and `increase`, the functions that have a `counter_scale`, must correct for
        // counter resets. Fall back if the source did not report the resets of every series.
        let found = found.filter(|_| has_reset_data || function.counter_scale(span).is_none());
        self.build_result(state, found, (samples, read_count), function.keeps_name)
    }

    /// Evaluates `histogram_quantile` of the `rate` or `increase` of native histograms.
    pub(super) fn histogram_quantile(
        &mut self,
        state: &mut NodeState,
        q: &Node,
        inner: &Node,
    ) -> Outcome {
        let (&Node::Number(q @ 0.0..=1.0), Node::Call(_, function, args)) =
            (q.bare(), inner.bare())
        else {
            return Ok(None);
        };
        let (Body::Range(function), [matrix]) = (function.body, &args[..]) else { return Ok(None) };
        let Some((selection, span)) = self.range_selection(state, matrix) else { return Ok(None) };
        let Some(scale) = function.counter_scale(span) else { return Ok(None) };
        let _entered =
            Scope { counts_from_zero: function.counts_from_zero, ..Scope::current() }.enter();
        let (time_ms, notes) = (self.general.start_ms, self.general.notes_at(None));
        let quantile = |gained: Gained<'_>| match gained {
            Gained::Counts(counts) => {
                let times = (counts.first_ms, counts.last_ms);
                let (initial, total) = (counts.initial as f64, counts.total as f64);
                let factor =
                    histogram_extrapolation_factor(span, times, counts.samples, initial, total);
                Some(counts.quantile(q, factor * scale))
            }
            Gained::Series(series) => {
                // Given a window without samples, the function reads the increase from `series`.
                let increase = (function.eval_window)(&Window {
                    floats: &[],
                    histograms: &[],
                    series,
                    span,
                    time_ms,
                    // `rate` and `increase` have no parameters.
                    parameters: [f64::NAN; 2],
                    notes,
                })?;
                Some(increase.as_histogram()?.quantile_with(q, span.is_prometheus_2))
            }
        };
        let mut samples = Vec::new();
        let found = selection.increases(span.oldest_ms(), span.to_ms, &mut |index, gained| {
            samples.extend(quantile(gained).map(|value| (index, value)));
        });
        let (read_count, keeps_name) = (0, false);
        self.build_result(state, found, (samples, read_count), keeps_name)
    }
}
