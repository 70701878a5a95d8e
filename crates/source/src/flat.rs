//! Converts samples to engine series. A histogram with `le` buckets or a summary becomes several
//! series.

use super::{
    ClassicHistogram, NativeHistogram, Sample, SampleFamily, SampleKind, SampleValue, Samples,
};
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::external::{ExternalValue, LabelPairs, SeriesKey, Update, shared_bounds};
use tachometer_engine::limits::MAX_HELP_BYTES;
use tachometer_engine::{Buckets, Definition, Kind, Precision, Unit};
use tachometer_support::input::text::truncate;

/// One engine series, derived from a sample.
#[derive(Clone, Copy, Debug)]
struct FlatSeries<'a> {
    family: &'a SampleFamily,
    labels: &'a [(String, String)],
    /// Appended to the family's name, such as `_bucket`.
    suffix: &'static str,
    /// The name and value of the `le` or `quantile` label, if there is one.
    bound_label: Option<(&'static str, f64)>,
    kind: Kind,
    value: ExternalValue<'a>,
}

/// Sets the engine series of `family`, one of `samples`, in `update`. `labels` converts the labels
/// of a sample and the label of its bound to those of the series.
///
/// Only tachometer's JSON format has whole histograms, and only some formats have info metrics. So
/// that the formats can be mixed, such a series takes the form that its metric already has.
pub(super) fn set_family(
    update: &mut Update<'_>,
    samples: &Samples,
    family: &SampleFamily,
    labels: impl Fn(&[(String, String)], Option<(&'static str, f64)>) -> LabelPairs,
) {
    let name = || escape_metric_name(&family.name);
    let must_join = family.kind == SampleKind::Histogram && update.has_histogram(&name());
    let bounds = if must_join { bounds_of_all(family) } else { None };
    let histogram = bounds.and_then(|bounds| update.histogram_to_join(&name(), &bounds));
    let info = if family.name.ends_with("_info") { update.definition_of(&name()) } else { None };
    let counts = counts_of_summary(samples, family);
    for (index, sample) in family.series.iter().enumerate() {
        if let Some(target) = &histogram
            && let Some(buckets) = buckets_of(&sample.value)
        {
            let key = SeriesKey::new(&family.name, &sample.labels);
            if update.join_histogram(key, target, buckets, || labels(&sample.labels, None)) {
                continue;
            }
        }
        flatten_sample(family, sample, &mut |mut flat| {
            // The count and the sum can exist beside the histogram, but its buckets are refused.
            // That is not worth reporting for the last one, which repeats the count, nor for the
            // metrics of tachometer, which every engine has and no user can rename.
            if must_join
                && let Some((_, bound)) = flat.bound_label
                && (bound == f64::INFINITY || family.name.starts_with("tachometer_"))
            {
                return;
            }
            if let Some(info) = &info
                && [flat.kind, info.kind]
                    .iter()
                    .all(|kind| matches!(kind, Kind::Info | Kind::Gauge))
                && sample.as_number() == Some(1.0)
            {
                flat.kind = info.kind;
            }
            if let Some(count) = counts.get(index).filter(|count| count.labels == sample.labels)
                && let (Some(sum), Some(count)) = (sample.as_number(), count.as_number())
            {
                flat.value = ExternalValue::SummarySum { sum, count };
            }
            let describe = || (flat.definition(), labels(flat.labels, flat.bound_label));
            update.set(flat.key(), flat.kind, flat.value, describe);
        });
    }
}

/// If `sums` is the `_sum` of a summary in tachometer's JSON format, returns the series of its
/// `_count`, which are in the same order. That format has three families, and sorts them by name.
fn counts_of_summary<'a>(samples: &'a Samples, sums: &SampleFamily) -> &'a [Sample] {
    let find = |name: &str, kind| {
        let index = samples.families.binary_search_by(|family| family.name.as_str().cmp(name));
        Some(&samples.families[index.ok()?]).filter(|family| family.kind == kind)
    };
    let name = sums.name.strip_suffix("_sum").filter(|_| sums.kind == SampleKind::Gauge);
    let name = name.filter(|name| find(name, SampleKind::Summary).is_some());
    let counts = name.and_then(|name| find(&format!("{name}_count"), SampleKind::Counter));
    counts.map_or(&[], |counts| &counts.series)
}

/// Pairs of an upper bound and a cumulative count, followed by the count and the sum.
type BucketsAndTotals<'a> = (&'a [(f64, f64)], f64, f64);

/// Returns `None` unless `value` is a histogram with a finite bound.
fn buckets_of(value: &SampleValue) -> Option<BucketsAndTotals<'_>> {
    let (buckets, count, sum) = match value {
        SampleValue::Classic(ClassicHistogram { buckets, count, sum }) => {
            (buckets, *count, sum.unwrap_or(f64::NAN))
        }
        SampleValue::Native(NativeHistogram { classic, count, sum, .. }) => (classic, *count, *sum),
        _ => return None,
    };
    buckets.iter().any(|(bound, _)| bound.is_finite()).then_some((buckets, count, sum))
}

/// Returns the finite bounds at which all series of `family` that have [buckets](buckets_of) have
/// a count, in ascending order. Returns `None` if there is no such series.
fn bounds_of_all(family: &SampleFamily) -> Option<Vec<f64>> {
    let sorted_bounds = |(buckets, _, _): BucketsAndTotals<'_>| {
        let mut bounds = Vec::from_iter(buckets.iter().map(|it| it.0).filter(|it| it.is_finite()));
        bounds.sort_by(f64::total_cmp);
        bounds.dedup();
        bounds
    };
    let lists = family.series.iter().filter_map(|sample| buckets_of(&sample.value));
    lists.map(sorted_bounds).reduce(|shared, bounds| shared_bounds(&shared, &bounds))
}

