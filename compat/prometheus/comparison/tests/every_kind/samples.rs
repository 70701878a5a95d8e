//! The common form to which snapshots, query results and decoded exports are converted, so that
//! they can be compared with the model.

use crate::catalogue::{HISTOGRAM_QUANTILES, KEYS, Kind, Series, split_name};
use std::collections::{BTreeMap, BTreeSet};
use tachometer::HistogramSnapshot;

/// One number of a series. Bounds and quantiles are in thousandths.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Value,
    Count,
    Sum,
    Bucket(i64),
    InfiniteBucket,
    Min,
    Max,
    Quantile(i64),
}

impl Part {
    pub fn bucket(bound: f64) -> Part {
        if bound.is_finite() { Part::Bucket((bound * 1e3) as i64) } else { Part::InfiniteBucket }
    }

    pub fn quantile(q: f64) -> Part {
        Part::Quantile((q * 1e3).round() as i64)
    }
}

#[derive(Debug, Default)]
pub struct Samples {
    pub values: BTreeMap<(Series, Part), f64>,
    /// The series that are marked as ended.
    pub ended: BTreeSet<Series>,
}

impl Samples {
    pub fn add(&mut self, series: Series, part: Part, value: f64) {
        let earlier = self.values.insert((series, part), value);
        assert_eq!(earlier, None, "{series:?} has {part:?} twice");
    }

    pub fn add_totals(&mut self, series: Series, count: u64, sum: f64) {
        self.add(series, Part::Count, count as f64);
        self.add(series, Part::Sum, sum);
    }

    pub fn add_histogram(&mut self, series: Series, histogram: &HistogramSnapshot) {
        self.add_totals(series, histogram.count(), histogram.sum_exported());
        if let Some(explicit) = histogram.explicit() {
            for (bound, count) in explicit.bounds().iter().zip(explicit.cumulative()) {
                self.add(series, Part::bucket(*bound), *count as f64);
            }
        } else if series.0.kind == Kind::Explicit {
            assert!(histogram.is_empty(), "{series:?} has lost its explicit buckets");
        }
        // A histogram without a minimum and maximum has only estimated quantiles, so skip them.
        let Some((min, max)) = histogram.min().zip(histogram.max()) else { return };
        let exported = |value: u64| value as f64 / histogram.unit().divisor() as f64;
        self.add(series, Part::Min, exported(min));
        self.add(series, Part::Max, exported(max));
        for q in HISTOGRAM_QUANTILES {
            self.add(series, Part::quantile(q), exported(histogram.quantile(q).unwrap()));
        }
    }
}

/// Returns the series and part that a sample's Prometheus name and labels stand for. Returns `None`
/// for the metrics that the `metrics` adapter reports about itself.
pub fn identify<K: AsRef<str>, V: AsRef<str>>(
    name: &str,
    labels: impl IntoIterator<Item = impl std::borrow::Borrow<(K, V)>>,
) -> Option<(Series, Part)> {
    let (metric, suffix) = split_name(name)?;
    let mut key = "";
    let mut part = match suffix {
        "" | "_bucket" => Part::Value,
        "_count" => Part::Count,
        "_sum" => Part::Sum,
        _ => panic!("unknown sample {name}"),
    };
    for label in labels {
        let (label, value) = label.borrow();
        match (label.as_ref(), value.as_ref().trim_matches('"')) {
            ("key", value) => key = KEYS.into_iter().find(|key| *key == value).unwrap(),
            ("le", value) if suffix == "_bucket" => part = Part::bucket(value.parse().unwrap()),
            ("quantile", value) if suffix.is_empty() => {
                part = Part::quantile(value.parse().unwrap())
            }
            ("__name__", _) => {}
            other => panic!("{name} has the label {other:?}"),
        }
    }
    Some(((metric, key), part))
}
