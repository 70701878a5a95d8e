//! The `[worst]` section.

use super::Span;
use super::schema::{Table as _, settings};
use std::collections::BTreeMap;
use tachometer_engine::naming::check_worst;
use tachometer_engine::runtime::{DEFAULT_WORST_HANDOVER, DEFAULT_WORST_HOLD, configure_worst};
use tachometer_engine::{Combine, Error, Worst};

settings! {
    /// The `[worst]` section: ranks the values of a label by a metric, such as Raft groups by their
    /// commit latency. Separate series are exported only for the worst values, and the series of
    /// all other values are combined into a remainder. See [`Worst`].
    pub struct WorstConfig {
        /// The label whose values are ranked. If unset, every series is exported.
        pub label: Option<String>,
        /// The number of label values to export separately.
        pub count: usize = 10,
        /// The affected metrics, as names or prefixes followed by `*`. An empty list selects all
        /// metrics that have the label, except tachometer's own.
        pub metrics: Vec<String>,
        /// The metric to rank by: a gauge's value, a counter's rate or a histogram's 99th
        /// percentile. The default is the ranking metric that a registered bundle declares, such as
        /// Raft's commit latency.
        pub by: Option<String>,
        /// Whether the lowest value of `by` is the worst.
        pub lowest: bool,
        /// Whether label values with a pending or firing alert rank as the worst.
        pub alerts_first: bool = true,
        /// How long a selected label value keeps the worst rank that it has reached.
        pub hold: Span = Span(DEFAULT_WORST_HOLD),
        /// How long the exported counters of a label value stay unchanged after that value enters
        /// or leaves the selection. With several scrapers, use at least their longest interval. See
        /// [`Worst::handover`].
        pub handover: Span = Span(DEFAULT_WORST_HANDOVER),
        /// How gauges are combined in the remainder, by name or prefix: `sum`, `max`, `min` or
        /// `omit`.
        pub combine: BTreeMap<String, String>,
    }
}

impl WorstConfig {
    /// Applies these settings to all engines that this process starts afterwards. If `label` is
    /// set, these settings replace the ones passed to `EngineBuilder::export_worst`.
    ///
    /// # Errors
    /// Returns an error if a setting is invalid.
    pub fn apply(&self) -> Result<(), Error> {
        self.to_worst().map(configure_worst)
    }

    /// Validates this section and converts it. Returns `None` if no label is set.
    pub(super) fn to_worst(&self) -> Result<Option<Worst>, Error> {
        let invalid = |setting, reason: String| Err(Error::InvalidSetting { setting, reason });
        let Some(label) = &self.label else {
            let reason = "has no effect without a label; add one, such as `label = \"group\"`";
            return match self.non_default_keys().first() {
                Some(key) => invalid(key, reason.to_owned()),
                None => Ok(None),
            };
        };

        let worst = Worst::new(label, self.count).metrics(&self.metrics);
        let worst =
            worst.alerts_first(self.alerts_first).hold(self.hold.0).handover(self.handover.0);
        let mut worst = match (&self.by, self.lowest) {
            (Some(metric), false) => worst.by(metric),
            (Some(metric), true) => worst.by_lowest(metric),
            (None, false) => worst,
            (None, true) => return invalid("lowest", "needs a metric in `by`".to_owned()),
        };

        for (pattern, mode) in &self.combine {
            let mode = match mode.as_str() {
                "sum" => Combine::Sum,
                "max" => Combine::Max,
                "min" => Combine::Min,
                "omit" => Combine::Omit,
                _ => {
                    let expected = r#"expected "sum", "max", "min" or "omit""#;
                    return invalid("combine", format!("{pattern} has {mode:?}; {expected}"));
                }
            };
            worst = worst.combine(pattern, mode);
        }
        check_worst(&worst).map(|()| Some(worst))
    }
}
