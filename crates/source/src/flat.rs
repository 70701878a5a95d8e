//! Splits samples into series that the engine has: a histogram with `le` buckets or a summary becomes several.

use super::{
    ClassicHistogram, NativeHistogram, Sample, SampleFamily, SampleKind, SampleValue, Samples,
};
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::external::{SCRAPED_COUNTER, counter_holds};
use tachometer_engine::limits::MAX_HELP_BYTES;
use tachometer_engine::naming::canonical_bound;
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
    pub(super) value: FlatValue<'a>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum FlatValue<'a> {
    Number(f64),
    Histogram(&'a Arc<HistogramSnapshot>),
}

pub(super) fn flatten<'a>(samples: &'a Samples, mut each: impl FnMut(Flat<'a>)) {
    for family in &samples.families {
        for sample in &family.series {
            one(family, sample, &mut each);
        }
    }
}

fn one<'a>(family: &'a SampleFamily, sample: &'a Sample, each: &mut impl FnMut(Flat<'a>)) {
    let labels = &sample.labels[..];
    let mut give = |suffix, extra, kind, number| {
        let value = FlatValue::Number(number);
        each(Flat { family, labels, suffix, extra, kind, value });
    };
    // What is in a gauge histogram may leave it again.
    let counts = match family.kind {
        SampleKind::GaugeHistogram => Kind::Gauge,
        _ => Kind::Counter,
    };
    match &sample.value {
        SampleValue::Malformed(_) => {}
        SampleValue::Number(value) => give("", None, kind(family, *value), *value),
        SampleValue::Hdr(histogram) => {
            let value = FlatValue::Histogram(histogram);
            let kind = Kind::Histogram;
            each(Flat { family, labels, suffix: "", extra: None, kind, value });
        }
        SampleValue::Classic(ClassicHistogram { buckets, count, sum }) => {
            buckets.iter().for_each(|&(le, n)| give("_bucket", Some(("le", le)), counts, n));
            give("_count", None, counts, *count);
            sum.iter().for_each(|&sum| give("_sum", None, Kind::Gauge, sum));
        }
        SampleValue::Native(NativeHistogram { classic, count, sum, .. }) => {
            classic.iter().for_each(|&(le, n)| give("_bucket", Some(("le", le)), counts, n));
            give("_count", None, counts, *count);
            give("_sum", None, Kind::Gauge, *sum);
        }
        SampleValue::Summary(summary) => {
            for &(quantile, value) in &summary.quantiles {
                give("", Some(("quantile", quantile)), Kind::Gauge, value);
            }
            summary.count.iter().for_each(|&count| give("_count", None, Kind::Counter, count));
            summary.sum.iter().for_each(|&sum| give("_sum", None, Kind::Gauge, sum));
        }
    }
}

fn kind(family: &SampleFamily, value: f64) -> Kind {
    match family.kind {
        SampleKind::Counter => Kind::Counter,
        SampleKind::Info if value == 1.0 && family.name.ends_with("_info") => Kind::Info,
        _ => Kind::Gauge,
    }
}

impl Flat<'_> {
    pub(super) fn shown(&self) -> String {
        match self.value {
            FlatValue::Number(value) => format!("{}{} {value}", self.family.name, self.suffix),
            FlatValue::Histogram(_) => self.family.name.clone(),
        }
    }

    /// Writes what tells it from all others of its source.
    pub(super) fn write_key(&self, key: &mut String) {
        key.clear();
        key.push_str(&self.family.name);
        key.push_str(self.suffix);
        // What is no name of anything stands between.
        for (name, value) in self.labels {
            key.extend(["\0", name, "\0", value]);
        }
        if let Some((name, value)) = self.extra {
            key.extend(["\0", name, "\0"]);
            key.push_str(&canonical_bound(value));
        }
    }

    /// The unit of its recorded values: what counters of seconds need to be whole numbers, and what names say.
    pub(super) fn unit(&self) -> Unit {
        if let FlatValue::Histogram(histogram) = self.value {
            return histogram.unit();
        }
        if !self.suffix.is_empty() || self.kind == Kind::Info {
            return Unit::None;
        }
        let stem = self.family.name.strip_suffix("_total").unwrap_or(&self.family.name);
        match stem.rsplit_once('_') {
            Some((rest, "seconds")) if !rest.is_empty() => match self.kind {
                Kind::Counter => Unit::Nanoseconds,
                _ => Unit::Seconds,
            },
            Some((rest, "bytes")) if !rest.is_empty() => Unit::Bytes,
            Some((rest, "ratio")) if !rest.is_empty() => Unit::Ratio,
            _ => Unit::None,
        }
    }

    /// The metric's name in the engine.
    pub(super) fn name(&self) -> String {
        valid_name(&self.family.name, true) + self.suffix
    }

    pub(super) fn definition(&self) -> Definition {
        let help = &self.family.help;
        let (precision, buckets) = match self.value {
            FlatValue::Histogram(histogram) => (histogram.precision(), histogram.exported_bounds()),
            FlatValue::Number(_) if self.kind == Kind::Counter => (Precision::Two, SCRAPED_COUNTER),
            FlatValue::Number(_) => (Precision::Two, Buckets::Auto),
        };
        Definition {
            name: self.name(),
            help: truncate(help, MAX_HELP_BYTES).to_owned(),
            kind: self.kind,
            unit: self.unit(),
            precision,
            buckets,
        }
    }

    /// One bit for each kind of counter that cannot hold the value. A gauge counts too, because another source may report the
    /// same metric as a counter.
    pub(super) fn misfits(&self) -> u8 {
        let FlatValue::Number(value) = self.value else { return 0 };
        let misfit = |unit| u8::from(!counter_holds(unit, value));
        misfit(Unit::None) | misfit(Unit::Billionths) << 1 | misfit(Unit::Nanoseconds) << 2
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