/// Calls `visit` with each engine series that `sample` yields.
fn flatten_sample<'a>(
    family: &'a SampleFamily,
    sample: &'a Sample,
    visit: &mut impl FnMut(FlatSeries<'a>),
) {
    use ExternalValue::Number;
    let labels = &sample.labels[..];
    let mut emit = |suffix, bound_label, kind, value| {
        visit(FlatSeries { family, labels, suffix, bound_label, kind, value });
    };
    // The counts of a gauge histogram can decrease, so they become gauges instead of counters.
    let (count_kind, count_suffix, sum_suffix) = match family.kind {
        SampleKind::GaugeHistogram => (Kind::Gauge, "_gcount", "_gsum"),
        _ => (Kind::FloatCounter, "_count", "_sum"),
    };
    let sum_value = |sum, count| match family.kind {
        SampleKind::GaugeHistogram => Number(sum),
        _ => ExternalValue::SummarySum { sum, count },
    };
    match &sample.value {
        SampleValue::Malformed(_) => {}
        SampleValue::Number(value) => emit("", None, scalar_kind(family, *value), Number(*value)),
        SampleValue::Hdr(histogram) => {
            let kind =
                if histogram.explicit().is_some() { Kind::FloatHistogram } else { Kind::Histogram };
            emit("", None, kind, ExternalValue::Histogram(histogram));
        }
        SampleValue::Classic(ClassicHistogram { buckets, count, sum }) => {
            for &(le, cumulative) in buckets {
                emit("_bucket", Some(("le", le)), count_kind, Number(cumulative));
            }
            emit(count_suffix, None, count_kind, Number(*count));
            if let Some(sum) = *sum {
                emit(sum_suffix, None, Kind::Gauge, sum_value(sum, *count));
            }
        }
        SampleValue::Native(NativeHistogram { classic, count, sum, .. }) => {
            for &(le, cumulative) in classic {
                emit("_bucket", Some(("le", le)), count_kind, Number(cumulative));
            }
            emit("_count", None, count_kind, Number(*count));
            emit("_sum", None, Kind::Gauge, sum_value(*sum, *count));
        }
        SampleValue::Summary(summary) => {
            for &(quantile, value) in &summary.quantiles {
                emit("", Some(("quantile", quantile)), Kind::Summary, Number(value));
            }
            if let Some(count) = summary.count {
                emit("_count", None, Kind::FloatCounter, Number(count));
            }
            if let Some(sum) = summary.sum {
                let count = summary.count.unwrap_or(f64::NAN);
                emit("_sum", None, Kind::Gauge, ExternalValue::SummarySum { sum, count });
            }
        }
    }
}

/// Returns the engine's kind for a numeric sample of `family`.
fn scalar_kind(family: &SampleFamily, value: f64) -> Kind {
    match family.kind {
        SampleKind::Counter => Kind::FloatCounter,
        SampleKind::Summary => Kind::Summary,
        SampleKind::Info if value == 1.0 && family.name.ends_with("_info") => Kind::Info,
        _ => Kind::Gauge,
    }
}

impl FlatSeries<'_> {
    fn key(&self) -> SeriesKey<'_> {
        let bound = self.bound_label.map(|(_, bound)| bound);
        SeriesKey { name: &self.family.name, suffix: self.suffix, labels: self.labels, bound }
    }

    /// Returns the unit of a histogram's values. For other series, infers the unit from the end of
    /// the name, as in `sent_bytes_total`. Series with a suffix such as `_bucket` have no unit.
    fn unit(&self) -> Unit {
        if let ExternalValue::Histogram(histogram) = self.value {
            return histogram.unit();
        }
        if !self.suffix.is_empty() || self.kind == Kind::Info {
            return Unit::None;
        }
        let stem = self.family.name.strip_suffix("_total").unwrap_or(&self.family.name);
        match stem.rsplit_once('_') {
            Some((rest, "seconds")) if !rest.is_empty() => Unit::Seconds,
            Some((rest, "bytes")) if !rest.is_empty() => Unit::Bytes,
            Some((rest, "ratio")) if !rest.is_empty() => Unit::Ratio,
            _ => Unit::None,
        }
    }

    fn definition(&self) -> Definition {
        let (precision, buckets) = match self.value {
            ExternalValue::Histogram(histogram) => {
                let explicit =
                    histogram.explicit().map(|explicit| Buckets::computed(explicit.bounds()));
                (histogram.precision(), explicit.unwrap_or_else(|| histogram.exported_bounds()))
            }
            // Only histograms use these two settings.
            _ => (Precision::Two, Buckets::Auto),
        };
        Definition {
            name: escape_metric_name(&self.family.name) + self.suffix,
            help: truncate(&self.family.help, MAX_HELP_BYTES).to_owned(),
            kind: self.kind,
            unit: self.unit(),
            precision,
            buckets,
        }
    }
}

/// Makes `name` a valid metric name. See [`escape_name`].
pub(super) fn escape_metric_name(name: &str) -> String {
    escape_name(name, &['_', ':'])
}

/// Makes `name` a valid label name. See [`escape_name`].
pub(super) fn escape_label_name(name: &str) -> String {
    escape_name(name, &['_'])
}

/// Replaces invalid characters with underscores, as Prometheus does for clients without UTF-8
/// names: `http.requests` becomes `http_requests`. See
/// <https://prometheus.io/docs/instrumenting/escaping_schemes/>.
fn escape_name(name: &str, valid_symbols: &[char]) -> String {
    let is_valid = |offset, c: char| {
        c.is_ascii_alphabetic() || valid_symbols.contains(&c) || (offset > 0 && c.is_ascii_digit())
    };
    name.char_indices().map(|(offset, c)| if is_valid(offset, c) { c } else { '_' }).collect()
}
