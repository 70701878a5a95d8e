//! Compresses the scalars of one series with delta encoding and bit packing.
//!
//! 1. Floats with few decimal digits are scaled to integers. Other floats keep their bits.
//! 2. The integers are delta-encoded zero, one or two times, whichever takes the fewest bits. The
//!    number of rounds is called the *order*.
//! 3. A frame stores a group of numbers as their distances from the group's minimum. The distances
//!    are divided by their greatest common divisor, and all take as many bits as the largest one.
//!    Using several short frames instead of one limits the effect of outliers.
//! 4. Alternatively, each distance from the median is divided by the common divisor and stored as a
//!    Rice code. This replaces the frames if it takes fewer bits.
//!
//! The output begins with seven bits: three for the scale, two for the order, and two for the
//! encoding. One initial value follows for each round of delta encoding.
//!
//! `docs/decisions/history.md` compares this encoding with the `pco` crate.

use crate::encoding::bits::{BitReader, BitWriter, rice_bits, unzigzag, zigzag};

/// The number of values in a short frame.
const SHORT_FRAME: usize = 48;
/// The scales that are tried for converting floats to integers.
const SCALES: [f64; 7] = [1.0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6];
/// The estimated size of an initial value, in bits.
const INITIAL_VALUE_BITS: usize = 70;
/// The scale code for values that are stored as raw bits rather than scaled decimals.
const UNSCALED: u64 = SCALES.len() as u64;

/// Compresses integers, or the bits of floats, to the smallest available encoding.
///
/// Frames are tried with every order. The size of a Rice code takes several times longer to
/// compute, so Rice codes are tried only with the order that is best for frames. The same order
/// suits both encodings.
pub fn compress(values: &[u64], is_float: bool) -> Vec<u8> {
    let mut numbers = vec![0; values.len()];
    let scale_code = to_integers(values, is_float, &mut numbers);
    let differences = |numbers: &[i64]| -> Vec<i64> {
        numbers.windows(2).map(|pair| pair[1].wrapping_sub(pair[0])).collect()
    };
    let first = differences(&numbers);
    let second = differences(&first);
    let orders = [numbers, first, second];

    let mut best_bits = usize::MAX;
    let (mut best_order, mut best_encoding) = (0, Encoding::ShortFrames);
    for (order, numbers) in orders.iter().enumerate() {
        if order > 0 && orders[order - 1].is_empty() {
            break;
        }
        let (encoding, bits) = Encoding::frames(numbers);
        if bits + INITIAL_VALUE_BITS * order < best_bits {
            best_bits = bits + INITIAL_VALUE_BITS * order;
            (best_order, best_encoding) = (order, encoding);
        }
    }
    let (encoding, bits) = Encoding::rice(&orders[best_order]);
    if bits + INITIAL_VALUE_BITS * best_order < best_bits {
        best_bits = bits;
        best_encoding = encoding;
    }

    let mut out = BitWriter::appending(Vec::with_capacity(24 + best_bits.div_ceil(8)));
    out.put(scale_code, 3);
    out.put(best_order as u64, 2);
    out.put(best_encoding.code(), 2);
    for numbers in &orders[..best_order] {
        out.varint(zigzag(numbers[0]));
    }
    best_encoding.write(&orders[best_order], &mut out);
    out.finish()
}

/// Decodes the first `count` values that [`compress`] wrote.
pub fn decompress(bytes: &[u8], count: usize) -> Vec<u64> {
    let mut values = vec![0; count];
    decompress_into(bytes, &mut values);
    values
}

/// Like [`compress`], but appends a single frame to `out`, and allocates nothing else. `scratch`
/// must be as long as `values`.
///
/// `out` grows by exactly the required size. The frame is preceded by the result of `header`, which
/// receives the frame's length in bytes.
pub(crate) fn compress_frame<const N: usize>(
    values: &[u64],
    is_float: bool,
    scratch: &mut [i64],
    out: &mut Vec<u8>,
    header: impl FnOnce(usize) -> [u8; N],
) {
    let scale_code = to_integers(values, is_float, scratch);
    let mut order = 0;
    let mut initial_values = [0; 2];
    let mut range = range_of(scratch);

    while order < 2 && order + 1 < scratch.len() {
        let numbers = &mut scratch[order..];
        let differences = numbers.windows(2).map(|pair| pair[1].wrapping_sub(pair[0]));
        let next_range = differences.fold((i64::MAX, i64::MIN), widen);
        let bits = |(min, max): (i64, i64)| 64 - max.abs_diff(min).leading_zeros();
        let saved_bits = bits(range).saturating_sub(bits(next_range)) as usize * numbers.len();
        // Another round of delta encoding must save more than the extra varint that it needs.
        if saved_bits <= varint_bits(zigzag(next_range.0)) {
            break;
        }
        initial_values[order] = zigzag(numbers[0]);
        for index in (1..numbers.len()).rev() {
            numbers[index] = numbers[index].wrapping_sub(numbers[index - 1]);
        }
        order += 1;
        range = next_range;
    }

    let initial_values = &initial_values[..order];
    let numbers = &scratch[order..];
    let frame = Frame::within(numbers, range);
    let initial_bits: usize = initial_values.iter().map(|value| varint_bits(*value)).sum();
    // The first seven bits hold the scale, the order and the encoding.
    let bytes = (7 + initial_bits + frame.bits(numbers.len())).div_ceil(8);

    out.reserve_exact(N + bytes);
    out.extend_from_slice(&header(bytes));
    let mut writer = BitWriter::appending(std::mem::take(out));
    writer.put(scale_code | (order as u64) << 3 | Encoding::Frame(frame).code() << 5, 7);
    for value in initial_values {
        writer.varint(*value);
    }
    frame.write(numbers, &mut writer);
    *out = writer.finish();
}

