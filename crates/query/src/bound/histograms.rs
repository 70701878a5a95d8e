//! The functions of the `rate` or `increase` of native histograms, for [bound evaluation](super).

use super::{BoundEvaluator, BucketIncreases, HistogramIncrease, NodeResult, NodeState};
use crate::ast::{AggregateOp, Node, Op};
use crate::current::set_counts_from_zero;
use crate::distribution::Distribution;
use crate::functions::Body;
use crate::functions::rate::SampledPeriod;
use crate::functions::window::Span;

/// What a function takes from a histogram.
#[derive(Clone, Copy)]
pub(super) enum Statistic {
    /// From 0 to 1.
    Quantile(f64),
    /// `lower` is less than `upper`.
    Fraction {
        lower: f64,
        upper: f64,
    },
    Count,
}

impl Statistic {
    fn without_observations(self) -> f64 {
        match self {
            Statistic::Quantile(_) | Statistic::Fraction { .. } => f64::NAN,
            Statistic::Count => 0.0,
        }
    }

    fn of_counts(self, counts: &BucketIncreases<'_>, factor: f64) -> f64 {
        match self {
            Statistic::Quantile(q) => counts.quantile(q, factor),
            Statistic::Fraction { lower, upper } => counts.fraction(lower, upper, factor),
            Statistic::Count => counts.total as f64 * factor,
        }
    }

    fn of_distribution(self, distribution: &Distribution, span: Span) -> f64 {
        match self {
            Statistic::Quantile(q) => distribution.quantile_with(q, span.is_prometheus_2),
            Statistic::Fraction { lower, upper } => distribution.fraction(lower, upper),
            Statistic::Count => distribution.count(),
        }
    }
}

impl BoundEvaluator<'_> {
    /// Evaluates `histogram_quantile` of the `rate` or `increase` of native histograms, or of their sums
    /// if no sum has observations of two histograms. That is the case if a rule adds up the nodes of each
    /// group, and the process is one of them.
    pub(super) fn histogram_quantile(
        &mut self,
        state: &mut NodeState,
        q: &Node,
        inner: &Node,
    ) -> NodeResult {
        let &Node::Number(q @ 0.0..=1.0) = q.unwrap_parens() else { return Ok(None) };
        let quantile = Statistic::Quantile(q);
        let mut is_plain = true;
        let sum = match inner.unwrap_parens() {
            Node::Aggregate(sum) if sum.op == AggregateOp::Sum => sum,
            _ => return self.statistic_of_each(state, quantile, inner, &mut is_plain),
        };
        let vector =
            self.statistic_of_each(state.operand(0), quantile, &sum.inner, &mut is_plain)?;
        let Some(vector) = vector else { return Ok(None) };
        let groups = &mut state.results;
        groups
            .update(&self.stateless.request, &[&vector], |name| sum.grouping.is_key_label(name))?;
        // An empty histogram has no quantile. It leaves a sum as it is, unless it has other bounds.
        let add = |(terms, quantile): &mut (u32, f64), value: f64| {
            *terms += u32::from(!value.is_nan() || !is_plain);
            *quantile = quantile.max(value);
        };
        let sums = groups.accumulate(&vector.samples, || (0, f64::NAN), add).into_iter();
        let samples: Option<_> =
            sums.map(|(id, (terms, value))| (terms < 2).then_some((id, value))).collect();
        Ok(samples.map(|samples| groups.vector(samples)))
    }

    /// Evaluates `histogram_fraction` of the `rate` or `increase` of native histograms.
    pub(super) fn histogram_fraction(
        &mut self,
        state: &mut NodeState,
        [lower, upper]: [&Node; 2],
        inner: &Node,
    ) -> NodeResult {
        let (lower, upper) = (self.scalar(lower)?, self.scalar(upper)?);
        if lower < upper {
            self.statistic_of_each(state, Statistic::Fraction { lower, upper }, inner, &mut true)
        } else {
            Ok(None)
        }
    }

    /// Clears `is_plain` if a histogram with observations may have other than HDR buckets.
    pub(super) fn statistic_of_each(
        &mut self,
        state: &mut NodeState,
        statistic: Statistic,
        inner: &Node,
        is_plain: &mut bool,
    ) -> NodeResult {
        if let Node::Binary(either) = inner.unwrap_parens()
            && either.op == Op::Or
        {
            let Some(lhs) =
                self.statistic_of_each(state.operand(0), statistic, &either.lhs, is_plain)?
            else {
                return Ok(None);
            };
            let rhs = self.statistic_of_each(state.operand(1), statistic, &either.rhs, is_plain)?;
            return rhs.map_or(Ok(None), |rhs| self.combine(state, either, lhs, rhs));
        }
        let Node::Call(_, function, args) = inner.unwrap_parens() else { return Ok(None) };
        let (Body::Range(function), [matrix]) = (function.body, &args[..]) else { return Ok(None) };
        let mut samples = Vec::with_capacity(state.expected_samples);
        let Some((selection, span)) = self.range_selection(state, matrix) else { return Ok(None) };
        let Some(scale) = function.counter_scale(span) else { return Ok(None) };
        let _scope = set_counts_from_zero(function.counts_from_zero);

        let evaluate = |increase: HistogramIncrease<'_>| match increase {
            HistogramIncrease::Unchanged => Some(statistic.without_observations()),
            HistogramIncrease::Counts(
                counts @ BucketIncreases { first_ms, last_ms, samples, initial, total, .. },
            ) => {
                let period = SampledPeriod { first_ms, last_ms, samples };
                let factor = period.histogram_factor(span, initial as f64, total as f64);
                Some(statistic.of_counts(&counts, factor * scale))
            }
            HistogramIncrease::Series(series) => {
                // Given a window without samples, the function reads the increase from `series`.
                let increase =
                    (function.eval_window)(&self.window(&[], series, span, [f64::NAN; 2]))?;
                Some(statistic.of_distribution(increase.as_histogram()?, span))
            }
        };
        let read = selection.increases(span.oldest_ms(), span.to_ms, &mut |index, increase| {
            *is_plain &= !matches!(increase, HistogramIncrease::Series(_));
            samples.extend(evaluate(increase).map(|value| (index, value)));
        });
        self.build_result(state, read, samples, /* read_count */ 0, function.keeps_name)
    }
}
