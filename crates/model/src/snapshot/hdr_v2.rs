//! HdrHistogram's compressed V2 format
//! (<https://github.com/HdrHistogram/HdrHistogram/blob/master/src/main/java/org/HdrHistogram/AbstractHistogram.java>),
//! which the `hdrhistogram` crate and the implementations in other languages read and write.
//!
//! The buckets are identical to HdrHistogram's, so counts need no conversion. A header is followed
//! by each count as a variable-length integer, with a run of zeros as one negative number. The
//! result is compressed with zlib.

use crate::definition::try_precision_of;
use crate::histogram::HistogramExt as _;
use crate::histogram::parts::{Parts, Sums, bucket_count_of, bucket_range};
use crate::limits::MAX_JSON_COUNT;
use crate::snapshot::HistogramSnapshot;
use crate::{Error, Precision, Unit};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};

/// The magic numbers ("cookies") that begin the uncompressed and the compressed form.
const COOKIE: u32 = 0x1C84_9313;
const COMPRESSED_COOKIE: u32 = 0x1C84_9314;
const HEADER_LEN: usize = 40;
/// The maximum length of an encoded integer, in bytes.
const MAX_INTEGER_LEN: usize = 9;

/// Writes histograms in the compressed V2 format. Reuse an instance to avoid allocations.
#[derive(Debug)]
pub struct HdrV2 {
    compress: Compress,
    payload: Vec<u8>,
    compressed: Vec<u8>,
}

impl Default for HdrV2 {
    fn default() -> Self {
        let zlib_header = true;
        let compress = Compress::new(Compression::fast(), zlib_header);
        HdrV2 { compress, payload: Vec::new(), compressed: Vec::new() }
    }
}

impl HdrV2 {
    /// Encodes `histogram`.
    pub(crate) fn encode(&mut self, histogram: &HistogramSnapshot) -> &[u8] {
        write_payload(histogram, &mut self.payload);
        let compressed = &mut self.compressed;
        compressed.clear();
        compressed.extend_from_slice(&COMPRESSED_COOKIE.to_be_bytes());
        // A placeholder for the compressed length.
        compressed.extend_from_slice(&[0; 4]);
        // Reserve enough even for incompressible data. The size is based on the payload's capacity,
        // which changes less often than its length, so that reallocation is rare.
        compressed.reserve(self.payload.capacity() + self.payload.capacity() / 16 + 128);
        self.compress.reset();
        loop {
            let consumed = self.compress.total_in() as usize;
            compressed.reserve(128);
            let rest = &self.payload[consumed..];
            let status = self.compress.compress_vec(rest, compressed, FlushCompress::Finish);
            if status.expect("a reset compressor accepts any input") == Status::StreamEnd {
                break;
            }
        }
        // Fill in the length, which excludes the cookie and the length field (four bytes each).
        let length = (compressed.len() - 8) as u32;
        compressed[4..8].copy_from_slice(&length.to_be_bytes());
        compressed
    }

    /// Encodes `histogram` and appends it to `out` in Base64.
    pub fn write_base64(&mut self, histogram: &HistogramSnapshot, out: &mut Vec<u8>) {
        let bytes = self.encode(histogram);
        let from = out.len();
        out.resize(from + bytes.len().div_ceil(3) * 4, 0);
        let written =
            STANDARD.encode_slice(bytes, &mut out[from..]).expect("`out` was resized to fit");
        out.truncate(from + written);
    }
}

/// Sets `out` to the uncompressed form of `histogram`.
fn write_payload(histogram: &HistogramSnapshot, out: &mut Vec<u8>) {
    out.clear();
    // Two bytes suffice for most counts, so the buffer rarely has to grow as the counts increase.
    out.reserve(HEADER_LEN + 2 * histogram.bucket_counts().stored_buckets());
    out.extend_from_slice(&COOKIE.to_be_bytes());
    // Four bytes as a placeholder for the length of the counts, and four for the index offset,
    // which is always zero.
    out.extend_from_slice(&[0; 8]);
    out.extend_from_slice(&u32::from(histogram.precision().figures()).to_be_bytes());
    // The lowest discernible value.
    out.extend_from_slice(&1u64.to_be_bytes());
    // The highest trackable value. Some readers use signed integers, so exceed `i64::MAX` only if
    // necessary.
    let signed_max = i64::MAX as u64;
    let highest = if histogram.max().unwrap_or(0) > signed_max { u64::MAX } else { signed_max };
    out.extend_from_slice(&highest.to_be_bytes());
    // The ratio for converting integers to doubles.
    out.extend_from_slice(&1f64.to_be_bytes());

    // Write each non-empty bucket after the run of empty buckets that precedes it.
    let mut next_ordinal = 0;
    for (ordinal, count) in histogram.bucket_counts().ordinals() {
        match ordinal - next_ordinal {
            0 => {}
            1 => write_integer(out, 0),
            zeros => write_integer(out, -(zeros as i64)),
        }
        write_integer(out, count.min(i64::MAX as u64) as i64);
        next_ordinal = ordinal + 1;
    }
    let length = (out.len() - HEADER_LEN) as u32;
    out[4..8].copy_from_slice(&length.to_be_bytes());
}

