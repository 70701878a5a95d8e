//! The messages of Prometheus's client data model, which collectors return and encoders write.
//!
//! With the feature `protobuf`, the messages use the containers of the `protobuf` crate and
//! implement its `Message` trait, without reflection.

#[macro_use]
mod declare;
pub(crate) mod plain;
#[cfg(feature = "protobuf")]
pub(crate) mod wire;

#[cfg(feature = "protobuf")]
use crate::runtime::{Child, ChildView, List, SpecialFields, TypeField, metric_type};
use plain::Empty;
#[cfg(not(feature = "protobuf"))]
use plain::{Child, ChildView, List, SpecialFields, TypeField, metric_type};
use std::cmp::Ordering;

/// The type of a metric.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum MetricType {
    /// A value that only increases.
    #[default]
    COUNTER = 0,
    /// A value that can go up and down.
    GAUGE = 1,
    /// Quantiles, a sum and a count.
    SUMMARY = 2,
    /// A value of unknown type.
    UNTYPED = 3,
    /// Buckets, a sum and a count.
    HISTOGRAM = 4,
}

impl MetricType {
    #[cfg(feature = "protobuf")]
    pub(crate) const ALL: &[Self] =
        &[Self::COUNTER, Self::GAUGE, Self::SUMMARY, Self::UNTYPED, Self::HISTOGRAM];

    #[cfg(feature = "protobuf")]
    pub(crate) fn from_number(number: i32) -> Option<Self> {
        Self::ALL.iter().copied().find(|variant| *variant as i32 == number)
    }

    #[allow(clippy::useless_conversion, reason = "the types differ with version 3 of `protobuf`")]
    fn into_field(self) -> TypeField {
        self.into()
    }
}

message! {
    /// The name and value of a label. Labels are ordered by name.
    LabelPair { 1 name: Option<String>, 2 value: Option<String>, }
}

impl LabelPair {
    text_accessors!(name, get_name set_name has_name clear_name mut_name take_name);
    text_accessors!(value, get_value set_value has_value clear_value mut_value take_value);

    pub(crate) fn from_parts(name: String, value: String) -> LabelPair {
        LabelPair { name: Some(name), value: Some(value), ..LabelPair::default() }
    }
}

impl Eq for LabelPair {}

