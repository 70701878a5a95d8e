//! Writes one request: its series, and with 2.0 the strings that they use.

use super::ledger::{Ledger, SentExemplar};
use super::plan::{Family, Form, Item, ItemKind, SeriesPlan};
use super::symbols::Symbols;
use super::{Limits, RemoteWriteVersion};
use crate::exemplars::{SPAN_ID, TRACE_ID, ids};
use crate::kept::HistogramCache;
use crate::native::{Native, Numbers};
use crate::number::{exported, normal};
use crate::wire::{Scratch, Wire, varint_len};
use std::iter;
use std::ops::Range;
use tachometer_engine::columns::Layout;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Kind, Snapshot, Unit};

/// The staleness marker: a special NaN that ends a series.
const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);

/// `ResetHint`: the first histogram after a reset of its counts.
const RESET_YES: u64 = 1;

/// Fields of `WriteRequest`, its `TimeSeries` and `MetricMetadata`.
mod v1 {
    pub(super) const TIMESERIES: u32 = 1;
    pub(super) const METADATA: u32 = 3;
    pub(super) const EXEMPLARS: u32 = 3;
    pub(super) const HISTOGRAMS: u32 = 4;
}

/// Fields of `Request` and its `TimeSeries`.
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

/// The request that is being written. Keep one: its buffers are used again.
#[derive(Debug, Default)]
pub(super) struct Request {
    /// Everything but the symbols.
    body: Vec<u8>,
    series: usize,
    symbols: Symbols,
    message: Vec<u8>,
    native: Native,
    histogram: Vec<u8>,
    /// Encoded histograms, without their times.
    kept: HistogramCache,
    template: Template,
    /// The labels of the current series.
    labels: Scratch,
}

/// What follows the labels of a series with one sample. It is the same for all series of a family that began at the same time,
/// except for the value.
#[derive(Debug, Default)]
struct Template {
    of: Option<(Option<usize>, u64)>,
    bytes: Vec<u8>,
}

impl Template {
    /// The place of the value, behind a tag, a length and another tag.
    const VALUE: Range<usize> = 3..11;
}

/// What all series of a snapshot's requests have in common. The time is in ms since 1970.
#[derive(Debug)]
pub(super) struct Frame<'a> {
    pub(super) plan: &'a SeriesPlan,
    pub(super) ledger: &'a Ledger,
    pub(super) form: Form,
    pub(super) time: u64,
    pub(super) snapshot: &'a Snapshot,
    pub(super) limits: Limits,
}

impl Frame<'_> {
    /// When `item` began; zero in 1.0, which has no field for it. Release candidates of 2.0 up to the third have it with the
    /// series, the fourth with each value: both are sent, and a receiver skips the field that it does not know.
    fn began(&self, item: &Item) -> u64 {
        match self.form.version {
            RemoteWriteVersion::V1 => 0,
            RemoteWriteVersion::V2 => item.created,
        }
    }
}

impl Request {
    /// Forgets kept histograms: another layout begins.
    pub(super) fn begin_layout(&mut self, layout: &Layout) {
        self.kept.begin(layout.histograms);
    }

    /// Empties the request.
    pub(super) fn begin(&mut self, plan: &SeriesPlan) {
        self.body.clear();
        self.series = 0;
        self.template.of = None;
        self.symbols.clear(plan);
    }

    /// Adds `item`; hands the request on first if it would exceed the limits.
    pub(super) fn item(&mut self, frame: &Frame<'_>, item: &Item, send: &mut dyn FnMut(&[u8])) {
        if self.series + item.len() > frame.limits.series {
            self.finish(frame, send);
        }
        let (end, begun) = (self.body.len(), self.series > 0);
        let mark = self.symbols.mark();
        self.write(frame, item);
        if begun && self.body.len() + self.symbols.bytes() > frame.limits.bytes {
            self.body.truncate(end);
            self.symbols.undo(mark);
            self.template.of = None;
            self.series -= item.len();
            self.finish(frame, send);
            self.write(frame, item);
        }
    }

    /// Adds the `MetricMetadata` of a family, which 1.0 has beside the series.
    pub(super) fn metadata(
        &mut self,
        frame: &Frame<'_>,
        family: Family,
        send: &mut dyn FnMut(&[u8]),
    ) {
        if self.series >= frame.limits.series || self.body.len() >= frame.limits.bytes {
            self.finish(frame, send);
        }
        let text = |symbol: u32| frame.plan.symbols.text(symbol).as_bytes();
        self.body.message(v1::METADATA, |out| {
            out.uint(1, family.kind);
            out.bytes(2, text(family.name));
            out.bytes(4, text(family.help));
            out.bytes(5, text(family.unit));
        });
        self.series += 1;
    }

