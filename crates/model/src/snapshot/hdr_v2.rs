//! HdrHistogram's compressed V2 format
//! (<https://github.com/HdrHistogram/HdrHistogram/blob/master/src/main/java/org/HdrHistogram/AbstractHistogram.java>),
//! which the `hdrhistogram` crate and the implementations in other languages read and write.
//!
//! The buckets are identical to HdrHistogram's, so counts need no conversion. A header is followed
//! by each count as a variable-length integer, with a run of zeros as one negative number. The
//! result is compressed with zlib.

use crate::Error;
use crate::limits::MAX_JSON_COUNT;
use crate::snapshot::HistogramSnapshot;
use crate::snapshot::histogram::HistogramExt as _;
use crate::snapshot::histogram::parts::most_ordinals;
use crate::snapshot::histogram::parts::{Parts, Sums, ends};
use crate::{Precision, Unit};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};

const COOKIE: u32 = 0x1C84_9313;
const COMPRESSED_COOKIE: u32 = 0x1C84_9314;
const HEADER: usize = 40;
/// The maximum length of an encoded integer, in bytes.
const LONGEST: usize = 9;

/// Writes histograms in the compressed V2 format. Reuse an instance to avoid allocations.
#[derive(Debug)]
pub struct HdrV2 {
    compress: Compress,
    payload: Vec<u8>,
    packed: Vec<u8>,
}

impl Default for HdrV2 {
    fn default() -> Self {
        let compress = Compress::new(Compression::fast(), true);
        HdrV2 { compress, payload: Vec::new(), packed: Vec::new() }
    }
}

impl HdrV2 {
    /// Encodes `histogram`.
    pub(crate) fn bytes(&mut self, histogram: &HistogramSnapshot) -> &[u8] {
        payload(histogram, &mut self.payload);
        let packed = &mut self.packed;
        packed.clear();
        packed.extend_from_slice(&COMPRESSED_COOKIE.to_be_bytes());
        packed.extend_from_slice(&[0; 4]);
        // Enough even for incompressible data. Using the payload's capacity makes reallocation
        // rare.
        packed.reserve(self.payload.capacity() + self.payload.capacity() / 16 + 128);
        self.compress.reset();
        loop {
            let done = self.compress.total_in() as usize;
            packed.reserve(128);
            let rest = &self.payload[done..];
            let status = self.compress.compress_vec(rest, packed, FlushCompress::Finish);
            if status.expect("a compressor that was just reset takes anything") == Status::StreamEnd
            {
                break;
            }
        }
        let length = (packed.len() - 8) as u32;
        packed[4..8].copy_from_slice(&length.to_be_bytes());
        packed
    }

    /// Encodes `histogram` and appends it to `out` in Base64.
    pub fn write_base64(&mut self, histogram: &HistogramSnapshot, out: &mut Vec<u8>) {
        let bytes = self.bytes(histogram);
        let from = out.len();
        out.resize(from + bytes.len().div_ceil(3) * 4, 0);
        let written = STANDARD.encode_slice(bytes, &mut out[from..]).expect("there is room for it");
        out.truncate(from + written);
    }
}

fn payload(histogram: &HistogramSnapshot, out: &mut Vec<u8>) {
    out.clear();
    // Two bytes suffice for most counts, so the buffer rarely grows when counts do.
    out.reserve(HEADER + 2 * histogram.cells().stored_buckets());
    out.extend_from_slice(&COOKIE.to_be_bytes());
    // The length, which is not known yet, and an offset that is always zero.
    out.extend_from_slice(&[0; 8]);
    out.extend_from_slice(&u32::from(histogram.precision().figures()).to_be_bytes());
    out.extend_from_slice(&1u64.to_be_bytes());
    // The highest trackable value. Some readers use signed integers, so exceed `i64::MAX` only if
    // necessary.
    let highest = histogram.max().unwrap_or(0).max(i64::MAX as u64);
    let highest = if highest > i64::MAX as u64 { u64::MAX } else { highest };
    out.extend_from_slice(&highest.to_be_bytes());
    out.extend_from_slice(&1f64.to_be_bytes());
    let mut next = 0;
    for (ordinal, count) in histogram.cells().ordinals() {
        match ordinal - next {
            0 => {}
            1 => integer(out, 0),
            zeros => integer(out, -(zeros as i64)),
        }
        integer(out, count.min(i64::MAX as u64) as i64);
        next = ordinal + 1;
    }
    let length = (out.len() - HEADER) as u32;
    out[4..8].copy_from_slice(&length.to_be_bytes());
}