impl Ord for LabelPair {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl PartialOrd for LabelPair {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

message! {
    /// The value of a gauge.
    Gauge { 1 value: Option<f64>, }
}

impl Gauge {
    number_accessors!(value: f64, get_value set_value has_value clear_value);
}

message! {
    /// The value of a counter.
    Counter { 1 value: Option<f64>, }
}

impl Counter {
    number_accessors!(value: f64, get_value set_value has_value clear_value);
}

message! {
    /// The value of a metric of unknown type.
    Untyped { 1 value: Option<f64>, }
}

impl Untyped {
    number_accessors!(value: f64, get_value set_value has_value clear_value);
}

message! {
    /// One quantile of a summary.
    Quantile { 1 quantile: Option<f64>, 2 value: Option<f64>, }
}

impl Quantile {
    number_accessors!(quantile: f64, get_quantile set_quantile has_quantile clear_quantile);
    number_accessors!(value: f64, get_value set_value has_value clear_value);
}

message! {
    /// The value of a summary.
    Summary { 1 sample_count: Option<u64>, 2 sample_sum: Option<f64>, 3 quantile: List<Quantile>, }
}

impl Summary {
    number_accessors!(sample_count: u64, get_sample_count set_sample_count has_sample_count clear_sample_count);
    number_accessors!(sample_sum: f64, get_sample_sum set_sample_sum has_sample_sum clear_sample_sum);
    list_accessors!(quantile: Quantile, get_quantile set_quantile clear_quantile mut_quantile take_quantile);
}

message! {
    /// The number of a histogram's values up to an inclusive bound.
    Bucket { 1 cumulative_count: Option<u64>, 2 upper_bound: Option<f64>, }
}

impl Bucket {
    number_accessors!(cumulative_count: u64, get_cumulative_count set_cumulative_count has_cumulative_count clear_cumulative_count);
    number_accessors!(upper_bound: f64, get_upper_bound set_upper_bound has_upper_bound clear_upper_bound);
}

message! {
    /// The value of a histogram. The bucket of `+Inf` is optional.
    Histogram { 1 sample_count: Option<u64>, 2 sample_sum: Option<f64>, 3 bucket: List<Bucket>, }
}

impl Histogram {
    number_accessors!(sample_count: u64, get_sample_count set_sample_count has_sample_count clear_sample_count);
    number_accessors!(sample_sum: f64, get_sample_sum set_sample_sum has_sample_sum clear_sample_sum);
    list_accessors!(bucket: Bucket, get_bucket set_bucket clear_bucket mut_bucket take_bucket);
}

message! {
    /// The labels and value of one series. The family's type determines which value field is set.
    Metric {
        1 label: List<LabelPair>,
        2 gauge: Child<Gauge>,
        3 counter: Child<Counter>,
        4 summary: Child<Summary>,
        5 untyped: Child<Untyped>,
        7 histogram: Child<Histogram>,
        6 timestamp_ms: Option<i64>,
    }
}

impl Metric {
    list_accessors!(label: LabelPair, get_label set_label clear_label mut_label take_label);
    child_accessors!(gauge: Gauge, get_gauge set_gauge has_gauge clear_gauge mut_gauge take_gauge);
    child_accessors!(counter: Counter, get_counter set_counter has_counter clear_counter mut_counter take_counter);
    child_accessors!(summary: Summary, get_summary set_summary has_summary clear_summary mut_summary take_summary);
    child_accessors!(untyped: Untyped, get_untyped set_untyped has_untyped clear_untyped mut_untyped take_untyped);
    child_accessors!(histogram: Histogram, get_histogram set_histogram has_histogram clear_histogram mut_histogram take_histogram);
    number_accessors!(timestamp_ms: i64, get_timestamp_ms set_timestamp_ms has_timestamp_ms clear_timestamp_ms);

    /// Creates a series with labels and no value.
    pub fn from_label(label: Vec<LabelPair>) -> Self {
        Metric { label: label.into_iter().collect(), ..Metric::default() }
    }

    /// Creates a series with the value of a gauge and no labels.
    pub fn from_gauge(gauge: Gauge) -> Self {
        let mut metric = Metric::default();
        metric.set_gauge(gauge);
        metric
    }

    /// The value of a counter, a gauge or an untyped metric.
    pub(crate) fn scalar_value(&self, metric_type: MetricType) -> f64 {
        match metric_type {
            MetricType::COUNTER => self.get_counter().value(),
            MetricType::GAUGE => self.get_gauge().value(),
            _ => self.get_untyped().value(),
        }
    }
}

message! {
    /// All series of one name.
    MetricFamily {
        1 name: Option<String>,
        2 help: Option<String>,
        3 type_: Option<TypeField>,
        4 metric: List<Metric>,
    }
}

impl MetricFamily {
    text_accessors!(name, get_name set_name has_name clear_name mut_name take_name);
    text_accessors!(help, get_help set_help has_help clear_help mut_help take_help);
    list_accessors!(metric: Metric, get_metric set_metric clear_metric mut_metric take_metric);
}

/// Defines the accessors of a family's type, whose names differ between versions 0.13 and 0.14.
macro_rules! type_accessors {
    ($get:ident $set:ident $has:ident $clear:ident) => {
        impl MetricFamily {
            /// Returns the type, or [`MetricType::COUNTER`] if it is unset.
            pub fn $get(&self) -> MetricType {
                self.type_.map(metric_type).unwrap_or_default()
            }

            /// Sets the type.
            pub fn $set(&mut self, v: MetricType) {
                self.type_ = Some(v.into_field());
            }

            /// Returns whether the type is set.
            pub fn $has(&self) -> bool {
                self.type_.is_some()
            }

            /// Removes the type.
            pub fn $clear(&mut self) {
                self.type_ = None;
            }
        }
    };
}
type_accessors!(get_field_type set_field_type has_field_type clear_field_type);
type_accessors!(type_ set_type has_type clear_type_);
