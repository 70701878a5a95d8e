//! Splits samples into series that the engine has: a histogram with `le` buckets or a summary becomes several.

use super::{
    ClassicHistogram, NativeHistogram, Sample, SampleFamily, SampleKind, SampleValue, Samples,
};
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::external::{ExternalValue, SeriesKey};
use tachometer_engine::limits::MAX_HELP_BYTES;
use tachometer_engine::{Buckets, Definition, Kind, Precision, Unit};
use tachometer_input::text::truncate;

/// One series of the engine's.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flat<'a> {
    pub(super) family: &'a SampleFamily,
    pub(super) labels: &'a [(String, String)],
    /// What follows the family's name.
    pub(super) suffix: &'static str,
    /// `le` or `quantile`.
    pub(super) extra: Option<(&'static str, f64)>,
    pub(super) kind: Kind,
    pub(super) value: ExternalValue<'a>,
}

pub(super) fn flatten<'a>(samples: &'a Samples, mut each: impl FnMut(Flat<'a>)) {
    for family in &samples.families {
        for sample in &family.series {
            one(family, sample, &mut each);
        }
    }
}

fn one<'a>(family: &'a SampleFamily, sample: &'a Sample, each: &mut impl FnMut(Flat<'a>)) {
    use ExternalValue::Number;
    let labels = &sample.labels[..];
    let mut give = |suffix, extra, kind, value| {
        each(Flat { family, labels, suffix, extra, kind, value });
    };
    // What is in a gauge histogram may leave it again.
    let (counts, count_suffix, sum_suffix) = match family.kind {
        SampleKind::GaugeHistogram => (Kind::Gauge, "_gcount", "_gsum"),
        _ => (Kind::FloatCounter, "_count", "_sum"),
    };
    match &sample.value {
        SampleValue::Malformed(_) => {}
        SampleValue::Number(value) => give("", None, kind(family, *value), Number(*value)),
        SampleValue::Hdr(histogram) => {
            let kind = histogram.explicit().map_or(Kind::Histogram, |_| Kind::FloatHistogram);
            give("", None, kind, ExternalValue::Histogram(histogram));
        }
        SampleValue::Classic(ClassicHistogram { buckets, count, sum }) => {
            for &(le, below) in buckets {
                give("_bucket", Some(("le", le)), counts, Number(below));
            }
            give(count_suffix, None, counts, Number(*count));
            sum.iter().for_each(|&sum| give(sum_suffix, None, Kind::Gauge, Number(sum)));
        }
        SampleValue::Native(NativeHistogram { classic, count, sum, .. }) => {
            for &(le, below) in classic {
                give("_bucket", Some(("le", le)), counts, Number(below));
            }
            give("_count", None, counts, Number(*count));
            give("_sum", None, Kind::Gauge, Number(*sum));
        }
        SampleValue::Summary(summary) => {
            for &(quantile, value) in &summary.quantiles {
                give("", Some(("quantile", quantile)), Kind::Summary, Number(value));
            }
            if let Some(count) = summary.count {
                give("_count", None, Kind::FloatCounter, Number(count));
            }
            if let Some(sum) = summary.sum {
                let count = summary.count.unwrap_or(f64::NAN);
                give("_sum", None, Kind::Gauge, ExternalValue::SummarySum { sum, count });
            }
        }
    }
}

fn kind(family: &SampleFamily, value: f64) -> Kind {
    match family.kind {
        SampleKind::Counter => Kind::FloatCounter,
        SampleKind::Summary => Kind::Summary,
        SampleKind::Info if value == 1.0 && family.name.ends_with("_info") => Kind::Info,
        _ => Kind::Gauge,
    }
}

impl Flat<'_> {
    pub(super) fn key(&self) -> SeriesKey<'_> {
        let bound = self.extra.map(|(_, bound)| bound);
        SeriesKey { name: &self.family.name, suffix: self.suffix, labels: self.labels, bound }
    }

    /// The unit of a histogram's values, or the unit that the name ends in.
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

    pub(super) fn definition(&self) -> Definition {
        let help = &self.family.help;
        let (precision, buckets) = match self.value {
            ExternalValue::Histogram(histogram) => {
                let explicit = histogram.explicit().map(|it| Buckets::computed(it.bounds()));
                (histogram.precision(), explicit.unwrap_or_else(|| histogram.exported_bounds()))
            }
            _ => (Precision::Two, Buckets::Auto),
        };
        Definition {
            name: valid_name(&self.family.name, true) + self.suffix,
            help: truncate(help, MAX_HELP_BYTES).to_owned(),
            kind: self.kind,
            unit: self.unit(),
            precision,
            buckets,
        }
    }
}

/// A name as Prometheus gives it to those who know no others: `http_requests` for `http.requests`.
/// <https://prometheus.io/docs/instrumenting/escaping_schemes/>
pub(super) fn valid_name(name: &str, colons: bool) -> String {
    let fits = |at, c: char| {
        c == '_'
            || c.is_ascii_alphabetic()
            || (colons && c == ':')
            || (at > 0 && c.is_ascii_digit())
    };
    name.char_indices().map(|(at, c)| if fits(at, c) { c } else { '_' }).collect()
}
