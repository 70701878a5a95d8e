//! Tests of `Counts`, mostly against a plain list of values.

use super::*;
use std::collections::BTreeMap;

const SHAPE: Shape = Shape::DEFAULT;
const NO_EXTREMES: Extremes = Extremes { max: 0, not_min: 0 };

/// A seeded linear congruential generator.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        self.0 ^ self.0 >> 32
    }

    /// A value of any magnitude.
    fn value(&mut self) -> u64 {
        self.next() >> (self.next() % 64)
    }
}

/// Returns a histogram in which each `(value, n)` of `values` was recorded `n` times.
fn counts_of(shape: Shape, values: &[(u64, u64)]) -> Counts {
    let mut counts = Counts::new(shape);
    for &(value, n) in values.iter() {
        counts.record_n(value, n);
    }
    counts
}

/// The bounds of the bucket of `value`, computed without `Shape::locate`.
fn bucket(shape: Shape, value: u64) -> (u64, u64) {
    let dropped_bits = (64 - value.leading_zeros()).saturating_sub(shape.half_bits() + 1);
    (value >> dropped_bits << dropped_bits, value | ((1 << dropped_bits) - 1))
}

/// Checks every query against a list of values and their weights.
fn assert_matches(counts: &Counts, values: &[(u64, u64)]) {
    let shape = counts.shape();
    let (mut buckets, mut octaves, mut extremes) = (BTreeMap::new(), BTreeMap::new(), NO_EXTREMES);
    for &(value, n) in values {
        *buckets.entry(bucket(shape, value)).or_insert(0) += n;
        let (count, sum) = octaves.entry(shape.octave(value) as usize).or_insert((0, 0));
        (*count, *sum) = (*count + n, *sum + u128::from(value) * u128::from(n));
        extremes = Extremes::new(value.min(!extremes.not_min), value.max(extremes.max));
    }
    assert!(counts.buckets().eq(buckets.iter().map(|(&(low, high), &n)| (low, high, n))));
    assert!(
        counts
            .octaves()
            .map(|octave| (octave.index, (octave.count, octave.sum)))
            .eq(octaves.clone())
    );
    assert_eq!(counts.count(), octaves.values().map(|totals| totals.0).sum());
    assert_eq!(counts.sum(), octaves.values().map(|totals| totals.1).sum());
    assert_eq!((counts.extremes(), counts.extremes().is_empty()), (extremes, values.is_empty()));

    // Check ranks and cumulative counts at both ends of each bucket, and in the gaps between them.
    let (mut bounds, mut cumulative, mut below) = (Vec::new(), Vec::new(), 0);
    for (&(low, high), &n) in &buckets {
        if low > 0 && bounds.last().is_none_or(|&last| last < low) {
            bounds.push(low - 1);
            cumulative.push(below);
        }
        assert_eq!([below + 1, below + n].map(|rank| counts.bound_at_rank(rank)), [Some(high); 2]);
        below += n;
        bounds.extend([low, high]);
        cumulative.extend([below; 2]);
    }
    assert_eq!(counts.bound_at_rank(below + 1), None);
    assert!(counts.cumulative(&bounds).eq(cumulative));
    assert!(counts.cumulative(&[u64::MAX]).eq([below]));
}

#[test]
fn recording_merging_and_subtracting_match_a_list_of_values() {
    for seed in 0..24 {
        let shape = Shape::new(seed as u8 % 3 + 1);
        let mut random = Random(seed);
        let (mut counts, mut model) = (Counts::new(shape), Vec::new());
        assert_matches(&counts, &model);
        for step in 0..4 {
            let (earlier, earlier_len) = (counts.clone(), model.len());
            let values: Vec<_> = (0..12).map(|_| random.value()).collect();
            for values in [&values[..], &values[3..]] {
                counts.record_all(values);
                model.extend(values.iter().map(|&value| (value, 1)));
            }
            let value = random.value();
            // The weight grows with each step, so that the counts need ever wider integers.
            let n = 1 + random.next() % (1 << (12 * step));
            counts.record_n(value, n);
            model.push((value, n));
            assert_matches(&counts, &model);

            let added = counts_of(shape, &model[earlier_len..]);
            let mut merged = earlier.clone();
            merged.merge(&added);
            assert_eq!(merged, counts);
            let mut since = counts.since(&earlier).unwrap();
            since.set_extremes(added.extremes());
            assert_eq!(since, added);
        }
    }
}