/// Returns the value at `index` among those that [`compress_frame`] compressed.
pub(crate) fn value_in_frame(bytes: &[u8], index: usize) -> u64 {
    let mut reader = BitReader::new(bytes);
    let Header { scale_code, order, initial_values, .. } = Header::read(&mut reader);
    let min = unzigzag(reader.varint());
    let divisor = reader.varint();
    let width = reader.take(7);

    // Each stored number is `min + distance * divisor`. With order 0, the value is the last number
    // read. With order 1 it needs the sum of the numbers, and with order 2 the sum of their running
    // sums. The distances are summed first, and `min` and `divisor` are applied once.
    let count = (index + 1).saturating_sub(order) as u64;
    let (mut distance, mut sum, mut sum_of_sums) = (0, 0u64, 0u64);
    let stored_count = if width == 0 { 0 } else { count };
    for _ in 0..stored_count {
        distance = reader.take(width as u32);
        sum = sum.wrapping_add(distance);
        sum_of_sums = sum_of_sums.wrapping_add(sum);
    }

    let (min_multiplier, distances) = match order {
        0 => (1, distance),
        1 => (count, sum),
        _ => (count * (count + 1) / 2, sum_of_sums),
    };
    let start = initial_values[0].wrapping_add(initial_values[1].wrapping_mul(index as i64));
    let number = start.wrapping_add(min.wrapping_mul(min_multiplier as i64));
    from_integer(scale_code, number.wrapping_add(distances.wrapping_mul(divisor) as i64))
}

/// Fills `values` with the first values that [`compress`] or [`compress_frame`] wrote.
pub(crate) fn decompress_into(bytes: &[u8], values: &mut [u64]) {
    let mut reader = BitReader::new(bytes);
    let Header { scale_code, order, encoding, initial_values } = Header::read(&mut reader);
    let order = order.min(values.len());

    // 2 is the code of `Encoding::Rice`, and 3 is unused.
    if encoding >= 2 {
        let median = unzigzag(reader.varint());
        let divisor = reader.varint();
        let k = reader.take(6);
        for value in &mut values[order..] {
            let distance = unzigzag(reader.rice(k as u32)).wrapping_mul(divisor as i64);
            *value = median.wrapping_add(distance) as u64;
        }
    } else {
        let is_short = encoding == Encoding::ShortFrames.code();
        for frame in values[order..].chunks_mut(if is_short { SHORT_FRAME } else { usize::MAX }) {
            let min = unzigzag(reader.varint());
            let divisor = reader.varint();
            let width = reader.take(7).min(64) as u32;
            for value in frame {
                *value = reader.take(width).wrapping_mul(divisor).wrapping_add_signed(min);
            }
        }
    }

    // Undo each round of delta encoding.
    for depth in (0..order).rev() {
        let mut sum = initial_values[depth] as u64;
        values[depth] = sum;
        for value in &mut values[depth + 1..] {
            sum = sum.wrapping_add(*value);
            *value = sum;
        }
    }
    if scale_code != UNSCALED {
        for value in values {
            *value = from_integer(scale_code, *value as i64);
        }
    }
}

/// The start of the output. See the [module documentation](self).
struct Header {
    scale_code: u64,
    order: usize,
    encoding: u64,
    /// Only the first `order` values are read. A valid order is at most 2, but damaged input can
    /// have an order of 3.
    initial_values: [i64; 3],
}

impl Header {
    #[inline]
    fn read(reader: &mut BitReader<'_>) -> Header {
        let scale_code = reader.take(3);
        let order = reader.take(2) as usize;
        let encoding = reader.take(2);
        let mut initial_values = [0; 3];
        for value in &mut initial_values[..order] {
            *value = unzigzag(reader.varint());
        }
        Header { scale_code, order, encoding, initial_values }
    }
}

