//! Finds the [`Splits`] with which the series of a metric count their values.

use crate::definition::{DefinitionExt as _, recorded_bounds};
use crate::durations::{DurationScale, with_durations};
use crate::{Definition, Unit};
use tachometer_kernel::histogram::Splits;
use tachometer_support::map::{Map, new_map};
use tachometer_support::sync::ForkLock;

/// Returns the splits of each slot of one series of the histogram `definition`. They are
/// stored once for each distinct list of bounds, unit and precision, and never freed.
pub fn splits_of(definition: &Definition) -> &'static [Splits] {
    /// The address and the length of a list of bounds, which is `'static`.
    type List = (usize, usize);
    /// The bounds, those for durations, the divisor and the significant figures.
    type Key = (List, Option<List>, u64, u8);
    static ALL: ForkLock<Map<Key, &'static [Splits]>> = ForkLock::new(new_map());

    let list = |of: &Definition| (of.bounds().as_ptr().addr(), of.bounds().len());
    let durations = DurationScale::of(definition).is_paired().then(|| with_durations(definition));
    let (shape, figures) = (definition.precision.shape(), definition.precision.figures());
    let key = (list(definition), durations.as_ref().map(list), definition.unit.divisor(), figures);
    ALL.lock().entry(key).or_insert_with(|| {
        let Some(durations) = durations else {
            return vec![Splits::new(shape, recorded_bounds(definition))].leak();
        };
        // The integers are exported at other bounds once there is a duration.
        let buckets = crate::Buckets::Fixed(durations.bounds());
        let later = Definition { unit: Unit::None, buckets, ..definition.clone() };
        let mut whole = [recorded_bounds(definition), recorded_bounds(&later)].concat();
        whole.sort_by(u64::cmp);
        [whole.into(), recorded_bounds(&durations)]
            .map(|it| Splits::new(shape, it))
            .into_iter()
            .collect::<Vec<_>>()
            .leak()
    })
}
