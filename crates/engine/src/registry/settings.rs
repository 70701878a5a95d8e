//! A registry's defaults for metrics that do not specify their own: the precision of histograms,
//! and the maximum number of series in a family.
//!
//! The settings become final when the first histogram or family reads them, because the bucket
//! layout must never change once a handle has recorded with it. The first read happens under the
//! registry's lock, so all reads return the same settings.

use crate::Error;
use crate::limits::{DEFAULT_FAMILY_LIMIT, MAX_FAMILY_LIMIT};
use tachometer_model::definition::check_buckets;
use tachometer_model::names::check_metric_name;
use tachometer_model::{Buckets, Precision};

/// Defaults and overrides for the metrics of a [`Registry`](crate::Registry); see
/// [`Registry::configure`](crate::Registry::configure).
///
/// ```
/// use tachometer::{Precision, Registry, RegistrySettings};
/// let registry = Registry::new();
/// let settings = RegistrySettings::new()
///     .precision(Precision::Three)
///     .precision_of("raft_*", Precision::One)
///     .family_limit(5_000);
/// registry.configure(settings)?;
/// registry.histogram("raft_batch_commands", "Commands per batch.")?; // one significant figure
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
#[must_use = "the settings have no effect until they are passed to `Registry::configure`"]
pub struct RegistrySettings {
    precision: Precision,
    /// The precision for each name pattern, in the order in which the patterns were given.
    precisions: Vec<(String, Precision)>,
    /// The exported bounds for each name pattern.
    pub(super) buckets: Vec<(String, Buckets)>,
    pub(super) family_limit: Option<usize>,
}

impl Default for RegistrySettings {
    fn default() -> Self {
        Self::new()
    }
}

impl RegistrySettings {
    /// Creates the default settings: two significant figures, and [`DEFAULT_FAMILY_LIMIT`] series
    /// per family.
    pub const fn new() -> Self {
        RegistrySettings {
            precision: Precision::Two,
            precisions: Vec::new(),
            buckets: Vec::new(),
            family_limit: None,
        }
    }

    /// Sets the precision of histograms that do not specify their own.
    pub fn precision(mut self, precision: Precision) -> Self {
        self.precision = precision;
        self
    }

    /// Sets the precision of the histograms that match `pattern`, overriding their own setting.
    ///
    /// A pattern is a full metric name, or a prefix followed by `*`, such as `raft_*`. A full name
    /// takes precedence over a prefix, and a longer prefix over a shorter one. If a pattern is
    /// given twice, the later setting applies.
    pub fn precision_of(mut self, pattern: impl Into<String>, precision: Precision) -> Self {
        let pattern = pattern.into();
        self.precisions.retain(|(other, _)| *other != pattern);
        self.precisions.push((pattern, precision));
        self
    }

    /// Sets the exported bounds of the histograms that match `pattern`, overriding their own
    /// setting. See [`RegistrySettings::precision_of`] for the syntax of patterns. Use this to
    /// choose bounds for histograms that an adapter or a library registers.
    ///
    /// This applies to every kind of histogram that is registered afterwards, with or without
    /// labels. Histograms of the `prometheus` packages, and those that are read from elsewhere,
    /// keep their bounds. With a negative bound, a histogram is exported as a float histogram.
    pub fn buckets_of(mut self, pattern: impl Into<String>, bounds: &[f64]) -> Self {
        let pattern = pattern.into();
        self.buckets.retain(|(other, _)| *other != pattern);
        self.buckets.push((pattern, Buckets::of_any_sign(bounds)));
        self
    }

    /// Sets the series limit of families with run-time labels that do not specify their own. The
    /// maximum is [`MAX_FAMILY_LIMIT`].
    pub fn family_limit(mut self, series: usize) -> Self {
        self.family_limit = Some(series);
        self
    }

    /// Returns the precision of the histogram `name`. A matching pattern overrides the histogram's
    /// `explicit` setting, which overrides the default.
    pub(super) fn precision_for(&self, name: &str, explicit: Option<Precision>) -> Precision {
        narrowest_match(&self.precisions, name).or(explicit).unwrap_or(self.precision)
    }
}