/// Converts `values` to `numbers`, and returns the scale code: the number of decimal digits, or
/// [`UNSCALED`].
fn to_integers(values: &[u64], is_float: bool, numbers: &mut [i64]) -> u64 {
    if is_float && let Some(digits) = scale_to_integers(values, numbers) {
        return digits as u64;
    }
    for (number, value) in numbers.iter_mut().zip(values) {
        *number = *value as i64;
    }
    UNSCALED
}

/// The inverse of [`to_integers`], for one number.
fn from_integer(scale_code: u64, number: i64) -> u64 {
    SCALES.get(scale_code as usize).map_or(number as u64, |scale| (number as f64 / scale).to_bits())
}

/// Multiplies floats by `10^digits`, and writes the resulting integers to `numbers`. Returns the
/// fewest `digits` for which the conversion is lossless, or `None` if no scale is exact.
fn scale_to_integers(values: &[u64], numbers: &mut [i64]) -> Option<usize> {
    /// Adding this to a float of magnitude below 2⁵¹ leaves no fractional bits. The addition
    /// therefore rounds the float, and puts the resulting integer in the lowest bits.
    const ROUNDING_BIAS: f64 = (3u64 << 51) as f64;
    const MAX_MAGNITUDE: f64 = (1u64 << 51) as f64;
    /// Values are checked in batches of this size, because the loop over a batch has no early exit
    /// and can therefore be vectorized.
    const BATCH: usize = 16;
    SCALES.into_iter().position(|scale| {
        let mut batches = values.chunks(BATCH).zip(numbers.chunks_mut(BATCH));
        batches.all(|(values, numbers)| {
            let mut is_exact = true;
            for (&bits, number) in values.iter().zip(numbers) {
                let scaled = f64::from_bits(bits) * scale;
                let rounded = scaled + ROUNDING_BIAS;
                *number = rounded.to_bits().wrapping_sub(ROUNDING_BIAS.to_bits()) as i64;
                is_exact &= (scaled.abs() < MAX_MAGNITUDE)
                    & (((rounded - ROUNDING_BIAS) / scale).to_bits() == bits);
            }
            is_exact
        })
    })
}

#[derive(Clone, Copy, Debug)]
enum Encoding {
    /// One frame for all numbers.
    Frame(Frame),
    /// One frame for every [`SHORT_FRAME`] numbers.
    ShortFrames,
    /// Rice codes with the parameter `k`, for the distances from `median` divided by `divisor`.
    Rice { median: i64, divisor: u64, k: u32 },
}

impl Encoding {
    /// The two-bit code of the encoding in the output.
    fn code(self) -> u64 {
        match self {
            Encoding::Frame(_) => 0,
            Encoding::ShortFrames => 1,
            Encoding::Rice { .. } => 2,
        }
    }

    /// Chooses between one frame and short frames. Also returns the size in bits.
    fn frames(numbers: &[i64]) -> (Encoding, usize) {
        let mut combined: Option<Frame> = None;
        let mut bits: usize = 0;
        for numbers in numbers.chunks(SHORT_FRAME) {
            let frame = Frame::of(numbers);
            bits += frame.bits(numbers.len());
            combined = Some(combined.map_or(frame, |combined| combined.union(frame)));
        }
        let single = combined.map(|frame| (Encoding::Frame(frame), frame.bits(numbers.len())));
        single.filter(|(_, size)| *size <= bits).unwrap_or((Encoding::ShortFrames, bits))
    }

    /// Chooses the Rice parameter from the mean distance to the median. Also returns the size in
    /// bits.
    fn rice(numbers: &[i64]) -> (Encoding, usize) {
        let mut sorted = numbers.to_vec();
        let half = sorted.len() / 2;
        let median = if sorted.is_empty() { 0 } else { *sorted.select_nth_unstable(half).1 };
        let distance_from_median = |number: &i64| number.wrapping_sub(median).unsigned_abs();
        let divisor = numbers.iter().map(distance_from_median).fold(0, |divisor, distance| {
            if divisor == 1 { 1 } else { common_divisor(divisor, distance) }
        });
        let divisor = divisor.max(1);
        let distances =
            numbers.iter().map(|&number| u128::from(scaled_distance(number, median, divisor)));
        let mean = distances.sum::<u128>() / numbers.len().max(1) as u128;

        // Try `k = log2(mean)` and `k - 1`, and keep whichever gives fewer bits.
        let k = (63 - (mean as u64 | 1).leading_zeros()).min(56);
        let (mut lower_k_bits, mut k_bits) = (0, 0);
        for &number in numbers {
            let distance = scaled_distance(number, median, divisor);
            lower_k_bits += rice_bits(distance, k.saturating_sub(1));
            k_bits += rice_bits(distance, k);
        }
        let (k, bits) =
            if lower_k_bits < k_bits { (k.saturating_sub(1), lower_k_bits) } else { (k, k_bits) };

        // The parameters precede the codes, and `k` takes 6 bits.
        let parameter_bits = varint_bits(zigzag(median)) + varint_bits(divisor) + 6;
        (Encoding::Rice { median, divisor, k }, parameter_bits + bits)
    }

