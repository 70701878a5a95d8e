//! The setting that exports only the worst values of a label, and combines the others into a
//! remainder.

use crate::declaration::{Bundle, Combine, Series};
use crate::registry::settings::{
    check_pattern, error_in_setting, matches_pattern, narrowest_match,
};
use crate::{Error, Kind};
use std::sync::Arc;
use std::time::Duration;
use tachometer_model::names::{check_label_name, check_metric_name};
use tachometer_support::sync::ForkLock;

/// The default for [`Worst::hold`].
pub const DEFAULT_WORST_HOLD: Duration = Duration::from_secs(5 * 60);
/// The default for [`Worst::handover`].
pub const DEFAULT_WORST_HANDOVER: Duration = Duration::from_secs(30);
/// The label that only the series of the remainder have.
pub(crate) const REMAINDER_LABEL: &str = "remainder";

/// Exports only the worst values of a label, such as the ten slowest of 10,000 Raft groups, and
/// combines the others into a remainder. Requires the `sums` feature.
///
/// Pass it to [`EngineBuilder::export_worst`](crate::EngineBuilder::export_worst). It applies to
/// `/metrics` and to push targets. Snapshots, the history, rules and queries keep every series.
///
/// ```
/// use tachometer::{Combine, Engine, Registry, Worst};
/// let worst = Worst::new("queue", 10).by("queue_length").combine("queue_length", Combine::Sum);
/// let engine = Engine::builder().registry(&Registry::new()).export_worst(worst).start()?;
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// # Selection
///
/// Each value of the label is a *group*. Groups with an alert in this process come first: critical
/// alerts, then other firing alerts, then pending ones. After that they are ranked [by](Self::by) a
/// metric. A selected group keeps its worst rank for the [hold](Self::hold) time, and loses its
/// place only to a group with a more urgent alert, or with a value that is over 25 % worse.
///
/// A group with a firing alert always takes the place of a group whose alerts have resolved. A
/// group that is clearly worse does not wait for the hold time either. It replaces a selected group
/// if both of these are true for 10 seconds and two exports:
///
/// - Its value is over 25 % worse than the selected group's current value.
/// - It is among the worst `count` groups, or is four times as bad as the selected group.
///
/// A rate or a percentile covers at least 10 seconds. So a recovery of the selected groups can take
/// up to 20 seconds, or two exports, to show in their values.
///
/// Without a metric to rank by, groups are ranked by their alerts and then by name, and a warning
/// is logged. Each listener and each push target makes its own selection.
///
/// # Exported series
///
/// | Labels | Counters and histograms | Gauges |
/// |---|---|---|
/// | `group="orders/7"` | what the group has recorded while selected | its value |
/// | `group="(other)", remainder="true"` | what groups have recorded while not selected | the [combined](Combine) values of the other groups |
/// | `group="(other)", remainder="until 1800000000"` | the final values of groups that have left the selection | |
///
/// Every update is counted in exactly one series, so the series add up to the true totals, and so
/// do their increases. No counter or histogram decreases. An `until` series is constant: when
/// another group leaves, a new series with a later Unix time in its label replaces it. A group that
/// is selected again after its series was removed starts a new series at zero.
///
/// Summaries cannot be combined, so they keep the label. A troubled Raft group that is not selected
/// still exports the few gauges that tell an outage from a node that is cut off.
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct Worst {
    pub(crate) label: String,
    pub(crate) count: usize,
    metrics: Vec<String>,
    /// The metric to rank by, and whether its lowest value is the worst.
    by: Option<(String, bool)>,
    pub(crate) alerts_first: bool,
    pub(crate) hold: Duration,
    pub(crate) handover: Duration,
    /// The arguments of each call to [`Worst::combine`].
    combined: Vec<(String, Combine)>,
}

impl Worst {
    /// Exports the `count` worst values of `label`.
    pub fn new(label: impl Into<String>, count: usize) -> Worst {
        Worst {
            label: label.into(),
            count,
            metrics: Vec::new(),
            by: None,
            alerts_first: true,
            hold: DEFAULT_WORST_HOLD,
            handover: DEFAULT_WORST_HANDOVER,
            combined: Vec::new(),
        }
    }

    /// Restricts the setting to these metrics. Each entry is a name, or a prefix followed by `*`.
    /// The default is every metric with the label, except tachometer's own.
    pub fn metrics(mut self, patterns: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.metrics.extend(patterns.into_iter().map(Into::into));
        self
    }

    /// Ranks groups by `metric`, highest first: by the value of a gauge, the rate of a counter, or
    /// the 99th percentile of a histogram's recent values. If a group has several series, the worst
    /// gauge value is used, and counters and histograms are summed.
    ///
    /// The default is the metric that a registered bundle [declares](Series::ranks). For Raft, that
    /// is the commit latency.
    pub fn by(mut self, metric: impl Into<String>) -> Self {
        self.by = Some((metric.into(), false));
        self
    }

