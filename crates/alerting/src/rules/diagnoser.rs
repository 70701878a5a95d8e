//! [`Diagnoser`]: all that the rule engine asks about the systems behind the built-in rules.

use super::alert::Alert;
use super::rule_state::GroupState;
use std::any::Any;
use std::collections::HashSet;
use std::fmt::Debug;
use tachometer_query::Labels;
use tachometer_query::bound::Reading;

/// Knows the systems that the rules of bundles watch, and explains their alerts.
///
/// The engine calls [`load`](Self::load) with each new set of rules. In each evaluation, it then calls
/// [`prepare`](Self::prepare), [`undecided`](Self::undecided) and [`annotate`](Self::annotate), in this order.
pub(crate) trait Diagnoser: Any + Debug + Send + Sync {
    /// Reads the settings that new `groups` record, and may rewrite their expressions.
    fn load(&mut self, groups: &mut [GroupState]);

    /// Looks at the source before the rules do. Returns `true` if they must be loaded again.
    fn prepare(&mut self, groups: &[GroupState], reading: &mut Reading<'_>) -> bool;

    /// Returns the labels of those `alerts` of a built-in page that must not end for lack of a result.
    fn undecided(&self, alerts: &[&Alert]) -> HashSet<Labels>;

    /// Changes the annotations of the active alerts. Each item has an alert's labels first.
    fn annotate(&mut self, alerts: Vec<(&Labels, &mut Labels)>, reading: &mut Reading<'_>);

    /// Returns why the last call of [`annotate`](Self::annotate) failed.
    fn error(&self) -> Option<&str>;

    /// Returns the memory of its own bindings, which share a budget with those of the rules.
    fn binding_bytes(&self) -> usize;

    /// Returns a metric whose presence shows that the metric `name` may appear later, and is no typo.
    fn announced_by(&self, name: &str) -> Option<&'static str>;

    /// Returns the queries that it runs for the alerts of `groups`, so that a history keeps their series.
    #[cfg(feature = "history")]
    fn queries(&self, groups: &[GroupState]) -> Vec<tachometer_query::Query>;

    /// Sets whether the history has no room for some of those series.
    #[cfg(feature = "history")]
    fn set_lacks_series(&mut self, lacks_series: bool);

    /// Returns the alert that fires while the history has no room for the series of pages.
    #[cfg(feature = "history")]
    fn shortage_alert(&self) -> super::recipes::Recipe;
}
