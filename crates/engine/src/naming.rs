//! Label sets, and the checks that a registry applies to names, labels and settings.

pub use crate::declaration::REMAINDER_VALUE;
pub use crate::peaks::check_peaks;
pub use crate::registry::settings::{check_pattern, check_settings};
pub use crate::registry::{checked_labels, registered_names};
#[cfg(feature = "sums")]
pub use crate::worst::check_worst;
pub use tachometer_model::definition::{
    canonical_bound, check_buckets, check_float_bounds, time_unit,
};
pub use tachometer_model::labels::{LabelIter, Labels};
pub use tachometer_model::names::{check_label_name, check_label_value, check_metric_name};
pub use tachometer_model::snapshot::series::has_labels;
pub use tachometer_model::summary::check_summary;