    /// Like [`by`](Self::by), but the lowest value is the worst.
    pub fn by_lowest(mut self, metric: impl Into<String>) -> Self {
        self.by = Some((metric.into(), true));
        self
    }

    crate::setters! {
        /// Sets whether groups with a pending or firing alert come first. The default is `true`.
        alerts_first(enabled: bool) => alerts_first;
        /// Sets how long a selected group keeps its worst rank. The default is five minutes.
        hold(time: Duration) => hold;
        /// Sets how long a group's counters and histograms stay at zero after it is selected, and
        /// at their final values after it leaves. Meanwhile its updates count in the remainder.
        ///
        /// PromQL's `rate` ignores what happens before the first sample of a series and after the
        /// last, so every scraper must see both the zero and the final value. A single scraper or a
        /// push target always does. If several scrapers use one listener, set this time to at
        /// least their longest scrape interval. The default is 30 seconds.
        handover(time: Duration) => handover;
    }

    /// Sets how the gauges that match `pattern` are combined, overriding their
    /// [declaration](Series::combined). A pattern is a name, or a prefix followed by `*`. The
    /// longest matching pattern applies. It also applies when an export drops a label.
    pub fn combine(mut self, pattern: impl Into<String>, how: Combine) -> Self {
        self.combined.push((pattern.into(), how));
        self
    }

    /// Whether the setting applies to the metric `name`; see [`Worst::metrics`].
    pub(crate) fn covers(&self, name: &str) -> bool {
        match &self.metrics[..] {
            [] => !name.starts_with("tachometer_"),
            patterns => patterns.iter().any(|pattern| matches_pattern(pattern, name)),
        }
    }

    /// Returns the metric to rank by, and whether its lowest value is the worst. A metric that a
    /// bundle declares for ranking is used only if `exists` returns `true` for its name.
    pub(crate) fn ranked_by<'a>(
        &'a self,
        bundles: &'a [Arc<Bundle>],
        exists: impl Fn(&str) -> bool,
    ) -> Option<(&'a str, bool)> {
        if let Some((name, is_low_worse)) = &self.by {
            return Some((name, *is_low_worse));
        }
        let mut declared = declared_series(bundles).filter(|series| series.is_ranking());
        let series = declared
            .find(|series| self.covers(series.full_name()) && exists(series.full_name()))?;
        Some((series.full_name(), series.is_low_worse()))
    }

    /// Returns how the gauge `name` is combined according to [`Worst::combine`].
    pub(crate) fn combination(&self, name: &str) -> Option<Combine> {
        narrowest_match(&self.combined, name)
    }
}

/// Returns the declarations of all metrics in `bundles`.
pub(crate) fn declared_series(bundles: &[Arc<Bundle>]) -> impl Iterator<Item = &Series> {
    bundles.iter().flat_map(|bundle| bundle.series())
}

/// How urgent an alert is, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Its condition holds, but not yet for long enough.
    Pending,
    /// It is firing.
    Firing,
    /// It is firing, and its severity is critical or higher.
    Critical,
}

/// Provides the alerts by which [`Worst`] ranks groups.
pub trait ActiveAlerts: Send + Sync {
    /// Calls `visit` with the value of `label` in each pending or firing alert that has this label.
    /// This method must not wait for the rules to be evaluated.
    fn visit(&self, label: &str, visit: &mut dyn FnMut(&str, Urgency));
}

/// Checks the names and patterns of `worst`.
///
/// # Errors
/// Returns an error that names the invalid setting.
pub fn check_worst(worst: &Worst) -> Result<(), Error> {
    // The label may be on a histogram, so apply the rules for histograms, which also reject `le`.
    check_label_name(&worst.label, Kind::Histogram).map_err(error_in_setting("label"))?;
    if worst.label == REMAINDER_LABEL {
        let reason = format!("{REMAINDER_LABEL:?} marks the combined series; choose another label");
        return Err(Error::InvalidSetting { setting: "label", reason });
    }
    for pattern in &worst.metrics {
        check_pattern(pattern).map_err(error_in_setting("metrics"))?;
    }
    if let Some((name, _)) = &worst.by {
        check_metric_name(name).map_err(error_in_setting("by"))?;
    }
    for (pattern, _) in &worst.combined {
        check_pattern(pattern).map_err(error_in_setting("combine"))?;
    }
    Ok(())
}

/// The setting of [`configure_worst`].
static CONFIGURED: ForkLock<Option<Worst>> = ForkLock::new(None);

/// Applies `worst` to all engines that this process starts afterwards, in place of their own
/// setting. With `None`, engines use their own setting again.
pub fn configure_worst(worst: Option<Worst>) {
    *CONFIGURED.lock() = worst;
}

/// Returns the setting of [`configure_worst`], or else an engine's `own`, if it is valid.
pub(crate) fn effective_worst(own: Option<Worst>) -> Result<Option<Worst>, Error> {
    let worst = CONFIGURED.lock().clone().or(own);
    worst.as_ref().map_or(Ok(()), check_worst)?;
    Ok(worst)
}
