//! Evaluates `count` and `group` of a selector whose series do not fit in memory together. The
//! series are read in batches, and only the count of each group is kept.

use super::ast::{Aggregate, AggregateOp, HistogramNeeds, Node, Selector};
use super::error::Result;
use super::eval::Evaluator;
use super::labels::Labels;
use super::matcher::Matcher;
use super::select::SampleField;
use super::source::Source;
use super::value::{Point, StepSeries, group_series};
use std::collections::HashMap;

/// A generous estimate of the memory that a selector needs for a float series, without its points.
const SERIES_BYTES: usize = 2 << 10;

struct Group {
    /// The lowest labels of a member, which determine the group's position in the result.
    first: Labels,
    /// The number of members at each step.
    counts: Vec<u64>,
}

/// Returns the result of `expr`, or `None` if it is to be evaluated like any other aggregation.
pub(crate) fn in_batches(
    evaluator: &Evaluator<'_>,
    expr: &Aggregate,
) -> Result<Option<Vec<StepSeries>>> {
    let Node::Selector(selector) = expr.inner.unwrap_parens() else { return Ok(None) };
    if expr.op.histogram_needs() != HistogramNeeds::Presence || !selector.or_matchers.is_empty() {
        return Ok(None);
    }

    let (request, steps) = (&evaluator.request, evaluator.steps.count);
    let mut groups: HashMap<Labels, Group> = HashMap::new();
    let mut add_batch = |source: &dyn Source, matchers: &[Matcher]| {
        let bytes_before = request.bytes();
        let mut batch = Evaluator {
            source,
            histogram_needs: HistogramNeeds::Presence,
            quantiles: None,
            request: request.clone(),
            ..*evaluator
        };
        let selector = Selector { matchers: matchers.into(), ..Selector::clone(selector) };
        let vector = batch.instant_selector(&selector, SampleField::Value)?;

        let is_key_label = |name: &str| expr.grouping.is_key_label(name);
        let mut added_bytes = 0;
        for (labels, members) in group_series(request, &vector, |_| true, is_key_label)? {
            let first = &vector[members[0]].labels;
            let group = groups.entry(labels).or_insert_with(|| {
                added_bytes +=
                    size_of::<(Labels, Group)>() + first.bytes() + steps * size_of::<u64>();
                Group { first: first.clone(), counts: vec![0; steps] }
            });
            if *first < group.first {
                group.first = first.clone();
            }
            for point in members.into_iter().flat_map(|member| &vector[member].points) {
                group.counts[point.step as usize] += 1;
            }
        }
        request.set_bytes_since(bytes_before, added_bytes)?;
        evaluator.check_timeout()
    };
    let max_series = request.bytes_left() / (SERIES_BYTES + steps * size_of::<Point>());
    if !evaluator.source.for_each_batch(&selector.matchers, max_series, &mut add_batch)? {
        return Ok(None);
    }

    let mut groups = Vec::from_iter(groups);
    groups.sort_by(|a, b| a.1.first.cmp(&b.1.first));
    let mut result = Vec::with_capacity(groups.len());
    for (labels, Group { counts, .. }) in groups {
        let value = |count: u64| if expr.op == AggregateOp::Group { 1.0 } else { count as f64 };
        let present = counts.into_iter().enumerate().filter(|(_, count)| *count > 0);
        let points = present.map(|(step, count)| Point::float(step, value(count))).collect();
        evaluator.push_series(&mut result, StepSeries { labels, points })?;
    }
    Ok(Some(result))
}
