//! First and last number of a window, their count, and what a counter lost to resets: all that `rate` and its like need.
//!
//! Read under the store's lock, where columns lie.

use crate::reading::{Cell, Rows, Stretch, stretches};
use crate::store::Store;
use crate::store::series::Series;
use crate::store::tier::Part;
use crate::store::view::View;
use std::ops::Range;
use tachometer_engine::columns::is_counter;
use tachometer_query::Ends;

impl Store {
    /// What the numbers of a series come to in these rows of `parts`, in the exported unit; `None` if it has none there. `found` is
    /// kept for its memory. If `zeros` is given, the zeros in those rows count as samples.
    pub(crate) fn ends<'a>(
        &'a self,
        series: &'a Series,
        parts: &[(&Part, Range<usize>)],
        zeros: Option<&Rows>,
        found: &mut Vec<Stretch<View<'a>>>,
    ) -> Option<Ends> {
        let exported = |cell: Cell<_>| series.key.exported(cell.value());
        found.clear();
        let parts = parts.iter().filter_map(|(part, rows)| {
            Some((*part, rows.clone(), series.view(part.tier, part.block, &self.tiers[part.tier])?))
        });
        stretches(parts, found);
        let zero_before = |stretch: &Stretch<View<'a>>| {
            let zero = zeros?.zero_before(stretch)?;
            (series.has_zeros() && series.key.needs_zero(stretch.first.value())).then_some(zero)
        };
        let start = |stretch: &Stretch<View<'a>>| match zero_before(stretch) {
            Some(zero) => (zero, 0.0),
            None => (stretch.first.time, exported(stretch.first)),
        };
        let (first, last) = (start(found.first()?), found.last()?.last);
        let lost = is_counter(series.key.definition.kind).then(|| {
            found.windows(2).fold(0.0, |lost, pair| {
                let had = exported(pair[0].last);
                if start(&pair[1]).1 < had { lost + had } else { lost }
            })
        });
        let samples = |stretch| u64::from(zero_before(stretch).is_some()) + stretch.rows as u64;
        let samples = found.iter().map(samples).sum();
        let last = if samples == 1 { first } else { (last.time, exported(last)) };
        Some(Ends { first, last, samples, lost })
    }
}
