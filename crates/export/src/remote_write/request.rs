//! Writes one remote write request. In version 2.0, a request also has a table of its strings,
//! which are called *symbols*. Literal field numbers are those of the remote write specifications.

use super::exemplars::{ExemplarTracker, SentExemplar};
use super::plan::{Family, Item, ItemKind, SeriesFormat, SeriesPlan};
use super::symbols::Symbols;
use super::{Limits, RemoteWriteVersion};
use crate::cache::HistogramCache;
use crate::exemplars::{SPAN_ID, TRACE_ID, hex_ids};
use crate::native::{FieldNumbers, NativeWriter};
use crate::number::{exported_value, normalize_nan};
use crate::wire::{PaddedBuffer, Wire};
use std::iter;
use std::ops::Range;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Kind, Snapshot, Unit};
use tachometer_support::varint;

/// The staleness marker: a special NaN that ends a series.
const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);

/// The `ResetHint` value that marks the first histogram after a reset of its counts.
const RESET_YES: u64 = 1;

/// Field numbers in the 1.0 messages `WriteRequest` and `TimeSeries`.
mod v1 {
    pub(super) const TIMESERIES: u32 = 1;
    pub(super) const METADATA: u32 = 3;
    pub(super) const EXEMPLARS: u32 = 3;
    pub(super) const HISTOGRAMS: u32 = 4;
}

/// Field numbers in the 2.0 messages `Request` and `TimeSeries`.
mod v2 {
    pub(super) const TIMESERIES: u32 = 5;
    pub(super) const LABELS: u32 = 1;
    pub(super) const HISTOGRAMS: u32 = 3;
    pub(super) const EXEMPLARS: u32 = 4;
    pub(super) const METADATA: u32 = 5;
    pub(super) const CREATED: u32 = 6;
}

/// A field of both versions' `TimeSeries`.
const SAMPLES: u32 = 2;

/// The request being written. Reuse it to avoid allocations.
#[derive(Debug, Default)]
pub(super) struct Request {
    /// The encoded request, without its symbols.
    body: Vec<u8>,
    /// The number of series in `body`. In 1.0, each metadata entry also counts as one.
    series_count: usize,
    symbols: Symbols,
    /// A buffer for the complete 2.0 request: the symbols, followed by `body`.
    message: Vec<u8>,
    native: NativeWriter,
    /// The encoded fields of the current native histogram.
    histogram: Vec<u8>,
    /// Encoded histograms, without their times.
    pub(super) cache: HistogramCache,
    template: SampleTemplate,
    /// The labels of the current series.
    labels: PaddedBuffer,
}

/// The encoded fields that follow the labels in a series with one sample. Apart from the sample's
/// value, they are the same for all series of a family (metric) that have the same start time.
#[derive(Debug, Default)]
struct SampleTemplate {
    /// The family and start time that `bytes` was rendered for.
    key: Option<(Option<usize>, u64)>,
    bytes: Vec<u8>,
}

/// The position of the value in a [`SampleTemplate`]: after the sample's tag and length, and the
/// value's tag.
const SAMPLE_VALUE_RANGE: Range<usize> = 3..11;

/// The inputs shared by all requests for one snapshot.
#[derive(Debug)]
pub(super) struct Context<'a> {
    pub(super) plan: &'a SeriesPlan,
    pub(super) exemplars: &'a ExemplarTracker,
    pub(super) format: SeriesFormat,
    pub(super) time_ms: u64,
    pub(super) snapshot: &'a Snapshot,
    pub(super) limits: Limits,
}

impl Request {
    /// Empties the request.
    pub(super) fn begin(&mut self, plan: &SeriesPlan) {
        self.body.clear();
        self.series_count = 0;
        self.template.key = None;
        self.symbols.clear(plan);
    }

