//! Finds the bucket of a value in a float histogram.

/// The largest allowed difference between the keys of the highest and the lowest positive bound.
/// This limits the size of the lookup table in [`Bounds`].
const MAX_KEY_SPAN: i64 = 256;
/// The smallest right shift that turns a float's bits into a key. It leaves the sign, the exponent
/// and the top four mantissa bits.
const MIN_SHIFT: u32 = 48;
/// The shift that leaves only the sign and the exponent in a key. A larger shift is used only to
/// stay within [`MAX_KEY_SPAN`].
const EXPONENT_SHIFT: u32 = 52;

/// The ascending upper bounds of a histogram's buckets, without `+Inf`.
///
/// The bit patterns of positive floats are ordered like their values. The leading bits of a value
/// are its *key*, and a table indexed by key holds the candidate bounds for that value. Keys use
/// as few bits as possible while still giving each bound its own key. The table then takes few
/// cache lines, and a lookup has no unpredictable branch.
#[derive(Debug)]
pub struct Bounds {
    bounds: Box<[f64]>,
    /// An entry for each key from `first_key` on. Keys below that range use the first entry, and
    /// keys above it use the last entry.
    entries: Box<[Entry]>,
    first_key: i64,
    /// The number of low bits that are dropped from a value to get its key.
    shift: u32,
}

/// The candidate bounds for the values that have one key.
#[derive(Debug)]
struct Entry {
    /// The number of bounds below all values with the entry's key.
    start: usize,
    /// The bounds at the indices `start` and `start + 1`, or infinity where there is no such bound.
    candidates: [f64; 2],
}

/// Returns the leading bits of `value`. The key of a negative value is negative.
#[inline(always)]
fn key(value: f64, shift: u32) -> i64 {
    value.to_bits() as i64 >> shift
}

impl Bounds {
    /// Builds the lookup table for `bounds`, which must be in ascending order.
    pub fn new(bounds: &[f64]) -> Bounds {
        let mut positive = bounds.iter().copied().filter(|bound| *bound > 0.0);
        let low = positive.next().unwrap_or(1.0);
        let high = positive.fold(low, f64::max);
        let has_distinct_keys = |shift| {
            bounds
                .windows(2)
                .all(|pair| pair[0] <= 0.0 || key(pair[0], shift) < key(pair[1], shift))
        };
        // Shorten the keys while the table is too large, or while shorter keys would still be
        // distinct for all positive bounds.
        let mut shift = MIN_SHIFT;
        while key(high, shift) - key(low, shift) > MAX_KEY_SPAN
            || shift < EXPONENT_SHIFT && has_distinct_keys(shift + 1)
        {
            shift += 1;
        }
        let first_key = key(low, shift) - 1;
        let bounds_below = |key: i64| {
            let lowest = f64::from_bits((key << shift) as u64);
            bounds.partition_point(|bound| *bound < lowest)
        };
        // The first entry also serves all lower keys, so it starts at the first bound.
        let starts =
            [0].into_iter().chain((first_key + 1..=key(high, shift) + 1).map(bounds_below));
        let bound = |index: usize| bounds.get(index).copied().unwrap_or(f64::INFINITY);
        let entries =
            starts.map(|start| Entry { start, candidates: [bound(start), bound(start + 1)] });
        Bounds { bounds: bounds.into(), entries: entries.collect(), first_key, shift }
    }

    /// Returns the bounds.
    #[inline]
    pub fn as_slice(&self) -> &[f64] {
        &self.bounds
    }

    /// Returns the index of the first bound that is at least `value`, or the number of bounds if
    /// there is no such bound or `value` is NaN.
    #[inline(always)]
    pub fn bucket(&self, value: f64) -> usize {
        let last = self.entries.len() as i64 - 1;
        let index = (key(value, self.shift) - self.first_key).max(0).min(last);
        let Entry { start, candidates: [first, second] } = self.entries[index as usize];
        if value <= second {
            start + 1 - usize::from(value <= first)
        } else {
            self.search(start, value)
        }
    }

    /// The slow path of [`Bounds::bucket`]: a linear search from the bound at index `start`.
    #[cold]
    fn search(&self, start: usize, value: f64) -> usize {
        let offset = self.bounds[start..].iter().position(|bound| value <= *bound);
        offset.map_or(self.bounds.len(), |offset| start + offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::num::f64::ANY;
    use proptest::prelude::*;

    fn float() -> impl Strategy<Value = f64> {
        prop_oneof![ANY, -4.0..4.0, (-3..4).prop_map(f64::from), Just(f64::MAX), Just(5e-324)]
    }

    proptest! {
        #[test]
        fn agrees_with_a_linear_search(
            mut bounds in prop::collection::vec(float(), 0..20),
            values in prop::collection::vec(float(), 20),
        ) {
            bounds.retain(|bound| bound.is_finite());
            bounds.sort_by(f64::total_cmp);
            bounds.dedup();
            let table = Bounds::new(&bounds);
            let near = bounds.iter().flat_map(|bound| [bound.next_down(), *bound, bound.next_up()]);
            let special = [0.0, -0.0, f64::NAN, -f64::NAN, f64::INFINITY, f64::NEG_INFINITY];
            for value in values.into_iter().chain(near).chain(special) {
                let expected = bounds.iter().position(|bound| value <= *bound);
                prop_assert_eq!(table.bucket(value), expected.unwrap_or(bounds.len()), "{}", value);
            }
        }
    }
}
