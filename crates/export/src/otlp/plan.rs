//! The contents of a request that depend only on the set of series: which OTLP metric each series
//! belongs to, and the pre-rendered bytes of the metrics and their points.

use super::extra::ExtraMetric;
use super::writer::{HistogramPoint, NumberPoint};
use super::{Settings, Sink, Temporality};
use crate::summaries::{Role, Summaries, SummaryPoint};
use std::ops::Range;
use std::sync::Arc;
use tachometer_engine::columns::{Layout, SeriesLayout, is_counter};
use tachometer_engine::naming::Labels;
use tachometer_engine::{Definition, Kind, Snapshot, Unit};

/// The metrics and points of a request, in the order in which they are written.
#[derive(Debug, Default)]
pub(super) struct RequestPlan {
    pub(super) metrics: Vec<Metric>,
    pub(super) points: Vec<Point>,
    /// Summaries follow the other metrics, and are rendered for each request.
    pub(super) summaries: Vec<SummaryMetric>,
}

/// An OTLP metric with the points of a summary. A large summary is split into several such metrics.
#[derive(Debug)]
pub(super) struct SummaryMetric {
    pub(super) definition: Arc<Definition>,
    pub(super) points: Vec<SummaryPoint>,
}

impl SummaryMetric {
    /// Divides the points of a summary among as many metrics as their size requires.
    #[inline]
    pub(super) fn split(definition: &Arc<Definition>, points: &[SummaryPoint]) -> Vec<Self> {
        let bytes =
            |point: &SummaryPoint| point_bytes(point.labels()) + point.quantiles.len() * PAIR_BYTES;
        let metric = |points: &[SummaryPoint]| SummaryMetric {
            definition: definition.clone(),
            points: points.to_vec(),
        };
        split(points, bytes).map(metric).collect()
    }
}

/// An OTLP metric with the series of a family. A large family is split into several such metrics.
#[derive(Debug)]
pub(super) struct Metric {
    pub(super) kind: Kind,
    pub(super) unit: Unit,
    /// Whether the series are the sums of distributions, which can fall without a reset.
    pub(super) is_signed_sum: bool,
    /// The position of the pre-rendered bytes in the format's buffer.
    pub(super) rendered_range: Range<usize>,
    /// A range of [`RequestPlan::points`].
    pub(super) points: Range<usize>,
}

/// The data point of one series.
#[derive(Debug)]
pub(super) struct Point {
    /// The position of the pre-rendered bytes in the format's buffer. For a scalar in protobuf, the
    /// range instead runs from the start of the metric to the end of this point.
    pub(super) rendered_range: Range<usize>,
    /// The index of the point's value among the snapshot's scalars, or among its histograms.
    pub(super) value_index: usize,
    /// The start time of a point that does not continue an earlier one. It must be limited to the
    /// time of the point.
    pub(super) created_ns: u64,
}

/// An OTLP encoding. Bytes that depend only on the layout (the set of series) are rendered once,
/// and the rest are written for each snapshot.
pub(super) trait Format {
    /// The prefix and suffix that enclose the `ResourceMetrics` messages of a request.
    const OPEN: &'static [u8] = b"";
    const CLOSE: &'static [u8] = b"";

    /// Clears all cached state, and renders the resource and scope for `layout`.
    fn begin_layout(&mut self, settings: &Settings, layout: &Layout);

    /// Renders a metric and returns its byte range. Pushes the range of each series to `points`.
    fn render_metric(
        &mut self,
        definition: &Definition,
        temporality: Temporality,
        series: &[&SeriesLayout],
        points: &mut Vec<Range<usize>>,
    ) -> Range<usize>;

    /// Opens a `ResourceMetrics` with one `ScopeMetrics`.
    fn open_resource(&self, out: &mut Vec<u8>);

    /// Closes the `ResourceMetrics` that starts at `offset` in `out`.
    fn close_resource(&self, out: &mut Vec<u8>, offset: usize);

    fn open_metric(&self, out: &mut Vec<u8>, metric: &Metric);

    /// Closes the metric that starts at `offset` in `out`.
    fn close_metric(&self, out: &mut Vec<u8>, metric: &Metric, offset: usize);