    /// Adds `item`, flushing the request first if it would exceed the limits.
    pub(super) fn push_item(
        &mut self,
        context: &Context<'_>,
        item: &Item,
        send: &mut dyn FnMut(&[u8]),
    ) {
        if self.series_count + item.series_count() > context.limits.series {
            self.flush(context, send);
        }
        // The item's size is known only after writing it. If it makes the request too large, undo
        // the write, flush the request, and write the item into the next one.
        let previous_len = self.body.len();
        let has_series = self.series_count > 0;
        let checkpoint = self.symbols.checkpoint();
        self.write(context, item);
        if has_series && self.body.len() + self.symbols.bytes() > context.limits.bytes {
            self.body.truncate(previous_len);
            self.symbols.undo(checkpoint);
            self.template.key = None;
            self.series_count -= item.series_count();
            self.flush(context, send);
            self.write(context, item);
        }
    }

    /// Adds the `MetricMetadata` of a family, which 1.0 sends separately from the series.
    pub(super) fn push_metadata(
        &mut self,
        context: &Context<'_>,
        family: Family,
        send: &mut dyn FnMut(&[u8]),
    ) {
        if self.series_count >= context.limits.series || self.body.len() >= context.limits.bytes {
            self.flush(context, send);
        }
        let text = |symbol: u32| context.plan.symbols.text(symbol).as_bytes();
        let Family { metric_type, name, help, unit, .. } = family;
        write_v1_metadata(&mut self.body, metric_type, text(name), text(help), text(unit));
        self.series_count += 1;
    }

    /// Passes the request to `send` unless it is empty, and starts a new one.
    pub(super) fn flush(&mut self, context: &Context<'_>, send: &mut dyn FnMut(&[u8])) {
        if self.series_count > 0 {
            match context.format.version {
                RemoteWriteVersion::V1 => send(&self.body),
                RemoteWriteVersion::V2 => {
                    self.message.clear();
                    self.symbols.write(context.plan, &mut self.message);
                    self.message.extend_from_slice(&self.body);
                    send(&self.message);
                }
            }
        }
        self.begin(context.plan);
    }

    fn write(&mut self, context: &Context<'_>, item: &Item) {
        match item.kind {
            ItemKind::Scalar(kind, unit) => {
                let bits = context.snapshot.columns().scalars[item.value_index];
                let value = exported_value(bits, kind, unit);
                self.write_sample_series(context, item, item.first_series, value);
            }
            ItemKind::Classic { bounds } => self.write_classic(context, item, bounds),
            ItemKind::Native { is_reset } => self.write_native(context, item, is_reset),
            ItemKind::Stale { is_native: false } => {
                self.write_sample_series(context, item, item.first_series, STALE);
            }
            ItemKind::Stale { is_native: true } => {
                self.histogram.clear();
                // A count of zero (field 1), with the marker as the sum (field 3).
                self.histogram.uint_always(1, 0);
                self.histogram.double(3, STALE);
                self.write_native_series(context, item, iter::empty());
            }
        }
    }

    /// Writes a histogram as `_bucket`, `_sum` and `_count` series. `bounds` is its number of
    /// finite bounds.
    fn write_classic(&mut self, context: &Context<'_>, item: &Item, bounds: usize) {
        let columns = context.snapshot.columns();
        let values = &columns.histograms[item.value_index];
        let count = values.count();
        let cumulative = columns.cumulative(item.value_index).iter().take(bounds);
        let family = item.family.map(|family| &columns.layout.families[family]);
        let in_bucket = |entry: SentExemplar, bucket| {
            family
                .is_some_and(|family| family.bucket_of(entry.exemplar.value) == bucket)
                .then_some(entry)
        };

        let mut series = item.first_series;
        for (bucket, &cumulative_count) in cumulative.chain([&count]).enumerate() {
            let value = cumulative_count as f64;
            let due = context.exemplars.due(item.value_index);
            let mut due = due.filter_map(|entry| in_bucket(entry, bucket)).peekable();
            if due.peek().is_none() {
                self.write_sample_series(context, item, series, value);
            } else {
                self.write_series(context, item, series, 0, due, |out, _| {
                    write_sample(out, value, context.time_ms, item.created_ms);
                });
            }
            series += 1;
        }
        self.write_sample_series(context, item, series, normalize_nan(values.sum_exported()));
        self.write_sample_series(context, item, series + 1, count as f64);
    }

