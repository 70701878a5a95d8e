//! Parses the output of [`JsonEncoder`](super::JsonEncoder). The parser is safe on untrusted input:
//! it never panics, accepts at most [`MAX_JSON_BYTES`](crate::limits::MAX_JSON_BYTES), and reports
//! the location of each error.
//!
//! A compressed histogram of a few hundred bytes can expand to 450 KB of buckets, so a large
//! document is read twice. The first pass measures the decoded size and keeps at most
//! [`FIRST_PASS_BYTES`] of series. The second pass runs only if the result fits in
//! [`MAX_DECODED_BYTES`].

use super::node::{self, Node};
use super::{LATEST_VERSION, UNIT_NAMES};
use crate::KIND_NAMES;
use std::time::Duration;
use tachometer_engine::Buckets;
use tachometer_engine::columns::{
    HistogramExt as _, Parts, Piece, SnapshotExt as _, Split, Sums, hdr_v2, octaves_of, shape_of,
    to_recorded_unit,
};
use tachometer_engine::limits::{MAX_ADAPTER_BUCKETS, MAX_BUCKETS, MAX_JSON_COUNT};
use tachometer_engine::{Error, ExplicitBuckets, HistogramSnapshot, Kind, Snapshot, Unit};
use tachometer_support::input::Allowance;
use tachometer_support::input::limits::MAX_DECODED_BYTES;

/// The most memory that the first pass may use for series, while the total size is still unknown.
const FIRST_PASS_BYTES: usize = 32 << 20;

/// A snapshot parsed from JSON. See [`JsonEncoder`](super::JsonEncoder) for an example.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct JsonSnapshot {
    /// The snapshot's sequence number in the process that took it.
    pub generation: u64,
    /// When the snapshot was taken, since the Unix epoch.
    pub unix_time: Duration,
    /// Whether the snapshot includes each update either entirely or not at all. If this is `false`,
    /// the values may disagree with each other. See [`Snapshot::is_complete`].
    pub complete: bool,
    /// The number of shards (per-thread buffers) that were read while a thread was updating them.
    pub moving_shards: u64,
    /// All metrics, in document order.
    pub families: Vec<JsonFamily>,
    /// The names of the `static` handles that could not be registered, with the number of updates
    /// made through each.
    pub rejected: Vec<(String, u64)>,
}

/// A metric in a [`JsonSnapshot`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct JsonFamily {
    /// The full metric name.
    pub name: String,
    /// The metric type.
    pub kind: Kind,
    /// The unit of all values.
    pub unit: Unit,
    /// The help text.
    pub help: String,
    /// The metric's series, in document order.
    pub series: Vec<JsonSeries>,
}

/// A series in a [`JsonSnapshot`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct JsonSeries {
    /// The labels as name-value pairs, sorted by name.
    pub labels: Vec<(String, String)>,
    /// The start time of the series, since the Unix epoch. This is the time of the last snapshot
    /// that lacked the series, or the time at which the engine started.
    pub created: Duration,
    /// The value.
    pub value: JsonValue,
}

/// The value of a series in a [`JsonSnapshot`], in the recorded unit.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum JsonValue {
    /// A count that only increases.
    Counter(u64),
    /// A count that can increase and decrease.
    UpDownCounter(i64),
    /// The most recently set value, or a quantile of a summary.
    Gauge(f64),
    /// A histogram, equal to the one that was encoded. Use [`HistogramSnapshot::merge`] to combine
    /// histograms from several processes.
    Histogram(HistogramSnapshot),
    /// A total of `f64` values.
    FloatCounter(f64),
}

impl JsonSnapshot {
    /// Parses a JSON snapshot. Unknown fields are ignored, and a byte order mark is accepted.
    ///
    /// # Errors
    ///
    /// Returns `Unreadable`, with the line and column or the path of the offending value, if:
    ///
    /// - the input is not JSON, is not a snapshot, or has a newer format version;
    /// - the input is longer than [`MAX_JSON_BYTES`](crate::limits::MAX_JSON_BYTES);
    /// - a histogram has more than [`MAX_JSON_COUNT`](tachometer_engine::limits::MAX_JSON_COUNT)
    ///   observations;
    /// - the result would need more than [`MAX_DECODED_BYTES`] of memory.
    pub fn parse(input: &[u8]) -> Result<JsonSnapshot, Error> {
        let value = node::parse(input, DOCUMENT_KIND)?;
        read_snapshot(&Node::root(&value, DOCUMENT_KIND))
    }
}

