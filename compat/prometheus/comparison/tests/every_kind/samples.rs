//! The common form to which snapshots, query results and decoded exports are converted, so that
//! they can be compared with the model.

use crate::catalogue::{KEYS, Kind, Series, split_name};
use std::collections::{BTreeMap, BTreeSet};
use tachometer::HistogramSnapshot;
use test_support::decode::{Field, histogram_fields};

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
    /// Returns `None` for a field whose part follows from its name and labels.
    pub fn of_field(field: Field) -> Option<Part> {
        Some(match field {
            Field::Value | Field::Metadata => return None,
            Field::Count => Part::Count,
            Field::Sum => Part::Sum,
            Field::Min => Part::Min,
            Field::Max => Part::Max,
            Field::Bucket(bound) => Part::bucket(bound),
            Field::Quantile(q) => Part::quantile(q),
        })
    }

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

    pub fn add_histogram(&mut self, series: Series, histogram: &HistogramSnapshot) {
        if series.0.kind == Kind::Explicit && histogram.explicit().is_none() {
            assert!(histogram.is_empty(), "{series:?} has lost its explicit buckets");
        }
        for (field, value) in histogram_fields(histogram) {
            self.add(series, Part::of_field(field).unwrap(), value);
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
        match (label.as_ref(), value.as_ref()) {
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