/// Appends a zigzag-encoded integer with seven bits per byte, and eight in the ninth byte.
#[inline]
fn integer(out: &mut Vec<u8>, value: i64) {
    let mut value = (value << 1 ^ value >> 63) as u64;
    for _ in 0..LONGEST - 1 {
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
    /// Its significant figures.
    pub precision: Precision,
    /// Ordinals and counts of the buckets that are not empty.
    pub buckets: Vec<(usize, u64)>,
    /// The size of the decompressed form.
    pub inflated_bytes: usize,
}

/// Decodes the compressed V2 form.
pub fn read(bytes: &[u8]) -> Result<Decoded, DecodeError> {
    let (cookie, rest) = word(bytes)?;
    if cookie != COMPRESSED_COOKIE {
        return Err(format!(
            "the data starts with {cookie:#010x} instead of {COMPRESSED_COOKIE:#010x}, the cookie \
             of the compressed V2 format"
        ));
    }
    let (length, packed) = word(rest)?;
    if length as usize != packed.len() {
        return Err(format!("the header declares {length} bytes, but {} follow", packed.len()));
    }
    let payload = inflate(packed)?;
    let header = payload.get(..HEADER).ok_or("the header is truncated")?;
    let at = |at: usize| u32::from_be_bytes(header[at..at + 4].try_into().expect("four bytes"));
    let counts = &payload[HEADER..];
    let precision = match at(12) {
        1 => Precision::One,
        2 => Precision::Two,
        3 => Precision::Three,
        figures => {
            return Err(format!(
                "the histogram has {figures} significant figures; only 1, 2 and 3 are supported"
            ));
        }
    };
    match (at(0), at(4) as usize, at(8)) {
        (COOKIE, length, 0) if length == counts.len() => {}
        (COOKIE, length, 0) => {
            return Err(format!(
                "the header declares {length} bytes of counts, but {} follow",
                counts.len()
            ));
        }
        (COOKIE, ..) => return Err("shifted buckets are not supported".to_owned()),
        (other, ..) => {
            return Err(format!(
                "the decompressed data starts with the unknown cookie {other:#010x}"
            ));
        }
    }
    let lowest = u64::from(at(16)) << 32 | u64::from(at(20));
    let magnitude = lowest.checked_ilog2().ok_or("the lowest discernible value is 0")?;
    let mut buckets = buckets(precision, counts)?;
    if magnitude > 0 {
        for (ordinal, _) in &mut buckets {
            *ordinal = rescale(precision, *ordinal, magnitude).ok_or("a value exceeds 64 bits")?;
        }
    }
    Ok(Decoded { precision, buckets, inflated_bytes: payload.len() })
}

/// Maps a bucket whose values are in units of 2^`magnitude` to the bucket that holds its midpoint.
/// The target buckets are no wider, so the order is preserved.
fn rescale(precision: Precision, ordinal: usize, magnitude: u32) -> Option<usize> {
    let (low, high) = ends(precision, ordinal);
    let middle = (u128::from(low) + u128::from(high) + 1) << (magnitude - 1);
    let (octave, index) = precision.shape().locate(middle.try_into().ok()?);
    Some(precision.shape().first_ordinal(octave) + index)
}

/// Decodes a histogram from the compressed V2 format.
pub(super) fn decode(bytes: &[u8], unit: Unit) -> Result<HistogramSnapshot, DecodeError> {
    let Decoded { precision, buckets, .. } = read(bytes)?;
    let (extremes, sums) = (extremes(precision, &buckets), Sums::Middles);
    Ok(Parts { precision, unit, buckets: &buckets, sums, extremes }.assemble())
}

fn word(bytes: &[u8]) -> Result<(u32, &[u8]), DecodeError> {
    let (word, rest) = bytes.split_first_chunk().ok_or("the data is truncated")?;
    Ok((u32::from_be_bytes(*word), rest))
}

fn inflate(packed: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let longest = HEADER + LONGEST * most_ordinals(Precision::Three);
    let mut out = Vec::with_capacity((packed.len() * 4).clamp(HEADER, longest + 1));
    let mut decompress = Decompress::new(true);
    loop {
        let done = (decompress.total_in() as usize, out.len());
        let status = decompress.decompress_vec(&packed[done.0..], &mut out, FlushDecompress::None);
        match status.map_err(|error| format!("zlib: {error}"))? {
            Status::StreamEnd if out.len() > longest => {}
            Status::StreamEnd if decompress.total_in() as usize == packed.len() => return Ok(out),
            Status::StreamEnd => {
                return Err("unexpected bytes follow the compressed data".to_owned());
            }
            _ if out.len() <= longest && out.len() == out.capacity() => {
                out.reserve_exact(out.len().min(longest + 1 - out.len()));
                continue;
            }
            _ if out.len() <= longest && (decompress.total_in() as usize, out.len()) != done => {
                continue;
            }
            _ if out.len() <= longest => return Err("the compressed data is truncated".to_owned()),
            _ => {}
        }
        return Err(format!("the data exceeds {longest} bytes, the maximum size of a histogram"));
    }
}

fn buckets(precision: Precision, mut bytes: &[u8]) -> Result<Vec<(usize, u64)>, DecodeError> {
    let most = most_ordinals(precision);
    let (mut all, mut ordinal, mut total) = (Vec::new(), 0usize, 0u64);
    while !bytes.is_empty() {
        let (value, rest) = take_integer(bytes)?;
        bytes = rest;
        let step = if value < 0 { value.unsigned_abs() } else { 1 };
        if step > (most - ordinal) as u64 {
            return Err(format!("the histogram has more than {most} buckets"));
        }
        if value > 0 {
            total = total.saturating_add(value as u64);
            if total > MAX_JSON_COUNT {
                return Err(format!("the histogram has more than {MAX_JSON_COUNT} values"));
            }
            all.push((ordinal, value as u64));
        }
        ordinal += step as usize;
    }
    Ok(all)
}

fn take_integer(bytes: &[u8]) -> Result<(i64, &[u8]), DecodeError> {
    let mut value = 0u64;
    for (at, &byte) in bytes.iter().enumerate().take(LONGEST) {
        let last = at == LONGEST - 1;
        value |= u64::from(if last { byte } else { byte & 0x7F }) << (7 * at);
        if last || byte < 0x80 {
            return Ok(((value >> 1) as i64 ^ -((value & 1) as i64), &bytes[at + 1..]));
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
        HdrV2::default().bytes(self).to_vec()
    }

    /// Decodes a histogram of `unit` from the compressed V2 format. The sum is estimated from the
    /// midpoints of the buckets, and the minimum and maximum from their bounds. If the lowest
    /// discernible value is above 1, each count is placed at the midpoint of its wider bucket.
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
    Some((ends(precision, first.0).0, ends(precision, last.0).1))
}