/// Returns an upper bound on the memory that counts towards [`MAX_DECODED_BYTES`] when the JSON of
/// `snapshot` is parsed.
pub fn decoded_bytes(snapshot: &Snapshot) -> usize {
    let columns = snapshot.columns();
    let series = columns.layout.families.iter().flat_map(|family| {
        family.series.iter().map(|series| series_bytes(&family.definition.name, &series.labels))
    });
    // Parsing counts the larger of the in-memory size (8 bytes per bucket) and the decompressed
    // size (at most 9 bytes per bucket, and a smaller header). The in-memory size plus one byte per
    // bucket is therefore at least as large as either.
    let histograms = columns.histograms.iter().map(|histogram| histogram.bucket_counts());
    let histograms =
        histograms.map(|counts| counts.heap_bytes_at_full_width() + counts.stored_buckets());
    let explicit = columns.histograms.iter().filter_map(|histogram| histogram.explicit());
    series.chain(histograms).chain(explicit.map(|buckets| explicit_bytes(buckets.bounds()))).sum()
}

/// Returns the memory used by a float histogram's explicit buckets: the struct, four words of
/// allocation overhead, and a bound and a count for each bucket.
fn explicit_bytes(bounds: &[f64]) -> usize {
    size_of::<ExplicitBuckets>() + 4 * size_of::<usize>() + 2 * size_of_val(bounds)
}

/// Reads a snapshot that is part of a larger document.
pub fn read_snapshot(root: &Node<'_>) -> Result<JsonSnapshot, Error> {
    if root.field("format")?.text()? != "tachometer"
        || !(1..=LATEST_VERSION).contains(&root.field("version")?.unsigned()?)
    {
        let reason = format!("expected format \"tachometer\" and version 1 to {LATEST_VERSION}");
        return Err(root.error(reason));
    }
    Ok(JsonSnapshot {
        generation: root.field("generation")?.unsigned()?,
        unix_time: root.field("unix_time_ns")?.time()?,
        complete: root.field("complete")?.boolean()?,
        moving_shards: root.field("moving_shards")?.unsigned()?,
        families: read_families(&root.field("families")?)?,
        rejected: root.field("rejected")?.read_items(|node| {
            Ok((node.field("metric")?.text()?.to_owned(), node.field("records")?.unsigned()?))
        })?,
    })
}

/// The name of the document in error messages.
const DOCUMENT_KIND: &str = "JSON snapshot";

/// Reads all families, in the one or two passes that the module documentation describes.
fn read_families(list: &Node<'_>) -> Result<Vec<JsonFamily>, Error> {
    // Runs one pass. The result is `None` if some series were measured but not kept.
    let read = |max_retained_bytes| {
        let allowance = Allowance::new(MAX_DECODED_BYTES);
        let families =
            list.read_items(|node| read_family(&node, &allowance, max_retained_bytes))?;
        Ok::<_, Error>((allowance.used() <= max_retained_bytes).then_some(families))
    };
    match read(FIRST_PASS_BYTES)? {
        Some(families) => Ok(families),
        None => Ok(read(MAX_DECODED_BYTES)?.expect("the allowance is not exceeded")),
    }
}

/// Returns the memory used by a series, excluding buckets. The family name is included because
/// callers that list series copy it for each one.
fn series_bytes<'a>(name: &str, labels: impl IntoIterator<Item = &'a (String, String)>) -> usize {
    let label = |pair: &(String, String)| size_of_val(pair) + pair.0.len() + pair.1.len();
    size_of::<JsonSeries>() + name.len() + labels.into_iter().map(label).sum::<usize>()
}

/// Counts `bytes` towards the memory limit in `allowance`. An error points at `node`.
fn charge(allowance: &Allowance, bytes: usize, node: &Node<'_>) -> Result<(), Error> {
    allowance.charge(bytes).map_err(|_| {
        node.error(format!(
            "the metrics expand to more than {MAX_DECODED_BYTES} bytes in memory; \
             record fewer histograms, or use a lower precision"
        ))
    })
}