#[test]
fn cells_widen_when_a_count_needs_it() {
    // The largest count that fits in each width, and that width in bytes.
    for (max_count, width) in [(0xFF, 1), (0xFFFF, 2), (0xFFFF_FFFF, 4)] {
        let mut counts = counts_of(SHAPE, &[(1_000, max_count - 1), (5, 7)]);
        // The value 5 is in octave 0, which has 256 buckets. Every other octave has 128.
        let heap = |width: usize| 2 * size_of::<OctaveEntry>() + (256 + 128) * width;
        counts.record_all(&[1_000]);
        assert_eq!(
            (counts.heap_bytes(), counts.heap_bytes_at_full_width()),
            (heap(width), heap(8))
        );
        counts.record_all(&[4, 1_001, 6]);
        assert_eq!(counts.heap_bytes(), heap(2 * width));
        assert_matches(&counts, &[(1_000, max_count), (1_001, 1), (4, 1), (5, 7), (6, 1)]);
        // The 9 checks that `append_to` keeps the existing contents.
        let mut cells = vec![9];
        counts.octaves().next().unwrap().cells.append_to(&mut cells);
        assert_eq!((cells.len(), &cells[..9]), (257, &[9, 0, 0, 0, 0, 1, 7, 1, 0][..]));
    }
}

#[test]
fn equality_compares_counts_and_ignores_width() {
    let narrow = counts_of(SHAPE, &[(1, 1), (3, 2), (5, 1)]);
    let mut wide = narrow.clone();
    wide.cells = CellVec::U32(vec![0; 256]);
    for (index, n) in [(1, 1), (3, 2), (5, 1)] {
        wide.cells.add(index, n);
    }
    assert_eq!(narrow, wide);
    assert_ne!(wide, counts_of(SHAPE, &[(1, 1), (2, 1), (4, 1), (5, 1)]));
}

#[test]
fn adding_nothing_changes_nothing() {
    let mut counts = Counts::new(SHAPE);
    counts.record_all(&[]);
    counts.record_n(7, 0);
    counts.add_bucket(7, 0, 7);
    counts.add_block(0, &[], 0, NO_EXTREMES, true);
    counts.add_block(256, &[0; 128], 300, Extremes::new(300, 300), false);
    assert_eq!((counts.heap_bytes(), counts), (0, Counts::new(SHAPE)));
}

#[test]
fn adding_blocks_matches_recording_their_values() {
    let mut random = Random(1);
    // The lower bound and the number of buckets of each block.
    let blocks = [(0, 2), (64, 64), (256, 128), (1 << 40, 128), (3 << 62, 64), (1 << 63, 128)];
    let (mut counts, mut model) = (Counts::new(SHAPE), Vec::new());
    for (first, len) in blocks.into_iter().cycle().take(24) {
        let octave = SHAPE.octave(first);
        let (mut buckets, mut sum, mut extremes) = (vec![0; len], 0u64, NO_EXTREMES);
        for _ in 0..10 {
            let value = first + random.next() % ((len as u64) << octave);
            let n = 1 + random.next() % 20;
            buckets[((value - first) >> octave) as usize] += n;
            sum = sum.wrapping_add(value.wrapping_mul(n));
            extremes.widen(Extremes::new(value, value));
            model.push((value, n));
        }
        // Adjusting extremes that are already exact must not change them.
        let mut adjusted = counts.clone();
        adjusted.add_block(first, &buckets, sum.into(), extremes, false);
        counts.add_block(first, &buckets, sum.into(), extremes, true);
        assert_matches(&counts, &model);
        assert_eq!(adjusted, counts);
    }
}

#[test]
fn sums_are_clamped_to_the_buckets() {
    // Three values in 516..=519.
    let (min_sum, max_sum) = (3 * 516, 3 * 519);
    // Modulo 2⁶⁴, this is the last sum that is nearer to `max_sum` than to `min_sum`.
    let opposite = (1 << 63) + min_sum + 4;
    let cases =
        [(0, min_sum), (min_sum - 1, min_sum), (min_sum + 1, min_sum + 1), (max_sum + 1, max_sum)];
    for (sum, expected) in cases.into_iter().chain([(opposite, max_sum), (opposite + 1, min_sum)]) {
        let mut counts = Counts::new(SHAPE);
        counts.add_block(512, &[0, 3], sum, NO_EXTREMES, false);
        assert_eq!(counts.sum(), expected, "{sum}");
    }
    // Two values in 512..=515 have a sum in 1024..=1030. Modulo 2⁶⁴, the given sum is equally far
    // from both ends of that range, and the upper end wins.
    let mut counts = Counts::new(SHAPE);
    counts.add_block(512, &[2], (1 << 63) + 1_027, NO_EXTREMES, false);
    assert_eq!(counts.sum(), 1_030);
}

