//! Converts remote write 2.0 requests to 1.0, for requests that are already queued when a receiver
//! turns out to support only 1.0.
//!
//! Both versions carry the same data, so the conversion needs nothing but the request. Version 2.0
//! differs in that it stores each string once, as a *symbol* that series refer to by index, and
//! attaches metadata and a creation time to each series.

use super::plan::metric_type::{HISTOGRAM, SUMMARY};
use super::request::write_v1_metadata;
use crate::fields::{Field, Fields};
use crate::limits::MAX_REMOTE_WRITE_BYTES;
use crate::wire::Wire as _;
use std::collections::HashSet;
use tachometer_support::varint;

/// Converts a compressed 2.0 body to a compressed 1.0 body. Returns `None` if `body` is not a valid
/// 2.0 request.
pub fn convert_body(body: &[u8]) -> Option<Vec<u8>> {
    snap::raw::Encoder::new().compress_vec(&convert_message(&decompress(body)?)?).ok()
}

/// Counts the samples, and the native histograms, in the compressed body of a 2.0 request.
pub fn count_points(body: &[u8]) -> Option<[u64; 2]> {
    let message = decompress(body)?;
    // Field 5 of a request is a series. In a series, field 2 is a sample and field 3 a histogram.
    let series = Fields::new(&message).filter_map(|field| field.bytes(5));
    let mut counts = [0, 0];
    for field in series.flat_map(Fields::new) {
        match field.number {
            2 => counts[0] += 1,
            3 => counts[1] += 1,
            _ => {}
        }
    }
    Some(counts)
}

/// Decompresses a request body. Returns `None` if it is not valid Snappy data or is too large.
pub(super) fn decompress(body: &[u8]) -> Option<Vec<u8>> {
    // The declared length is untrusted, and no valid request exceeds the limit.
    let len = snap::raw::decompress_len(body).ok()?;
    if len > MAX_REMOTE_WRITE_BYTES {
        return None;
    }
    snap::raw::Decoder::new().decompress_vec(body).ok()
}

/// Like [`convert_body`], but for an uncompressed message.
pub(super) fn convert_message(v2_request: &[u8]) -> Option<Vec<u8>> {
    // In a 2.0 request, field 4 is a symbol and field 5 a series. In 1.0, field 1 is a series.
    let symbols: Vec<&[u8]> = Fields::new(v2_request).filter_map(|field| field.bytes(4)).collect();
    let mut converter =
        Converter { symbols: &symbols, described_families: HashSet::new(), metadata: Vec::new() };
    let mut out = Vec::with_capacity(v2_request.len() * 2);
    let mut fields = Fields::new(v2_request);
    for field in &mut fields {
        let Some(series) = field.bytes(5) else { continue };
        // As in the encoder's own 1.0 requests, the exemplars of a native histogram (field 3)
        // follow in a separate series, because Prometheus 2 would not know their series yet.
        let has = |number| Fields::new(series).any(|field| field.number == number);
        let parts: &[&[u64]] =
            if has(3) && has(4) { &[&[1, 2, 3], &[1, 4]] } else { &[&[1, 2, 3, 4]] };
        for numbers in parts {
            let mut status = Some(());
            out.message(1, |out| status = converter.write_series(series, numbers, out));
            status?;
        }
    }
    out.extend_from_slice(&converter.metadata);
    fields.end().ok()?;
    Some(out)
}

struct Converter<'a> {
    symbols: &'a [&'a [u8]],
    /// The families that are already in `metadata`.
    described_families: HashSet<&'a [u8]>,
    /// The encoded 1.0 metadata, which follows all series in the request.
    metadata: Vec<u8>,
}

impl<'a> Converter<'a> {
    /// Writes the fields `numbers` of a `TimeSeries`. Returns `None` if it is malformed.
    fn write_series(&mut self, series: &'a [u8], numbers: &[u64], out: &mut Vec<u8>) -> Option<()> {
        let mut fields = Fields::new(series);
        let mut name = None;
        let (mut has_samples, mut is_quantile) = (false, false);
        // The 2.0 fields are labels (1), samples (2), histograms (3), exemplars (4) and metadata
        // (5).
        for field in (&mut fields).filter(|field| numbers.contains(&field.number)) {
            match field.number {
                1 => self.write_labels(field.bytes(1)?, out, |label, value| match label {
                    b"__name__" => name = Some(value),
                    b"quantile" => is_quantile = true,
                    _ => {}
                })?,
                2 => {
                    has_samples = true;
                    // Omit the creation time: field 3 of a sample, and field 17 of a histogram. In
                    // 1.0, a sample is field 2 of the series, and a histogram field 4.
                    copy_without(3, field.bytes(2)?, 2, out)?;
                }
                3 => copy_without(17, field.bytes(3)?, 4, out)?,
                4 => self.write_exemplar(field.bytes(4)?, out)?,
                _ => {}
            }
        }
        let metadata_field = Fields::new(series).filter_map(|field| field.bytes(5)).last();
        if let (Some(name), Some(metadata)) = (name, metadata_field) {
            self.add_metadata(name, has_samples, is_quantile, metadata)?;
        }
        fields.end().ok()
    }