/// Reads a family. Once more than `max_retained_bytes` of the allowance is used, further series
/// are measured but not kept.
fn read_family(
    node: &Node<'_>,
    allowance: &Allowance,
    max_retained_bytes: usize,
) -> Result<JsonFamily, Error> {
    let kind = read_enum(&node.field("type")?, &KIND_NAMES)?;
    let unit = read_enum(&node.field("unit")?, &UNIT_NAMES)?;
    let name = node.field("name")?.text()?.to_owned();
    let help = node.field("help")?.text()?.to_owned();
    let bounds = read_bounds(node, kind)?;

    let mut retained_series = Vec::new();
    for node in node.field("series")?.items()? {
        let exported_bounds = bounds.as_deref().unwrap_or(Buckets::Auto.bounds(unit));
        let mut series = read_series(&node, kind, unit, exported_bounds, allowance)?;
        if let JsonValue::Histogram(histogram) = &mut series.value {
            histogram.set_time_unit(&name);
            if let (Some(bounds), Kind::Histogram) = (&bounds, kind) {
                histogram.set_exported_bounds(bounds);
            }
        }
        charge(allowance, series_bytes(&name, &series.labels), &node)?;
        if allowance.used() <= max_retained_bytes {
            retained_series.push(series);
        }
    }
    retained_series.shrink_to_fit();
    Ok(JsonFamily { name, kind, unit, help, series: retained_series })
}

/// Reads the bucket bounds of a family. Only a float histogram must have them.
fn read_bounds(family: &Node<'_>, kind: Kind) -> Result<Option<Vec<f64>>, Error> {
    let (list, limit) = match (kind, family.optional("bounds")) {
        (Kind::FloatHistogram, _) => (family.field("bounds")?, MAX_ADAPTER_BUCKETS),
        (Kind::Histogram, Some(list)) => (list, MAX_BUCKETS),
        _ => return Ok(None),
    };
    // Reading one bound past the limit is enough to detect that there are too many.
    let bounds = list.items()?.take(limit + 1).map(|item| item.float());
    let bounds: Vec<f64> = bounds.collect::<Result<_, _>>()?;

    let is_valid = bounds.len() <= limit
        && bounds.is_sorted_by(|a, b| a < b)
        && bounds.iter().all(|bound| bound.is_finite());
    if kind == Kind::FloatHistogram && !is_valid {
        let expected = format!("a list of at most {limit} finite numbers in ascending order");
        return Err(list.expected(&expected));
    }
    Ok(Some(bounds))
}

/// Returns the value that `names` lists for the string at `node`.
fn read_enum<T: Copy>(node: &Node<'_>, names: &[(&str, T)]) -> Result<T, Error> {
    let text = node.text()?;
    let value = names.iter().find(|(name, _)| *name == text).map(|(_, value)| *value);
    value.ok_or_else(|| {
        let names: Vec<&str> = names.iter().map(|(name, _)| *name).collect();
        let (last, all_but_last) = names.split_last().expect("`names` is not empty");
        node.error(format!("{} or {last} was expected", all_but_last.join(", ")))
    })
}

/// Reads a series. `bounds` is used only for a histogram.
fn read_series(
    node: &Node<'_>,
    kind: Kind,
    unit: Unit,
    bounds: &[f64],
    allowance: &Allowance,
) -> Result<JsonSeries, Error> {
    let value = node.field("value")?;
    let value = match kind {
        Kind::Counter => JsonValue::Counter(value.unsigned()?),
        Kind::UpDownCounter => JsonValue::UpDownCounter(value.signed()?),
        Kind::FloatCounter => JsonValue::FloatCounter(value.float()?),
        Kind::Histogram => {
            let mut histogram = read_histogram(&value, unit, allowance)?;
            if let Some(list) = value.optional("above") {
                let pieces = read_pieces(&list, &histogram, bounds)?;
                charge(allowance, size_of_val(&*pieces), &list)?;
                histogram.add_pieces(pieces.into_iter());
            }
            JsonValue::Histogram(histogram)
        }
        Kind::FloatHistogram => {
            JsonValue::Histogram(read_float_histogram(&value, unit, bounds, allowance)?)
        }
        _ => JsonValue::Gauge(value.float()?),
    };
    let labels = node.field("labels")?.string_pairs()?;
    Ok(JsonSeries { labels, created: node.field("created_ns")?.time()?, value })
}

/// Reads the pairs of a bound and the number of values of its HDR bucket that are above it. Pairs
/// for other bounds than the family's are left out, because nothing would read them.
fn read_pieces(
    list: &Node<'_>,
    histogram: &HistogramSnapshot,
    bounds: &[f64],
) -> Result<Vec<Piece>, Error> {
    let mut recorded =
        Vec::from_iter(bounds.iter().map(|bound| to_recorded_unit(*bound, histogram.unit())));
    if !recorded.is_sorted() {
        recorded.clear();
    }
    let splits = Vec::from_iter(Split::among(shape_of(histogram.precision()), &recorded));
    let mut pieces = Vec::new();
    for pair in list.items()? {
        let numbers: Vec<u64> =
            pair.items()?.take(3).map(|item| item.unsigned()).collect::<Result<_, _>>()?;
        let [bound, count @ ..=MAX_JSON_COUNT] = numbers[..] else {
            return Err(pair.expected("a bound and a count"));
        };
        if pieces.len() < splits.len()
            && let Ok(index) = splits.binary_search_by_key(&bound, |split| split.bound)
        {
            pieces.push(Piece { above: splits[index], count: count.min(histogram.count()) });
        }
    }
    Ok(pieces)
}