/// The value of the narrowest pattern that matches `name`: the full name, or else the longest
/// prefix.
pub(crate) fn narrowest_match<T: Copy>(by_pattern: &[(String, T)], name: &str) -> Option<T> {
    let matches = by_pattern.iter().filter(|(pattern, _)| matches_pattern(pattern, name));
    matches.max_by_key(|(pattern, _)| (pattern == name, pattern.len())).map(|(_, value)| *value)
}

/// Checks settings without applying them.
///
/// # Errors
/// Returns an error if a pattern or its bounds are invalid, or the series limit is out of range.
pub fn check_settings(settings: &RegistrySettings) -> Result<(), Error> {
    let RegistrySettings { precisions, buckets, family_limit, .. } = settings;
    for (pattern, _) in precisions {
        check_pattern(pattern)?;
    }
    for (pattern, buckets) in buckets {
        check_pattern(pattern).map_err(error_in_setting("buckets_of"))?;
        check_buckets(*buckets, pattern)?;
    }
    let family_limit = family_limit.unwrap_or(DEFAULT_FAMILY_LIMIT);
    if !(1..=MAX_FAMILY_LIMIT).contains(&family_limit) {
        let reason = format!("{family_limit} is not between 1 and {MAX_FAMILY_LIMIT}");
        return Err(Error::InvalidSetting { setting: "family_limit", reason });
    }
    Ok(())
}

/// Checks a pattern of [`RegistrySettings::precision_of`].
pub fn check_pattern(pattern: &str) -> Result<(), Error> {
    let prefix = pattern.strip_suffix('*');
    if prefix == Some("") || check_metric_name(prefix.unwrap_or(pattern)).is_ok() {
        return Ok(());
    }
    let reason = format!(
        "{pattern:?} is neither a metric name nor a prefix followed by '*', such as raft_*"
    );
    Err(Error::InvalidSetting { setting: "precision_of", reason })
}

/// Whether `name` matches `pattern`, which is a name or a prefix followed by `*`.
pub(crate) fn matches_pattern(pattern: &str, name: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == pattern,
    }
}

/// Returns a function that converts the error for an invalid name or pattern into an
/// `Error::InvalidSetting` for `setting`.
pub(crate) fn error_in_setting(setting: &'static str) -> impl Fn(Error) -> Error {
    move |error| match error {
        Error::InvalidSetting { reason, .. } => Error::InvalidSetting { setting, reason },
        other => Error::InvalidSetting { setting, reason: other.to_string() },
    }
}

/// The settings of a registry, and whether they can still be changed.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(super) configured: RegistrySettings,
    /// The name of the first metric that depended on the settings. `None` while they can change.
    pub(super) finalized_by: Option<String>,
}

impl Settings {
    /// Returns the settings and makes them final, because the metric `name` depends on them.
    pub(super) fn finalize(&mut self, name: &str) -> &RegistrySettings {
        self.finalized_by.get_or_insert_with(|| name.to_owned());
        &self.configured
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_narrowest_pattern_overrides_the_metric_which_overrides_the_default() {
        let settings = RegistrySettings::new()
            .precision(Precision::Three)
            .precision_of("raft_*", Precision::One)
            .precision_of("raft_log_*", Precision::Two)
            .precision_of("raft_log_entries", Precision::Three)
            .precision_of("raft_*", Precision::One);
        assert_eq!(settings.precision_for("raft_commit", Some(Precision::Three)), Precision::One);
        assert_eq!(settings.precision_for("raft_log_bytes", None), Precision::Two);
        assert_eq!(settings.precision_for("raft_log_entries", None), Precision::Three);
        assert_eq!(settings.precision_for("draft_log", Some(Precision::One)), Precision::One);
        assert_eq!(settings.precision_for("other", None), Precision::Three);
    }

    #[test]
    fn an_invalid_pattern_is_reported_for_its_own_setting() {
        let error = check_settings(&RegistrySettings::new().buckets_of("a*b", &[1.0])).unwrap_err();
        assert!(matches!(error, Error::InvalidSetting { setting: "buckets_of", .. }), "{error}");
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        for good in ["*", "raft_*", "raft", "a:b"] {
            check_pattern(good).unwrap();
        }
        for bad in ["", "raft_*_seconds", "**", "9*", "a b", "ra-ft"] {
            let error = check_pattern(bad).unwrap_err().to_string();
            assert!(error.contains("raft_*"), "{bad}: {error}");
        }
    }
}