    /// Writes the labels that `label_refs` refer to, and passes each to `on_label`.
    fn write_labels(
        &self,
        mut label_refs: &[u8],
        out: &mut Vec<u8>,
        mut on_label: impl FnMut(&'a [u8], &'a [u8]),
    ) -> Option<()> {
        while !label_refs.is_empty() {
            let name = self.symbol(varint::take(&mut label_refs).ok()?)?;
            let value = self.symbol(varint::take(&mut label_refs).ok()?)?;
            on_label(name, value);
            out.pair(1, name, value);
        }
        Some(())
    }

    fn symbol(&self, index: u64) -> Option<&'a [u8]> {
        self.symbols.get(usize::try_from(index).ok()?).copied()
    }

    /// Writes an exemplar as field 3 of a 1.0 series. Only its labels (field 1) need converting.
    fn write_exemplar(&self, exemplar: &[u8], out: &mut Vec<u8>) -> Option<()> {
        let mut status = Some(());
        out.message(3, |out| {
            for field in Fields::new(exemplar) {
                match field.bytes(1) {
                    Some(label_refs) => {
                        status = status.and(self.write_labels(label_refs, out, |_, _| {}))
                    }
                    None => out.extend_from_slice(field.raw),
                }
            }
        });
        status
    }

    /// Adds a family's metadata unless it was already added.
    fn add_metadata(
        &mut self,
        name: &'a [u8],
        has_samples: bool,
        is_quantile: bool,
        metadata: &[u8],
    ) -> Option<()> {
        // The 2.0 fields are the type (1), and the symbols of the help text (3) and the unit (4).
        let uint = |number| Fields::new(metadata).find_map(|field: Field<'_>| field.uint(number));
        let metric_type = uint(1).unwrap_or(0);
        let suffixes = [&b"_bucket"[..], b"_sum", b"_count"];
        let stem = suffixes.iter().find_map(|suffix| name.strip_suffix(*suffix));
        // Metadata needs the family's name, without a suffix. The series of a classic histogram
        // have suffixes, and so do the sum and count of a summary. A histogram is classic if its
        // series hold samples.
        let has_suffix =
            (metric_type == HISTOGRAM && has_samples) || (metric_type == SUMMARY && !is_quantile);
        let name = if has_suffix { stem.unwrap_or(name) } else { name };

        let help = self.symbol(uint(3).unwrap_or(0))?;
        let unit = self.symbol(uint(4).unwrap_or(0))?;
        if self.described_families.insert(name) {
            write_v1_metadata(&mut self.metadata, metric_type, name, help, unit);
        }
        Some(())
    }
}

/// Writes `message` as field `number`, omitting the field `omitted`, which 1.0 does not have.
fn copy_without(omitted: u64, message: &[u8], number: u32, out: &mut Vec<u8>) -> Option<()> {
    let mut fields = Fields::new(message);
    out.message(number, |out| {
        for field in (&mut fields).filter(|field| field.number != omitted) {
            out.extend_from_slice(field.raw);
        }
    });
    fields.end().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a request with one counter. Its series has labels (field 1), a sample (2), an
    /// exemplar (4), metadata (5) and a creation time (6).
    fn v2_request() -> Vec<u8> {
        let mut out = Vec::new();
        for symbol in ["", "__name__", "n_total", "Help.", "trace_id", "abc"] {
            out.message(4, |out| out.extend_from_slice(symbol.as_bytes()));
        }
        out.message(5, |out| {
            out.message(1, |out| {
                out.varint(1);
                out.varint(2);
            });
            out.message(2, |out| {
                out.double(1, 5.0);
                out.uint(2, 1_000);
                out.uint(3, 7);
            });
            out.message(4, |out| {
                out.message(1, |out| {
                    out.varint(4);
                    out.varint(5);
                });
                out.double(2, 1.0);
                out.uint(3, 900);
            });
            out.message(5, |out| {
                out.uint(1, 1);
                out.uint(3, 3);
            });
            out.uint(6, 7);
        });
        out
    }

    #[test]
    fn invalid_requests_are_rejected() {
        let v2_request = v2_request();
        // A message that is truncated between fields is still valid.
        // `ends` holds the offsets of these field boundaries.
        let mut ends = vec![0];
        ends.extend(Fields::new(&v2_request).map(|field| field.raw.len()));
        for index in 1..ends.len() {
            ends[index] += ends[index - 1];
        }
        for end in 0..v2_request.len() {
            assert_eq!(convert_message(&v2_request[..end]).is_some(), ends.contains(&end), "{end}");
        }
        let mut dangling = Vec::new();
        dangling.message(5, |out| {
            out.message(1, |out| {
                out.varint(1);
                out.varint(9);
            })
        });
        assert_eq!(convert_message(&dangling), None, "a reference to a missing symbol");
        assert_eq!(convert_body(b"\xff\xff\xff\xff\x0f"), None, "a length of 4 GiB");
        assert_eq!(convert_body(b"not snappy"), None);
    }
}