#[test]
fn inexact_extremes_are_fitted_to_the_buckets() {
    let fitted = |first, buckets: &[u64], extremes| {
        let mut counts = Counts::new(SHAPE);
        counts.add_block(first, buckets, 0, extremes, false);
        (!counts.extremes().not_min, counts.extremes().max)
    };
    // The buckets 516..=519 and 524..=527.
    let buckets = [0, 1, 0, 1, 0];
    assert_eq!(fitted(512, &buckets, NO_EXTREMES), (516, 524));
    assert_eq!(fitted(512, &buckets, Extremes::new(517, 518)), (517, 524));
    assert_eq!(fitted(512, &buckets, Extremes::new(525, 526)), (516, 526));
    assert_eq!(fitted(512, &buckets, Extremes::new(512, 530)), (516, 527));
    assert_eq!(fitted(512, &[0, 1], Extremes { max: 0, not_min: !518 }), (518, 518));
    let (top, _) = bucket(SHAPE, u64::MAX);
    assert_eq!(fitted(top, &[1], NO_EXTREMES), (top, top));
}

#[test]
fn a_histogram_keeps_exactly_the_values_that_its_count_has_room_for() {
    let earlier = [(1, 5), (2, u64::MAX - 7)];
    let additions: [fn(&mut Counts, u64); 6] = [
        |counts, value| counts.record_all(&[value; 3]),
        |counts, value| counts.record_n(value, 2),
        |counts, value| counts.record_n(value, u64::MAX),
        |counts, value| counts.add_bucket(value, 9, 9 * u128::from(value)),
        |counts, value| {
            let (first, _) = bucket(SHAPE, value);
            counts.add_block(first, &[9], 9 * u128::from(value), Extremes::new(value, value), true);
        },
        |counts, value| counts.merge(&counts_of(SHAPE, &[(value, 9), (1 << 50, 1)])),
    ];
    for (index, add) in additions.into_iter().enumerate() {
        // Each value is the last of its bucket, as is the maximum of a restored bucket.
        for value in [2, 100, 1_003] {
            let mut counts = counts_of(SHAPE, &earlier);
            let expected = counts_of(SHAPE, &[earlier[0], earlier[1], (value, 2)]);
            add(&mut counts, value);
            assert_eq!(counts.count(), u64::MAX, "{index}");
            assert_eq!(counts.sum(), 5 + 2 * u128::from(u64::MAX - 7) + 2 * u128::from(value));
            assert!(counts.buckets().eq(expected.buckets()), "{index}");
            for later in [0, 1 << 40] {
                add(&mut counts, later);
                assert_eq!(counts, expected, "{index}, {value}, {later}");
            }
        }
    }
}

#[test]
fn the_largest_sum_is_exact() {
    let mut counts = Counts::new(SHAPE);
    counts.record_n(u64::MAX, u64::MAX);
    counts.add_block(1 << 63, &[u64::MAX; 128], 1, Extremes::new(1 << 63, u64::MAX), true);
    counts.record_all(&[u64::MAX, 1, 1]);
    assert_eq!((counts.count(), counts.sum()), (u64::MAX, u128::from(u64::MAX).pow(2)));
}

#[test]
fn stored_buckets_and_sums_are_restored() {
    let mut counts = Counts::new(SHAPE);
    // 1,001 is in the bucket 1000..=1003.
    counts.add_bucket(1_001, 2, 2_003);
    assert_eq!((counts.sum(), counts.extremes()), (2_003, Extremes::new(1_000, 1_003)));
    counts.add_bucket(3, 1, 0);
    counts.set_sums(&[3, 2_002]);
    counts.set_extremes(Extremes::new(3, 1_001));
    assert_matches(&counts, &[(3, 1), (1_001, 2)]);
}

#[test]
fn since_bounds_the_extremes_and_detects_resets() {
    let earlier = counts_of(SHAPE, &[(513, 1), (1_001, 1)]);
    let extremes = |values: &[u64]| {
        let mut later = earlier.clone();
        later.record_all(values);
        later.since(&earlier).unwrap().extremes()
    };
    assert_eq!(extremes(&[]), NO_EXTREMES);
    // The extremes are the bounds of the buckets, which are 4 wide in this range, unless the
    // extremes of the whole histogram are narrower.
    assert_eq!(extremes(&[601, 701]), Extremes::new(600, 703));
    assert_eq!(extremes(&[514, 1_000]), Extremes::new(513, 1_001));
    // A histogram that lacks some of the earlier values must have been reset.
    assert_eq!(counts_of(SHAPE, &[(513, 9)]).since(&earlier), None);
    assert_eq!(counts_of(SHAPE, &[(5, 9)]).since(&earlier), None);
}
