//! Encodes a Pushgateway grouping key as a URL path
//! (<https://github.com/prometheus/pushgateway#url>).

use tachometer_engine::Kind;
use tachometer_engine::naming::check_label_name;
use tachometer_net::url::{Url, base64, percent_encode};

/// A grouping key as pairs of label name and value: `job`, followed by the other labels.
#[derive(Clone, Debug)]
pub(super) struct GroupingKey(pub(super) Vec<(String, String)>);

impl GroupingKey {
    /// Appends the group's path to the gateway's URL.
    ///
    /// # Errors
    ///
    /// Returns an error if `base` or a label is invalid.
    pub(super) fn append_to(&self, mut base: Url) -> Result<Url, String> {
        if base.query.is_some() {
            return Err("a Pushgateway's URL must not have a query".to_owned());
        }
        base.path.truncate(base.path.trim_end_matches('/').len());
        if base.path.contains("/metrics/job") {
            let reason = "give the gateway's URL without /metrics/job, because the group is \
                          appended automatically";
            return Err(reason.to_owned());
        }

        base.path.push_str("/metrics");
        for (index, (name, value)) in self.0.iter().enumerate() {
            if check_label_name(name, Kind::Gauge).is_err() {
                return Err(format!("{name:?} is not a valid label name"));
            }
            if self.0[..index].iter().any(|(other, _)| other == name) {
                return Err(format!("the label {name:?} is given twice"));
            }
            if value.is_empty() && index == 0 {
                return Err("the job must not be empty".to_owned());
            }

            base.path.push('/');
            base.path.push_str(name);
            if value.is_empty() {
                // A path segment cannot be empty, so an empty value is written as a lone `=`.
                base.path.push_str("@base64/=");
            } else if value.contains('/') || matches!(value.as_str(), "." | "..") {
                // These values need Base64. A slash ends the segment even if it is percent-encoded,
                // and `.` and `..` would be read as relative paths.
                base.path.push_str("@base64/");
                base64(value.as_bytes(), &mut base.path);
            } else {
                base.path.push('/');
                percent_encode(value, &mut base.path);
            }
        }
        Ok(base)
    }
}