    /// Hands the request on, unless it is empty, and begins another.
    pub(super) fn finish(&mut self, frame: &Frame<'_>, send: &mut dyn FnMut(&[u8])) {
        if self.series > 0 {
            match frame.form.version {
                RemoteWriteVersion::V1 => send(&self.body),
                RemoteWriteVersion::V2 => {
                    self.message.clear();
                    self.symbols.write(frame.plan, &mut self.message);
                    self.message.extend_from_slice(&self.body);
                    send(&self.message);
                }
            }
        }
        self.begin(frame.plan);
    }

    fn write(&mut self, frame: &Frame<'_>, item: &Item) {
        match item.item_kind {
            ItemKind::Scalar(kind, unit) => {
                let value = exported(frame.snapshot.columns().scalars[item.at], kind, unit);
                self.sample(frame, item, item.series, value, iter::empty());
            }
            ItemKind::Classic { bounds } => self.classic(frame, item, bounds),
            ItemKind::Native { reset } => self.native(frame, item, reset),
            ItemKind::Stale { native: false } => {
                self.sample(frame, item, item.series, STALE, iter::empty());
            }
            ItemKind::Stale { native: true } => {
                self.histogram.clear();
                self.histogram.uint_always(1, 0);
                self.histogram.double(3, STALE);
                self.end_native(frame, item, iter::empty());
            }
        }
    }

    fn classic(&mut self, frame: &Frame<'_>, item: &Item, bounds: usize) {
        let columns = frame.snapshot.columns();
        let (mut series, values) = (item.series, &columns.histograms[item.at]);
        let (count, unit) = (values.count(), values.unit());
        let cumulative = columns.cumulative(item.at).iter().take(bounds);
        let recorded = item.family.map(|family| &*columns.layout.families[family].bounds);
        let recorded = recorded.unwrap_or_default();
        for (place, &below) in cumulative.chain([&count]).enumerate() {
            let above = place.checked_sub(1).map(|before| recorded[before]);
            let is_in = |value: u64| {
                above.is_none_or(|above| value > above)
                    && recorded.get(place).is_none_or(|&bound| value <= bound)
            };
            let due = frame.ledger.due(item.at).filter(|entry| is_in(entry.exemplar.value));
            self.sample(frame, item, series, below as f64, due.map(|entry| (entry, unit)));
            series += 1;
        }
        self.sample(frame, item, series, normal(values.sum_exported()), iter::empty());
        self.sample(frame, item, series + 1, count as f64, iter::empty());
    }

    fn sample<'a>(
        &mut self,
        frame: &Frame<'_>,
        item: &Item,
        series: usize,
        value: f64,
        exemplars: impl Iterator<Item = (&'a SentExemplar, Unit)>,
    ) {
        let mut exemplars = exemplars.peekable();
        if exemplars.peek().is_none() {
            return self.plain_sample(frame, item, series, value);
        }
        self.series(frame, item, series, 0, exemplars, |out, _| {
            write_sample(out, value, frame.time, frame.began(item));
        });
    }

    /// A series with one sample and no exemplars, the usual kind, written by way of the [`Template`].
    fn plain_sample(&mut self, frame: &Frame<'_>, item: &Item, series: usize, value: f64) {
        let &Frame { plan, form, .. } = frame;
        let Request { body, symbols, template, labels, .. } = self;
        let of = (item.family, item.created);
        if template.of != Some(of) {
            template.of = Some(of);
            template.bytes.clear();
            write_sample(&mut template.bytes, 0.0, frame.time, frame.began(item));
            if form.version == RemoteWriteVersion::V2 {
                write_end(&mut template.bytes, plan, symbols, item);
            }
        }
        template.bytes[Template::VALUE].copy_from_slice(&value.to_le_bytes());
        let behind = template.bytes.as_slice();
        match form.version {
            RemoteWriteVersion::V1 => {
                let labels = plan.rendered(series);
                body.length(v1::TIMESERIES, labels.len() + behind.len());
                body.extend_from_slice(labels);
            }
            RemoteWriteVersion::V2 => {
                labels.clear();
                for &symbol in plan.refs(series) {
                    labels.varint(symbols.number(plan, symbol));
                }
                let labels = labels.as_slice();
                let tag_and_length = 1 + varint_len(labels.len() as u64);
                body.length(v2::TIMESERIES, tag_and_length + labels.len() + behind.len());
                body.length(v2::LABELS, labels.len());
                body.extend_from_slice(labels);
            }
        }
        body.extend_from_slice(behind);
        self.series += 1;
    }