    /// Writes a series with one sample and no exemplars. This is the common case, so it uses the
    /// [`SampleTemplate`].
    fn write_sample_series(
        &mut self,
        context: &Context<'_>,
        item: &Item,
        series: usize,
        value: f64,
    ) {
        let &Context { plan, format, .. } = context;
        let Request { body, symbols, template, labels, .. } = self;
        let key = (item.family, item.created_ms);
        if template.key != Some(key) {
            template.key = Some(key);
            template.bytes.clear();
            write_sample(&mut template.bytes, 0.0, context.time_ms, item.created_ms);
            if format.version == RemoteWriteVersion::V2 {
                write_series_tail(&mut template.bytes, plan, symbols, item);
            }
        }
        template.bytes[SAMPLE_VALUE_RANGE].copy_from_slice(&value.to_le_bytes());

        let suffix = template.bytes.as_slice();
        match format.version {
            RemoteWriteVersion::V1 => {
                let labels = plan.v1_labels(series);
                body.length(v1::TIMESERIES, labels.len() + suffix.len());
                body.extend_from_slice(labels);
            }
            RemoteWriteVersion::V2 => {
                labels.clear();
                for &symbol in plan.label_refs(series) {
                    labels.varint(symbols.index_of(plan, symbol));
                }
                let labels = labels.as_slice();
                let tag_and_length = 1 + varint::len(labels.len() as u64);
                body.length(v2::TIMESERIES, tag_and_length + labels.len() + suffix.len());
                body.length(v2::LABELS, labels.len());
                body.extend_from_slice(labels);
            }
        }
        body.extend_from_slice(suffix);
        self.series_count += 1;
    }

    /// Writes a native histogram. `is_reset` is set if its counts have restarted from zero.
    fn write_native(&mut self, context: &Context<'_>, item: &Item, is_reset: bool) {
        let Request { cache, native, histogram, .. } = self;
        let values = &*context.snapshot.columns().histograms[item.value_index];
        histogram.clear();
        // Field 1 is the count, field 3 the sum, and field 14 the reset hint.
        cache.append(context.snapshot, item.value_index, histogram, |out| {
            out.uint_always(1, values.count());
            out.double(3, values.sum_exported());
            native.write(out, values, &FieldNumbers::REMOTE_WRITE, context.limits.buckets);
        });
        histogram.uint(14, if is_reset { RESET_YES } else { 0 });
        self.write_native_series(context, item, context.exemplars.due(item.value_index));
    }

    /// Writes the series of the histogram in `self.histogram`.
    fn write_native_series(
        &mut self,
        context: &Context<'_>,
        item: &Item,
        exemplars: impl Iterator<Item = SentExemplar>,
    ) {
        // Field 15 is the timestamp, and field 17 the start time.
        self.histogram.uint(15, context.time_ms);
        self.histogram.uint(17, item.created_ms);
        let field = match context.format.version {
            RemoteWriteVersion::V1 => v1::HISTOGRAMS,
            RemoteWriteVersion::V2 => v2::HISTOGRAMS,
        };
        let size_hint = self.histogram.len();
        let write = |out: &mut Vec<u8>, histogram: &[u8]| out.bytes(field, histogram);
        self.write_series(context, item, item.first_series, size_hint, exemplars, write);
    }

