//! Walks a snapshot in the order of its [plan](super::plan) and computes every point.

use super::buckets::{Buckets, extremes_between};
use super::ended::{Ended, rejected};
use super::history::History;
use super::plan::{Format, Metric, Point, RequestPlan, nanoseconds};
use super::{Settings, Sink, Temporality};
use crate::cells::Difference;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Exemplar, Kind, Snapshot, Unit};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Number {
    Int(i64),
    Double(f64),
}

impl From<u64> for Number {
    /// A count: an integer where OTLP's 64 signed bits hold it.
    fn from(count: u64) -> Number {
        i64::try_from(count).map_or(Number::Double(count as f64), Number::Int)
    }
}

/// A point of a scalar. Times are in nanoseconds since 1970-01-01 UTC.
#[derive(Debug)]
pub(super) struct NumberPoint<'a> {
    pub(super) text: &'a Range<usize>,
    /// When it began to count, if it counts.
    pub(super) start: Option<u64>,
    pub(super) time: u64,
    pub(super) number: Number,
}

/// A point of a histogram. Values are in the exported unit.
#[derive(Debug)]
pub(super) struct HistogramPoint<'a> {
    pub(super) text: &'a Range<usize>,
    pub(super) start: u64,
    pub(super) time: u64,
    pub(super) count: u64,
    pub(super) sum: f64,
    pub(super) extremes: Option<(f64, f64)>,
    pub(super) buckets: &'a Buckets,
    pub(super) snapshot: &'a Snapshot,
    /// Index among the snapshot's histograms.
    pub(super) at: usize,
    /// Whether the point has everything that the series ever recorded, and so changes only with the histogram.
    pub(super) is_cumulative: bool,
    /// Only exemplars after this time belong to the point.
    pub(super) exemplars_after: Option<u64>,
    pub(super) unit: Unit,
}

impl HistogramPoint<'_> {
    /// The exemplars of the point with their times and values; `None` if the histogram has none at all.
    pub(super) fn exemplars(
        &self,
    ) -> Option<impl Iterator<Item = (u64, Number, &Exemplar)> + Clone> {
        let all = self.snapshot.columns().exemplars[self.at].as_ref()?;
        let timed = all.iter().map(|one| (nanoseconds(one.unix_time), one));
        let mine = timed.filter(|(time, _)| self.exemplars_after.is_none_or(|after| *time > after));
        Some(mine.map(|(time, one)| (time, counted(one.value, self.unit), one)))
    }
}

/// Everything that a request is made from.
pub(super) struct Walk<'a, F> {
    pub(super) format: &'a mut F,
    pub(super) snapshot: &'a Snapshot,
    pub(super) plan: &'a RequestPlan,
    pub(super) history: &'a History,
    pub(super) ended: &'a Ended,
    pub(super) settings: &'a Settings,
    pub(super) memory: &'a mut (Buckets, Difference),
    /// Where each part ends in the buffer, and how many metrics of the plan are written by then.
    pub(super) ends: &'a mut Vec<(usize, usize)>,
}