    fn write(self, numbers: &[i64], out: &mut BitWriter) {
        match self {
            Encoding::Frame(frame) => frame.write(numbers, out),
            Encoding::ShortFrames => {
                for frame in numbers.chunks(SHORT_FRAME) {
                    Frame::of(frame).write(frame, out);
                }
            }
            Encoding::Rice { median, divisor, k } => {
                out.varint(zigzag(median));
                out.varint(divisor);
                out.put(k.into(), 6);
                for &number in numbers {
                    out.rice(scaled_distance(number, median, divisor), k);
                }
            }
        }
    }
}

/// The distance of `number` from `median` in multiples of `divisor`, zigzag-encoded.
fn scaled_distance(number: i64, median: i64, divisor: u64) -> u64 {
    let distance = number.wrapping_sub(median);
    if divisor == 1 {
        return zigzag(distance);
    }
    let steps = (distance.unsigned_abs() / divisor) as i64;
    zigzag(if distance < 0 { steps.wrapping_neg() } else { steps })
}

fn varint_bits(value: u64) -> usize {
    8 * tachometer_support::varint::len(value)
}

/// Extends the range `(min, max)` to include `number`.
fn widen((min, max): (i64, i64), number: i64) -> (i64, i64) {
    (min.min(number), max.max(number))
}

/// The smallest and the largest number.
fn range_of(numbers: &[i64]) -> (i64, i64) {
    numbers.iter().copied().fold((i64::MAX, i64::MIN), widen)
}

/// The parameters of a group of numbers that are stored at the same bit width.
#[derive(Clone, Copy, Debug)]
struct Frame {
    min: i64,
    max: i64,
    /// The greatest common divisor of the distances from `min`, or 0 if all numbers are equal.
    divisor: u64,
}

impl Frame {
    fn of(numbers: &[i64]) -> Frame {
        Frame::within(numbers, range_of(numbers))
    }

    /// Like [`Frame::of`], for a known minimum and maximum.
    fn within(numbers: &[i64], (min, max): (i64, i64)) -> Frame {
        // The divisor nearly always reaches 1 after a few numbers.
        let mut divisor = 0;
        for number in numbers {
            divisor = common_divisor(divisor, number.abs_diff(min));
            if divisor == 1 {
                break;
            }
        }
        Frame { min, max, divisor }
    }

    /// Returns a frame that covers the numbers of both frames.
    fn union(self, other: Frame) -> Frame {
        let difference = self.min.abs_diff(other.min);
        Frame {
            min: self.min.min(other.min),
            max: self.max.max(other.max),
            divisor: common_divisor(common_divisor(self.divisor, other.divisor), difference),
        }
    }

    /// The number of bits that each number takes.
    fn width(self) -> u32 {
        64 - (self.max.abs_diff(self.min) / self.divisor.max(1)).leading_zeros()
    }

    /// The size in bits of a frame of `count` numbers, including the 7 bits that store the width.
    fn bits(self, count: usize) -> usize {
        varint_bits(zigzag(self.min))
            + varint_bits(self.divisor.max(1))
            + 7
            + self.width() as usize * count
    }

    fn write(self, numbers: &[i64], out: &mut BitWriter) {
        let divisor = self.divisor.max(1);
        let width = self.width();
        out.varint(zigzag(self.min));
        out.varint(divisor);
        out.put(width.into(), 7);
        if width == 0 {
            return;
        }
        for number in numbers {
            let distance = number.abs_diff(self.min);
            // The divisor is usually 1, and a division would dominate the loop.
            out.put(if divisor == 1 { distance } else { distance / divisor }, width);
        }
    }
}

/// The greatest common divisor of `a` and `b`. If one of them is 0, the result is the other. This
/// uses the binary algorithm, because division is ten times slower.
fn common_divisor(a: u64, b: u64) -> u64 {
    if a == 0 || b == 0 {
        return a | b;
    }
    let twos = (a | b).trailing_zeros();
    let (mut a, mut b) = (a >> a.trailing_zeros(), b >> b.trailing_zeros());
    while a != b {
        let difference = a.abs_diff(b);
        a = a.min(b);
        b = difference >> difference.trailing_zeros();
    }
    a << twos
}