fn read_float_histogram(
    node: &Node<'_>,
    unit: Unit,
    bounds: &[f64],
    allowance: &Allowance,
) -> Result<HistogramSnapshot, Error> {
    let count_node = node.field("count")?;
    let count = count_node.unsigned()?;
    if count > MAX_JSON_COUNT {
        return Err(count_node.error(format!("the value exceeds {MAX_JSON_COUNT}")));
    }

    let list = node.field("cumulative")?;
    let cumulative = list.items()?.take(bounds.len() + 1).map(|item| item.unsigned());
    let cumulative: Vec<u64> = cumulative.collect::<Result<_, _>>()?;
    if cumulative.len() != bounds.len() {
        return Err(list.error(format!("expected {} counts, one for each bound", bounds.len())));
    }
    if !cumulative.iter().chain([&count]).is_sorted() {
        let reason = format!("the counts must not decrease or exceed the total count of {count}");
        return Err(list.error(reason));
    }

    let detail = read_histogram(&node.field("detail")?, unit, allowance)?;
    charge(allowance, explicit_bytes(bounds), node)?;
    let sum = node.field("sum")?.float()?;
    Ok(detail.with_received_explicit(bounds.to_vec(), cumulative.into(), count, sum))
}

/// Reads an HDR histogram, and checks that its count, sums and buckets agree.
fn read_histogram(
    node: &Node<'_>,
    unit: Unit,
    allowance: &Allowance,
) -> Result<HistogramSnapshot, Error> {
    let hdr = node.field("hdr")?;
    let bytes = hdr_v2::from_base64(hdr.text()?).map_err(|reason| hdr.error(reason))?;
    let hdr_v2::Decoded { precision, buckets, inflated_bytes } =
        hdr_v2::read(&bytes).map_err(|reason| hdr.error(reason))?;
    let count = node.field("count")?;
    let bucket_total: u64 = buckets.iter().map(|(_, count)| count).sum();
    if count.unsigned()? != bucket_total {
        let reason =
            format!("the count differs from the {bucket_total} values in the buckets of hdr");
        return Err(count.error(reason));
    }

    let sum_node = node.field("sum")?;
    let total = sum_node.histogram_sum()?;
    let octave_sums = match node.optional("octave_sums") {
        Some(list) => Some(read_octave_sums(&list, octaves_of(precision, &buckets), total)?),
        None => None,
    };
    let extremes = match (node.optional("min"), node.optional("max")) {
        _ if bucket_total == 0 => None,
        (Some(min), Some(max)) => {
            let (lowest, highest) = (min.unsigned()?, max.unsigned()?);
            if lowest > highest {
                return Err(min.error(format!("the minimum exceeds the maximum, {highest}")));
            }
            Some((lowest, highest))
        }
        _ => hdr_v2::extremes(precision, &buckets),
    };
    let sums = octave_sums.as_deref().map_or(Sums::Total(total), Sums::Octaves);
    if bucket_total == 0 && total != 0 {
        return Err(sum_node.error("the sum of an empty histogram must be 0"));
    }

    let histogram = Parts { precision, unit, buckets: &buckets, sums, extremes }.assemble();
    // Charge for buckets as if they had 64-bit counts, because merging can widen them. Charge at
    // least the decompressed size, because runs of empty buckets take time to decompress although
    // they use no memory.
    let heap_bytes = histogram.bucket_counts().heap_bytes_at_full_width();
    charge(allowance, heap_bytes.max(inflated_bytes), node)?;
    Ok(histogram)
}

/// Reads the sums of `count` power-of-two ranges, which must add up to `total`.
fn read_octave_sums(list: &Node<'_>, count: usize, total: u128) -> Result<Vec<u128>, Error> {
    if list.items()?.count() != count {
        let reason =
            format!("expected {count} sums, one for each power-of-two range that hdr uses");
        return Err(list.error(reason));
    }
    let sums = list.read_items(|node| node.histogram_sum())?;
    // This cannot overflow: there are at most 60 sums, and `histogram_sum` limits each.
    if sums.iter().sum::<u128>() != total {
        return Err(list.error(format!("the partial sums do not add up to the sum, {total}")));
    }
    Ok(sums)
}