/// Appends a zigzag-encoded integer with seven bits per byte, and eight in the ninth byte.
#[inline]
fn write_integer(out: &mut Vec<u8>, value: i64) {
    let mut value = (value << 1 ^ value >> 63) as u64;
    for _ in 0..MAX_INTEGER_LEN - 1 {
        if value < 0x80 {
            return out.push(value as u8);
        }
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// The reason why decoding failed.
type DecodeError = String;

/// A histogram that was read from the compressed V2 form.
#[derive(Debug)]
pub struct Decoded {
    /// The histogram's precision.
    pub precision: Precision,
    /// The ordinal (the index among all buckets) and the count of each non-empty bucket.
    pub buckets: Vec<(usize, u64)>,
    /// The size of the decompressed form, in bytes.
    pub inflated_bytes: usize,
}

/// Decodes the compressed V2 form.
pub fn read(bytes: &[u8]) -> Result<Decoded, DecodeError> {
    let (cookie, rest) = read_u32(bytes)?;
    if cookie != COMPRESSED_COOKIE {
        return Err(format!(
            "the data starts with {cookie:#010x} instead of {COMPRESSED_COOKIE:#010x}, the cookie \
             of the compressed V2 format"
        ));
    }
    let (length, compressed) = read_u32(rest)?;
    if length as usize != compressed.len() {
        return Err(format!("the header declares {length} bytes, but {} follow", compressed.len()));
    }

    let payload = inflate(compressed)?;
    let header = payload.get(..HEADER_LEN).ok_or("the header is truncated")?;
    // The header has the cookie at offset 0, the length of the counts at 4, the index offset at 8,
    // the significant figures at 12, and the lowest discernible value at 16. The index offset
    // only describes the writer's memory: the counts are always in ascending order of value.
    let header_word = |offset: usize| {
        u32::from_be_bytes(header[offset..offset + 4].try_into().expect("four bytes"))
    };
    let counts = &payload[HEADER_LEN..];
    let precision = try_precision_of(header_word(12))?;
    let cookie = header_word(0);
    if cookie != COOKIE {
        return Err(format!("the decompressed data starts with the unknown cookie {cookie:#010x}"));
    }
    let (declared, actual) = (header_word(4) as usize, counts.len());
    if declared != actual {
        return Err(format!("the header declares {declared} bytes of counts, but {actual} follow"));
    }

    let lowest = u64::from(header_word(16)) << 32 | u64::from(header_word(20));
    let magnitude = lowest.checked_ilog2().ok_or("the lowest discernible value is 0")?;
    let mut buckets = read_buckets(precision, counts)?;
    // The encoded buckets measure values in units of 2^`magnitude`. Convert them to units of 1.
    if magnitude > 0 {
        for (ordinal, _) in &mut buckets {
            *ordinal = rescale(precision, *ordinal, magnitude).ok_or("a value exceeds 64 bits")?;
        }
    }
    Ok(Decoded { precision, buckets, inflated_bytes: payload.len() })
}

/// Maps a bucket whose values are in units of 2^`magnitude` to the bucket that holds its midpoint.
/// The target buckets are no wider than the source buckets, so the order is preserved.
fn rescale(precision: Precision, ordinal: usize, magnitude: u32) -> Option<usize> {
    let (low, high) = bucket_range(precision, ordinal);
    let middle = (u128::from(low) + u128::from(high) + 1) << (magnitude - 1);
    let (octave, index) = precision.shape().locate(middle.try_into().ok()?);
    Some(precision.shape().first_ordinal(octave) + index)
}

/// Decodes a histogram from the compressed V2 format.
pub(super) fn decode(bytes: &[u8], unit: Unit) -> Result<HistogramSnapshot, DecodeError> {
    let Decoded { precision, buckets, .. } = read(bytes)?;
    let extremes = extremes(precision, &buckets);
    let sums = Sums::Midpoints;
    Ok(Parts { precision, unit, buckets: &buckets, sums, extremes }.assemble())
}

/// Splits a big-endian `u32` off the start of `bytes`.
fn read_u32(bytes: &[u8]) -> Result<(u32, &[u8]), DecodeError> {
    let (word, rest) = bytes.split_first_chunk().ok_or("the data is truncated")?;
    Ok((u32::from_be_bytes(*word), rest))
}

/// Decompresses zlib data, and fails if the result is larger than any valid histogram.
fn inflate(compressed: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let max_len = HEADER_LEN + MAX_INTEGER_LEN * bucket_count_of(Precision::Three);
    let mut out = Vec::with_capacity((compressed.len() * 4).clamp(HEADER_LEN, max_len + 1));
    let zlib_header = true;
    let mut decompress = Decompress::new(zlib_header);
    loop {
        let (consumed, produced) = (decompress.total_in() as usize, out.len());
        let status =
            decompress.decompress_vec(&compressed[consumed..], &mut out, FlushDecompress::None);
        let status = status.map_err(|error| format!("zlib: {error}"))?;
        if out.len() > max_len {
            return Err(format!(
                "the data exceeds {max_len} bytes, the maximum size of a histogram"
            ));
        }
        if status == Status::StreamEnd {
            break;
        }
        if out.len() == out.capacity() {
            out.reserve_exact(out.len().min(max_len + 1 - out.len()));
        } else if decompress.total_in() as usize == consumed && out.len() == produced {
            return Err("the compressed data is truncated".to_owned());
        }
    }
    if decompress.total_in() as usize != compressed.len() {
        return Err("unexpected bytes follow the compressed data".to_owned());
    }
    Ok(out)
}

/// Returns the ordinal and count of each non-empty bucket in the encoded counts.
fn read_buckets(precision: Precision, mut bytes: &[u8]) -> Result<Vec<(usize, u64)>, DecodeError> {
    let max_buckets = bucket_count_of(precision);
    let mut buckets = Vec::new();
    let mut ordinal = 0;
    let mut total = 0u64;
    while !bytes.is_empty() {
        let (value, rest) = read_integer(bytes)?;
        bytes = rest;
        // A negative value stands for that many empty buckets.
        let step = if value < 0 { value.unsigned_abs() } else { 1 };
        if step > (max_buckets - ordinal) as u64 {
            return Err(format!("the histogram has more than {max_buckets} buckets"));
        }
        if value > 0 {
            total = total.saturating_add(value as u64);
            // Despite its name, this limit applies to HdrHistogram's format as well as to JSON.
            if total > MAX_JSON_COUNT {
                return Err(format!("the histogram has more than {MAX_JSON_COUNT} values"));
            }
            buckets.push((ordinal, value as u64));
        }
        ordinal += step as usize;
    }
    Ok(buckets)
}

/// Decodes the integer at the start of `bytes`, and returns it with the remaining bytes. This is
/// the inverse of [`write_integer`].
fn read_integer(bytes: &[u8]) -> Result<(i64, &[u8]), DecodeError> {
    let mut value = 0u64;
    for (offset, &byte) in bytes.iter().enumerate().take(MAX_INTEGER_LEN) {
        let is_last = offset == MAX_INTEGER_LEN - 1;
        value |= u64::from(if is_last { byte } else { byte & 0x7F }) << (7 * offset);
        if is_last || byte < 0x80 {
            return Ok(((value >> 1) as i64 ^ -((value & 1) as i64), &bytes[offset + 1..]));
        }
    }
    Err("the last count is truncated".to_owned())
}

/// Decodes Base64 text.
pub fn from_base64(text: &str) -> Result<Vec<u8>, DecodeError> {
    STANDARD.decode(text).map_err(|error| format!("invalid Base64: {error}"))
}

impl HistogramSnapshot {
    /// Encodes the histogram in HdrHistogram's compressed V2 format, which its implementations in
    /// other languages can read. The format keeps every count, but not the exact sum, minimum or
    /// maximum. Counts are capped at `i64::MAX`.
    ///
    /// ```
    /// # use tachometer::{Engine, HistogramSnapshot, Registry, Unit};
    /// # let registry = Registry::new();
    /// # let sizes = registry.histogram("size", "Sizes.")?;
    /// # let engine = Engine::builder().registry(&registry).start()?;
    /// sizes.record(12);
    /// let bytes = engine.refresh().histogram("size")?.to_hdr_v2();
    /// let again = HistogramSnapshot::from_hdr_v2(&bytes, Unit::None)?;
    /// assert_eq!((again.count(), again.max()), (1, Some(12)));
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn to_hdr_v2(&self) -> Vec<u8> {
        HdrV2::default().encode(&self.with_complete_counts()).to_vec()
    }

    /// Decodes a histogram of `unit` from the compressed V2 format. The sum is estimated from the
    /// midpoints of the buckets, and the minimum and maximum from their bounds. If the input's
    /// lowest discernible value is above 1, its buckets can be wider than those of the result. Each
    /// count is then placed at the midpoint of its input bucket.
    ///
    /// # Errors
    /// Returns an error if the bytes are malformed, the precision is not 1 to 3 significant
    /// figures, or the histogram has more than [`MAX_JSON_COUNT`] values.
    pub fn from_hdr_v2(bytes: &[u8], unit: Unit) -> Result<Self, Error> {
        let at = "its bytes".to_owned();
        decode(bytes, unit).map_err(|reason| Error::Unreadable { what: "HdrHistogram", at, reason })
    }
}

/// Returns the lower bound of the first bucket and the upper bound of the last.
pub fn extremes(precision: Precision, buckets: &[(usize, u64)]) -> Option<(u64, u64)> {
    let (first, last) = (buckets.first()?, buckets.last()?);
    Some((bucket_range(precision, first.0).0, bucket_range(precision, last.0).1))
}