    /// Writes a scalar point of the metric that starts at `offset` in `out`.
    fn write_number(&self, out: &mut Vec<u8>, offset: usize, point: NumberPoint<'_>);

    /// Copies the cached point of an unchanged histogram and updates its timestamps. Returns
    /// `false` on a cache miss.
    #[inline]
    fn copy_unchanged(&self, _: &mut Vec<u8>, _: &Snapshot, _: &Point, _time_ns: u64) -> bool {
        false
    }

    /// Writes a histogram point.
    fn write_histogram(&mut self, out: &mut Vec<u8>, point: &HistogramPoint<'_>);

    /// Writes a summary metric with its values in `snapshot`. If `snapshot` is `None`, the points
    /// instead mark their series as ended.
    fn write_summary(
        &self,
        out: &mut Vec<u8>,
        time_ns: u64,
        metric: &SummaryMetric,
        snapshot: Option<&Snapshot>,
    );

    /// Writes a metric that is not among the series of the snapshot. See [`ExtraMetric`].
    fn write_extra(&self, out: &mut Vec<u8>, time_ns: u64, metric: &ExtraMetric);
}

/// Returns the UCUM name of the exported unit. A unitless metric gets an empty name, because `1`
/// denotes a ratio.
#[inline]
pub(super) fn ucum_unit(definition: &Definition) -> &'static str {
    match definition.unit {
        // For a float histogram, `Billionths` only describes how its HDR buckets are stored.
        Unit::Billionths if definition.kind == Kind::FloatHistogram => "",
        Unit::None => "",
        Unit::Nanoseconds | Unit::Seconds => "s",
        Unit::Bytes => "By",
        _ => "1",
    }
}

/// Returns the OTLP enum value of a temporality.
#[inline]
pub(super) fn temporality_number(temporality: Temporality) -> u64 {
    match temporality {
        Temporality::Delta => 1,
        Temporality::Cumulative => 2,
    }
}

/// An approximate upper bound on the size of a scalar point, excluding its attributes.
const POINT_BYTES: usize = 64;
/// An approximate upper bound on the size of an attribute, excluding its key and value.
const ATTRIBUTE_BYTES: usize = 16;
/// One bucket's count usually encodes to at most this many bytes.
const COUNT_BYTES: usize = 3;
/// The approximate size of an explicit bucket (bound and count) or of a quantile and its value.
const PAIR_BYTES: usize = 20;

impl RequestPlan {
    #[inline]
    pub(super) fn new(layout: &Layout, settings: &Settings, format: &mut impl Format) -> Self {
        format.begin_layout(settings, layout);
        let RequestPlan { mut metrics, mut points, mut summaries } = RequestPlan::default();
        let layout_summaries = Summaries::from_layout(layout);
        for summary in &layout_summaries.all {
            let definition = &layout.families[summary.family].definition;
            summaries.extend(SummaryMetric::split(definition, &summary.points));
        }

        for (index, family) in layout.families.iter().enumerate() {
            if !matches!(layout_summaries.role(index), Role::Independent) {
                continue;
            }
            let definition = &*family.definition;
            let Definition { kind, unit, .. } = *definition;
            let temporality = settings.temporality_of(kind);
            let all_series = Vec::from_iter(&family.series);
            for series in split_into_metrics(definition, &all_series, settings) {
                let start = points.len();
                let mut point_ranges = Vec::with_capacity(series.len());
                let rendered_range =
                    format.render_metric(definition, temporality, series, &mut point_ranges);
                points.reserve(series.len());
                for (series, rendered_range) in series.iter().zip(point_ranges) {
                    let value_index = series.value_index;
                    let created_ns = start_ns(series, temporality);
                    points.push(Point { rendered_range, value_index, created_ns });
                }
                let is_signed_sum = series.iter().any(|series| series.is_summary_sum());
                let points = start..points.len();
                metrics.push(Metric { kind, unit, is_signed_sum, rendered_range, points });
            }
        }
        RequestPlan { metrics, points, summaries }
    }
}

/// Whether `series`, of the metric `definition`, are totals that cannot fall.
#[inline]
pub(super) fn is_monotonic(definition: &Definition, series: &[&SeriesLayout]) -> bool {
    is_counter(definition.kind) && !series.iter().any(|series| series.is_summary_sum())
}

/// Divides a family's series among metrics.
#[inline]
pub(super) fn split_into_metrics<'a>(
    definition: &Definition,
    series: &'a [&'a SeriesLayout],
    settings: &Settings,
) -> impl Iterator<Item = &'a [&'a SeriesLayout]> + use<'a> {
    let bucket_bytes = match definition.kind {
        Kind::Histogram => settings.max_buckets.saturating_mul(COUNT_BYTES),
        Kind::FloatHistogram => definition.buckets.bounds(definition.unit).len() * PAIR_BYTES,
        _ => 0,
    };
    split(series, move |item| point_bytes(&item.labels).saturating_add(bucket_bytes))
}

/// Estimates the size of a point, excluding buckets and quantiles.
#[inline]
fn point_bytes(labels: &Labels) -> usize {
    POINT_BYTES + labels.iter().map(|(k, v)| k.len() + v.len() + ATTRIBUTE_BYTES).sum::<usize>()
}

/// Splits points into non-empty chunks, one per metric. A `ResourceMetrics` is closed once it has
/// `Sink::FULL` bytes. A chunk takes at most about half of that, unless a single point is larger.
#[inline]
fn split<T>(mut rest: &[T], estimate_bytes: impl Fn(&T) -> usize) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || {
        let mut bytes = 0usize;
        let fits = |item: &&T| {
            bytes = bytes.saturating_add(estimate_bytes(item));
            bytes <= Sink::FULL / 2
        };
        let len = rest.iter().take_while(fits).count().max(1);
        rest.split_off(..len)
    })
}

/// Returns the start time of a series' first point, which the caller limits to the time of that
/// point.
///
/// If the start is unknown, a cumulative point gets 0, which stands for no start time. A delta needs
/// one, so it starts when it ends, which OTLP defines as a start at an unknown time.
#[inline]
pub(super) fn start_ns(series: &SeriesLayout, temporality: Temporality) -> u64 {
    let unknown = if temporality == Temporality::Delta { u64::MAX } else { 0 };
    series.start_time().map_or(unknown, nanoseconds)
}

/// Converts a time since the Unix epoch to nanoseconds, saturating.
#[inline]
pub(super) fn nanoseconds(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