    /// Writes a `TimeSeries`. `write` adds its sample or histogram, which takes about `size_hint`
    /// bytes. The second argument of `write` is `self.histogram`.
    fn write_series(
        &mut self,
        context: &Context<'_>,
        item: &Item,
        series: usize,
        size_hint: usize,
        exemplars: impl Iterator<Item = SentExemplar>,
        write: impl FnOnce(&mut Vec<u8>, &[u8]),
    ) {
        let Context { plan, format, snapshot, .. } = *context;
        let Request { body, symbols, histogram, .. } = self;
        // `unit` is called only for exemplars. Only a histogram has them, so the index is valid.
        let unit = || snapshot.columns().histograms[item.value_index].unit();
        match format.version {
            RemoteWriteVersion::V1 => {
                let labels = plan.v1_labels(series);
                let size_hint = size_hint + labels.len();
                let mut exemplars = exemplars.peekable();
                body.message_with_hint(v1::TIMESERIES, size_hint, |out| {
                    out.extend_from_slice(labels);
                    write(out, histogram);
                    if !matches!(item.kind, ItemKind::Native { .. }) {
                        for entry in exemplars.by_ref() {
                            write_v1_exemplar(out, &entry, unit());
                        }
                    }
                });
                // Prometheus 2 reads a series' exemplars before its histograms, and drops the
                // exemplars of an unknown series. The exemplars of a native histogram are
                // therefore sent afterward, in a separate `TimeSeries`.
                if exemplars.peek().is_some() {
                    body.message(v1::TIMESERIES, |out| {
                        out.extend_from_slice(labels);
                        for entry in exemplars {
                            write_v1_exemplar(out, &entry, unit());
                        }
                    });
                }
            }
            RemoteWriteVersion::V2 => body.message_with_hint(v2::TIMESERIES, size_hint, |out| {
                out.message(v2::LABELS, |out| {
                    for &symbol in plan.label_refs(series) {
                        out.varint(symbols.index_of(plan, symbol));
                    }
                });
                write(out, histogram);
                for entry in exemplars {
                    let labels = symbols.exemplar_labels(plan, &entry.exemplar);
                    out.message(v2::EXEMPLARS, |out| {
                        out.message(1, |out| {
                            for label in labels {
                                out.varint(label);
                            }
                        });
                        write_exemplar_tail(out, &entry, unit());
                    });
                }
                write_series_tail(out, plan, symbols, item);
            }),
        }
        self.series_count += 1;
    }
}

/// Writes a `MetricMetadata` as a field of a 1.0 request.
pub(super) fn write_v1_metadata(
    out: &mut Vec<u8>,
    kind: u64,
    name: &[u8],
    help: &[u8],
    unit: &[u8],
) {
    out.message(v1::METADATA, |out| {
        out.uint(1, kind);
        out.bytes(2, name);
        out.bytes(4, help);
        out.bytes(5, unit);
    });
}

/// Writes a sample as a field of its series. A `start_ms` of zero is omitted.
pub(super) fn write_sample(out: &mut Vec<u8>, value: f64, time_ms: u64, start_ms: u64) {
    out.message(SAMPLES, |out| {
        out.double(1, value);
        out.uint(2, time_ms);
        out.uint(3, start_ms);
    });
}

/// Writes the fields that follow a series' values in 2.0.
fn write_series_tail(out: &mut Vec<u8>, plan: &SeriesPlan, symbols: &mut Symbols, item: &Item) {
    if let Some(family) = item.family {
        let family = plan.families[family];
        out.message(v2::METADATA, |out| {
            out.uint(1, family.metric_type);
            out.uint(3, symbols.index_of(plan, family.help));
            out.uint(4, symbols.index_of(plan, family.unit));
        });
    }
    out.uint(v2::CREATED, item.created_ms);
}

/// Writes a 1.0 exemplar.
fn write_v1_exemplar(out: &mut Vec<u8>, entry: &SentExemplar, unit: Unit) {
    let (trace, span) = hex_ids(&entry.exemplar);
    out.message(v1::EXEMPLARS, |out| {
        out.pair(1, SPAN_ID.as_bytes(), &span);
        out.pair(1, TRACE_ID.as_bytes(), &trace);
        write_exemplar_tail(out, entry, unit);
    });
}

/// Writes the fields that follow an exemplar's labels in both versions.
fn write_exemplar_tail(out: &mut Vec<u8>, entry: &SentExemplar, unit: Unit) {
    // `Kind::Counter` only says that the value is a `u64`.
    out.double(2, exported_value(entry.exemplar.value, Kind::Counter, unit));
    out.uint(3, entry.time_ms);
}
