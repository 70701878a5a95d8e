//! Label sets, and the checks that a registry applies to names, labels and settings.

pub use crate::labels::{LabelIter, Labels};
pub use crate::registry::definition::{
    canonical_bound, check_buckets, check_label_name, check_label_value, check_metric_name,
};
pub use crate::registry::settings::{check_pattern, check_settings};
pub use crate::registry::{checked_labels, registered_names};
pub use crate::snapshot::series::has_labels;
pub use crate::summary::check_summary;
