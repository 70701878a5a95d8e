//! Graphite's plaintext protocol with tags (<https://graphite.readthedocs.io/en/latest/tags.html#carbon>).

use super::quantiles::{Quantiles, Statistic, with_quantiles};
use super::rows::{Rows, SeriesName, bound_texts, for_each_rejected};
use super::{Encoder, Sink, number};
use crate::limits::MAX_GRAPHITE_PATH_BYTES;
use std::io::{self, Write as _};
use tachometer_engine::columns::{Cursor, SnapshotExt as _, Tracked, is_histogram};
use tachometer_engine::{Kind, Snapshot};

/// Encodes snapshots in Graphite's tagged plaintext format, such as
/// `name;label=value 3 1700000000`.
///
/// Reuse the encoder: it caches what it has rendered, and does not allocate once the cache is warm
/// (tested in `tests/it/encoding_allocations.rs`).
///
/// Values are in the exported unit, and timestamps are in whole seconds. A histogram becomes
/// `name.count`, `.sum`, `.min`, `.max`, `.p50`, `.p90`, `.p99` and `.p999`. An empty histogram has
/// only `.count` and `.sum`. Values that are not finite are omitted.
///
/// A float histogram also has a cumulative count for each bound, as in `name.bucket;le=0.5`. Its
/// minimum, maximum and quantiles are omitted if, for some of its values, only the bucket is known.
///
/// In a push target, a histogram's minimum, maximum and quantiles cover the values since the
/// previous push, and are omitted if there are no such values. The count and sum are always totals.
///
/// Metric names are unchanged. Label values are percent-encoded as UTF-8, as in a URL, so a space
/// becomes `%20` and a percent sign `%25`. ASCII letters, digits, the characters `_.-:/@+=,#!$`,
/// and `~` after the first position are not encoded. Distinct values therefore stay distinct and
/// can be decoded.
///
/// Labels with empty values are omitted. A label called `name`, which Graphite reserves, is renamed
/// to `name_`. If this makes two series identical, a `collision` tag keeps them distinct. A series
/// whose name and labels exceed [`MAX_GRAPHITE_PATH_BYTES`] has that tag in place of its labels.
///
/// Carbon, Graphite's storage daemon, keeps each series in a file. By default, it creates at most
/// 50 files per minute and drops the lines of any further new series. If you have more series,
/// raise Carbon's `MAX_CREATES_PER_MINUTE`. Keep `TAG_HASH_FILENAMES = True`, because a file name
/// that spells out the tags is limited to 255 bytes.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Encoder, Engine, GraphiteEncoder, ManualClock, Registry};
/// let registry = Registry::new();
/// registry.metric("requests_total", "Requests.").label("path", "/a b").counter()?.add(3);
/// let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let lines = GraphiteEncoder::new().to_vec(&engine.refresh());
/// assert_eq!(lines, b"requests_total;path=/a%20b 3 1700000000\n");
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug, Default)]
pub struct GraphiteEncoder {
    /// The path of each series, rendered once for each set of series.
    rows: Rows,
    quantiles: Quantiles,
    /// The previously pushed histograms, which are subtracted from the current ones. `None` unless
    /// the encoder is used for pushing.
    previous_push: Option<Cursor>,
    /// For each family of float histograms, the tags of its buckets, such as `;le=0.5`.
    bucket_tags: Vec<Vec<String>>,
    /// The suffix of every line: a space, the snapshot's timestamp and a newline.
    line_end: Vec<u8>,
}

impl GraphiteEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "text/plain; charset=us-ascii";
}

with_quantiles!(GraphiteEncoder, ".p999");

impl Encoder for GraphiteEncoder {
    #[inline]
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    #[inline]
    fn prepare_for_push(&mut self) {
        self.previous_push.get_or_insert_with(|| Cursor::new(Tracked::Histograms));
    }

    #[inline]
    fn has_independent_lines(&self) -> bool {
        true
    }

    #[inline]
    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        snapshot.columns().request_hdr_buckets();
        let layout = &snapshot.columns().layout;
        if self.rows.render_layout(layout, MAX_GRAPHITE_PATH_BYTES, write_path) {
            let tag = |bound| format!(";le={}", number::canonical_bound(bound));
            self.bucket_tags = bound_texts(layout, |kind| kind == Kind::FloatHistogram, tag);
        }

        self.line_end.clear();
        writeln!(self.line_end, " {}", snapshot.unix_time().as_secs())?;

        let diff = self.previous_push.as_mut().map(|cursor| cursor.diff(snapshot));
        for (path, row) in self.rows.parts() {
            // Split the path, because a suffix such as `.count` goes between the name and the
            // labels.
            let name_len = layout.families[row.family].definition.name.len();
            let (name, labels) = path.split_at(name_len);
            let out = &mut *sink.buffer;
            let begin_line = |out: &mut Vec<u8>, suffix: &str, tag: &str| {
                let dot = if suffix.is_empty() { "" } else { "." };
                let parts = [name, dot.as_bytes(), suffix.as_bytes(), labels, tag.as_bytes(), b" "];
                for part in parts {
                    out.extend_from_slice(part);
                }
            };
            if is_histogram(row.kind) {
                let histogram = &snapshot.columns().histograms[row.value_index];
                let mut write = |suffix: &str, tag: &str, value: Statistic| {
                    if value.is_finite() {
                        begin_line(out, suffix, tag);
                        value.write(out);
                        out.extend_from_slice(&self.line_end);
                    }
                };
                write("count", "", Statistic::count(histogram.count()));
                let earlier = diff.and_then(|diff| diff.earlier_histogram(row.value_index));
                self.quantiles
                    .write_statistics(histogram, earlier, |name, value| write(name, "", value));
                if row.kind == Kind::FloatHistogram {
                    let counts = snapshot.columns().cumulative(row.value_index);
                    for (tag, &count) in self.bucket_tags[row.family].iter().zip(counts) {
                        write("bucket", tag, Statistic::count(count));
                    }
                    write("bucket", ";le=+Inf", Statistic::count(histogram.count()));
                }
            } else {
                let line_start = out.len();
                begin_line(out, "", "");
                let bits = snapshot.columns().scalars[row.value_index];
                if number::write_if_finite(out, bits, row.kind, row.unit) {
                    out.extend_from_slice(&self.line_end);
                } else {
                    out.truncate(line_start);
                }
            }
            sink.pause()?;
        }
        if let Some(cursor) = &mut self.previous_push {
            cursor.advance(snapshot);
        }

        for_each_rejected(snapshot, |series, _, count| {
            write_path(sink.buffer, series);
            sink.buffer.push(b' ');
            number::write_integer(sink.buffer, count);
            sink.buffer.extend_from_slice(&self.line_end);
        });
        Ok(())
    }
}

/// Writes the path of a series: `name;label=value`.
#[inline]
fn write_path(out: &mut Vec<u8>, series: SeriesName<'_>) {
    out.extend_from_slice(series.name.as_bytes());
    for (name, value) in series.non_empty_labels() {
        out.push(b';');
        out.extend_from_slice(series.unreserved_name(name, &["name"]).as_bytes());
        out.push(b'=');
        for (index, byte) in value.bytes().enumerate() {
            let is_plain = byte.is_ascii_alphanumeric() || b"_.-:/@+=,#!$".contains(&byte);
            if is_plain || (byte == b'~' && index > 0) {
                out.push(byte);
            } else {
                // Writing to a `Vec` cannot fail.
                let _ = write!(out, "%{byte:02X}");
            }
        }
    }
}