impl<F: Format> Walk<'_, F> {
    pub(super) fn write(&mut self, sink: &mut Sink<'_>) -> io::Result<()> {
        let (plan, ended) = (self.plan, self.ended);
        let time = nanoseconds(self.snapshot.unix_time());
        self.format.open(sink.buffer);
        let mut parts = Parts::default();
        self.ends.clear();
        for (index, metric) in plan.metrics.iter().enumerate() {
            let first = parts.enter(self.format, sink.buffer);
            self.metric(sink.buffer, metric, time, first);
            if parts.leave(self.format, sink)? {
                self.ends.push((sink.buffer.len(), index + 1));
            }
        }
        let refused = self.snapshot.rejected_records();
        let refused = (!refused.is_empty()).then(|| rejected(refused));
        for metric in ended.metrics.iter().chain(&refused) {
            let first = parts.enter(self.format, sink.buffer);
            self.format.extra(sink.buffer, first, time, metric);
            if parts.leave(self.format, sink)? {
                self.ends.push((sink.buffer.len(), plan.metrics.len()));
            }
        }
        parts.end(self.format, sink.buffer);
        self.ends.push((sink.buffer.len(), plan.metrics.len()));
        self.format.close(sink.buffer);
        Ok(())
    }

    #[inline]
    fn metric(&mut self, out: &mut Vec<u8>, metric: &Metric, time: u64, first: bool) {
        let at = out.len();
        self.format.open_metric(out, metric, first);
        let points = &self.plan.points[metric.points.clone()];
        for (index, point) in points.iter().enumerate() {
            match metric.kind {
                Kind::Histogram => self.histogram(out, metric, point, index == 0),
                _ => {
                    let (start, number) = self.number(metric, point);
                    let start = start.map(|start| start.min(time));
                    let point = NumberPoint { text: &point.text, start, time, number };
                    self.format.number(out, (at, index == 0), point);
                }
            }
        }
        self.format.close_metric(out, metric, at);
    }

    /// The time from which a scalar counts, and its value.
    #[inline]
    fn number(&self, metric: &Metric, point: &Point) -> (Option<u64>, Number) {
        let bits = self.snapshot.columns().scalars[point.value];
        let divisor = metric.unit.divisor() as f64;
        match metric.kind {
            Kind::Counter => {
                let (start, count) = match self.history.scalar(point.value) {
                    // A counter that fell was reset: it counts as a whole.
                    Some((start, before)) if before <= bits => (start, bits - before),
                    _ => (point.created, bits),
                };
                (Some(start), counted(count, metric.unit))
            }
            Kind::UpDownCounter => {
                let value = bits as i64;
                let number = match metric.unit {
                    Unit::Nanoseconds => Number::Double(value as f64 / divisor),
                    _ => Number::Int(value),
                };
                (Some(point.created), number)
            }
            _ => (None, Number::Double(f64::from_bits(bits) / divisor)),
        }
    }

    fn histogram(&mut self, out: &mut Vec<u8>, metric: &Metric, point: &Point, first: bool) {
        let (snapshot, history) = (self.snapshot, self.history);
        let time = nanoseconds(snapshot.unix_time());
        let now = &snapshot.columns().histograms[point.value];
        let is_cumulative = self.settings.temporality == Temporality::Cumulative;
        let times = [point.created.min(time), time];
        if is_cumulative && self.format.repeat(out, snapshot, point, times) {
            return;
        }
        let divisor = metric.unit.divisor() as f64;
        let limit = self.settings.max_buckets;
        let shape = (now.precision(), metric.unit);
        let (buckets, difference) = &mut *self.memory;
        // A histogram whose counts fell was reset: it counts as a whole.
        let before = history.histogram(point.value);
        // Its first duration may have changed its unit in between.
        let rescaled = before.and_then(|(_, then)| then.to_billionths(now.unit())).map(Arc::new);
        let before = before.map(|(start, then)| (start, rescaled.as_ref().unwrap_or(then)));
        let before = before.filter(|(_, before)| match Arc::ptr_eq(now, before) {
            true => difference.clear(),
            false => difference.fill(now, before),
        });
        let (start, count, sum, extremes) = match before {
            Some((start, before)) => {
                let ends = buckets.fill(shape, difference.octaves(), limit);
                let seen =
                    history.is_next(snapshot).then(|| snapshot.columns().extremes[point.value]);
                let extremes = extremes_between(ends, now, seen);
                (start, now.count() - before.count(), now.sum() - before.sum(), extremes)
            }
            None => {
                difference.fill_whole(now);
                buckets.fill(shape, difference.octaves(), limit);
                (point.created, now.count(), now.sum(), now.min().zip(now.max()))
            }
        };
        let extremes = extremes.map(|(min, max)| (min as f64 / divisor, max as f64 / divisor));
        let point = HistogramPoint {
            text: &point.text,
            start: start.min(time),
            time,
            count,
            sum: sum as f64 / divisor,
            extremes,
            buckets,
            snapshot,
            at: point.value,
            is_cumulative,
            exemplars_after: before.map(|(acknowledged, _)| acknowledged),
            unit: metric.unit,
        };
        self.format.histogram(out, first, &point);
    }
}

/// The parts of a request, each a `ResourceMetrics`.
#[derive(Debug, Default)]
struct Parts {
    /// Where the open part began.
    begin: Option<usize>,
    /// How many were closed.
    done: usize,
}

impl Parts {
    /// Opens a part unless one is open. Returns whether it has no metric yet.
    #[inline]
    fn enter<F: Format>(&mut self, format: &F, out: &mut Vec<u8>) -> bool {
        if self.begin.is_some() {
            return false;
        }
        self.begin = Some(out.len());
        format.open_part(out, self.done == 0);
        true
    }

    /// Called behind a metric: closes the part if it is long enough, so that the sink can hand it on. Returns whether it did.
    #[inline]
    fn leave<F: Format>(&mut self, format: &F, sink: &mut Sink<'_>) -> io::Result<bool> {
        let begin = self.begin.unwrap_or(sink.buffer.len());
        if sink.buffer.len() - begin < Sink::FULL {
            return Ok(false);
        }
        self.end(format, sink.buffer);
        sink.pause().map(|()| true)
    }

    fn end<F: Format>(&mut self, format: &F, out: &mut Vec<u8>) {
        if let Some(begin) = self.begin.take() {
            format.close_part(out, begin);
            self.done += 1;
        }
    }
}

/// A count in the exported unit. Nanoseconds are always doubles, so that whole seconds do not change the type of a stream.
#[inline]
fn counted(count: u64, unit: Unit) -> Number {
    match unit {
        Unit::Nanoseconds | Unit::Billionths => {
            Number::Double(count as f64 / unit.divisor() as f64)
        }
        _ => count.into(),
    }
}