    fn native(&mut self, frame: &Frame<'_>, item: &Item, reset: bool) {
        let Request { kept, native, histogram, .. } = self;
        let values = &*frame.snapshot.columns().histograms[item.at];
        histogram.clear();
        kept.append(frame.snapshot, item.at, histogram, |out| {
            out.uint_always(1, values.count());
            out.double(3, values.sum_exported());
            native.write(out, values, &Numbers::REMOTE_WRITE, frame.limits.buckets);
        });
        histogram.uint(14, if reset { RESET_YES } else { 0 });
        let due = frame.ledger.due(item.at);
        self.end_native(frame, item, due.map(|entry| (entry, values.unit())));
    }

    /// Writes the series of the histogram in `self.histogram`.
    fn end_native<'a>(
        &mut self,
        frame: &Frame<'_>,
        item: &Item,
        exemplars: impl Iterator<Item = (&'a SentExemplar, Unit)>,
    ) {
        self.histogram.uint(15, frame.time);
        self.histogram.uint(17, frame.began(item));
        let field = match frame.form.version {
            RemoteWriteVersion::V1 => v1::HISTOGRAMS,
            RemoteWriteVersion::V2 => v2::HISTOGRAMS,
        };
        let likely = self.histogram.len();
        self.series(frame, item, item.series, likely, exemplars, |out, histogram| {
            out.bytes(field, histogram);
        });
    }

    /// Writes a `TimeSeries` with the values that `write` writes, about `likely` bytes.
    fn series<'a>(
        &mut self,
        &Frame { plan, form, .. }: &Frame<'_>,
        item: &Item,
        series: usize,
        likely: usize,
        exemplars: impl Iterator<Item = (&'a SentExemplar, Unit)>,
        write: impl FnOnce(&mut Vec<u8>, &[u8]),
    ) {
        let Request { body, symbols, histogram, .. } = self;
        match form.version {
            RemoteWriteVersion::V1 => {
                let labels = plan.rendered(series);
                let likely = likely + labels.len();
                let mut exemplars = exemplars.peekable();
                body.message_like(v1::TIMESERIES, likely, |out| {
                    out.extend_from_slice(labels);
                    write(out, histogram);
                    if !matches!(item.item_kind, ItemKind::Native { .. }) {
                        exemplars.by_ref().for_each(|(entry, unit)| exemplar(out, entry, unit));
                    }
                });
                // Prometheus 2 reads a series' exemplars before its histograms, and drops exemplars of a series that it does not
                // know yet. So they follow as a series of their own.
                if exemplars.peek().is_some() {
                    body.message(v1::TIMESERIES, |out| {
                        out.extend_from_slice(labels);
                        exemplars.for_each(|(entry, unit)| exemplar(out, entry, unit));
                    });
                }
            }
            RemoteWriteVersion::V2 => body.message_like(v2::TIMESERIES, likely, |out| {
                out.message(v2::LABELS, |out| {
                    for &symbol in plan.refs(series) {
                        out.varint(symbols.number(plan, symbol));
                    }
                });
                write(out, histogram);
                exemplars.for_each(|(entry, unit)| {
                    let labels = symbols.exemplar(plan, &entry.exemplar);
                    out.message(v2::EXEMPLARS, |out| {
                        out.message(1, |out| labels.iter().for_each(|&label| out.varint(label)));
                        end_exemplar(out, entry, unit);
                    });
                });
                write_end(out, plan, symbols, item);
            }),
        }
        self.series += 1;
    }
}

fn write_sample(out: &mut Vec<u8>, value: f64, time: u64, began: u64) {
    out.message(SAMPLES, |out| {
        out.double(1, value);
        out.uint(2, time);
        out.uint(3, began);
    });
}

/// What follows a series' values in 2.0.
fn write_end(out: &mut Vec<u8>, plan: &SeriesPlan, symbols: &mut Symbols, item: &Item) {
    if let Some(family) = item.family {
        let family = plan.families[family];
        out.message(v2::METADATA, |out| {
            out.uint(1, family.kind);
            out.uint(3, symbols.number(plan, family.help));
            out.uint(4, symbols.number(plan, family.unit));
        });
    }
    out.uint(v2::CREATED, item.created);
}

/// An exemplar of 1.0.
fn exemplar(out: &mut Vec<u8>, entry: &SentExemplar, unit: Unit) {
    let (trace, span) = ids(&entry.exemplar);
    out.message(v1::EXEMPLARS, |out| {
        for (name, value) in [(SPAN_ID, &span[..]), (TRACE_ID, &trace)] {
            out.pair(1, name.as_bytes(), value);
        }
        end_exemplar(out, entry, unit);
    });
}

/// What follows an exemplar's labels in both versions.
fn end_exemplar(out: &mut Vec<u8>, entry: &SentExemplar, unit: Unit) {
    out.double(2, exported(entry.exemplar.value, Kind::Counter, unit));
    out.uint(3, entry.time);
}
