//! The types of metric that a derived struct can have as fields.

use super::description::{DynamicLabels, Handles, Leaf, MetricField, Shape};
use crate::record::bundle::BundleField;
use crate::record::family::element::Element;
use crate::{
    Counter, EnumFamily, EnumLabels, FamilyOf, FloatCounter, FloatHistogram, Gauge, Histogram,
    IntGauge, IntHistogram, LabelEnum, Labels, Metric, StateSet, Summary, Timing, UpDownCounter,
};

/// Implements [`MetricField`] for a [`BundleField`], with the given fields of its [`Leaf`].
macro_rules! metric_field {
    ([$($generics:tt)*] $type:ty $(, $field:ident: $value:expr)*) => {
        #[diagnostic::do_not_recommend]
        impl<$($generics)*> MetricField for $type {
            const SHAPE: Shape = Shape::Metric(Leaf { $($field: $value,)* ..Leaf::of::<Self>() });
            #[inline]
            fn from_handles(handles: &mut Handles) -> Self {
                handles.take()
            }
            #[inline]
            fn unregister_all(field: &Self) {
                field.unregister_field();
            }
        }
    };
}

metric_field!([] Counter);
metric_field!([] UpDownCounter);
metric_field!([] Gauge);
metric_field!([] IntGauge);
metric_field!([] Histogram);
metric_field!([] IntHistogram, is_whole: true);
metric_field!([] FloatCounter);
metric_field!([] FloatHistogram);
metric_field!([] Summary);
metric_field!([] Timing, is_timing: true);
metric_field!([S: LabelEnum] StateSet<S>);
metric_field!([M: Metric, L: EnumLabels] EnumFamily<M, L>);
metric_field!([M: Element, L: Labels] FamilyOf<M, L>,
    is_timing: M::IS_TIMING, is_whole: M::IS_WHOLE, dynamic_labels: Some(DynamicLabels::of::<L>()));
