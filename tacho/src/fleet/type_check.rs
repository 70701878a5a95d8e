//! Checks the metric types that a scrape target reports against the types in the catalogue, which
//! declares tachometer's ready-made bundles of metrics.
//!
//! An engine keeps the first definition that it sees for each name. If the first target to be
//! scraped reported the wrong type for a metric, the engine would reject that metric from all
//! correct targets. Series of the wrong type are therefore dropped and counted before they reach
//! the engine.

use std::collections::HashMap;
use std::sync::Arc;

use tachometer::declare::Bundle;
use tachometer::source::{PollLimits, SampleKind, Samples, Source, SourceError};
use tachometer::{Counter, Kind};
use tachometer_engine::diagnostics::{Condition, Level};

/// The declared type of each metric name.
#[derive(Clone, Debug, Default)]
pub struct DeclaredTypes(Arc<HashMap<String, Kind>>);

impl DeclaredTypes {
    /// Collects the types of the metrics that `bundles` record. Series that a recording rule
    /// derives from an expression are skipped.
    pub fn from_bundles<'a>(bundles: impl IntoIterator<Item = &'a Bundle>) -> Self {
        let series = bundles.into_iter().flat_map(|bundle| bundle.series());
        let recorded = series.filter(|series| series.expression().is_none());
        Self(Arc::new(
            recorded.map(|series| (series.full_name().to_owned(), series.kind())).collect(),
        ))
    }

    /// Returns `reported_kind`, except that an untyped metric that is declared as a counter becomes
    /// a counter. Targets report some counters as untyped, because OpenMetrics can mark a metric as
    /// a counter only if its name ends in `_total`.
    fn infer_kind(&self, name: &str, reported_kind: SampleKind) -> SampleKind {
        match (reported_kind, self.0.get(name)) {
            (SampleKind::Unknown, Some(Kind::Counter)) => SampleKind::Counter,
            _ => reported_kind,
        }
    }

    /// Returns whether a target may report `name` with this type.
    fn allows(&self, name: &str, reported_kind: SampleKind) -> bool {
        let is_number = matches!(reported_kind, SampleKind::Gauge | SampleKind::Unknown);
        match self.0.get(name) {
            None => true,
            Some(Kind::Counter) => matches!(reported_kind, SampleKind::Counter),
            Some(Kind::Histogram) => matches!(reported_kind, SampleKind::Histogram),
            Some(Kind::Gauge | Kind::UpDownCounter) => is_number,
            Some(Kind::Info) => is_number || reported_kind == SampleKind::Info,
            Some(Kind::StateSet) => is_number || reported_kind == SampleKind::StateSet,
            // Types added later are not checked.
            Some(_) => true,
        }
    }
}

/// A source whose samples are checked against the declared types.
pub struct TypeCheckedSource {
    pub source: Box<dyn Source>,
    pub declared_types: DeclaredTypes,
    /// Counts the series that were dropped for a conflicting type.
    pub conflicting_series: Counter,
    /// Logs the problem and shows it in the health report while any series conflicts.
    pub condition: Condition,
    /// Records failed polls. This is done here, because a poll's own error is not reported if it
    /// arrives after the timeout.
    pub failures: super::replicas::Failures,
    /// Adds the age of samples that have timestamps.
    pub(super) relayed: super::relayed::Relayed,
    pub(super) environment: super::environment::Environment,
    /// Gives way if the target has a metric of the same name.
    pub(super) diagnoses: Arc<super::diagnosis::DiagnosisSeries>,
}

impl std::fmt::Debug for TypeCheckedSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TypeCheckedSource")
            .field("source", &self.source.name())
            .finish_non_exhaustive()
    }
}

impl Source for TypeCheckedSource {
    fn name(&self) -> &str {
        self.source.name()
    }

    fn poll(&mut self, limits: &PollLimits) -> Result<Samples, SourceError> {
        let result = self.source.poll(limits);
        self.failures.record(result.as_ref().err());
        let mut samples = result?;
        self.diagnoses.give_way_to(self.source.name(), &samples);
        self.relayed.add_ages(&mut samples, self.environment.now_ms());
        let mut first_conflict = None;
        samples.families.retain_mut(|family| {
            family.kind = self.declared_types.infer_kind(&family.name, family.kind);
            let is_allowed = self.declared_types.allows(&family.name, family.kind);
            if !is_allowed {
                self.conflicting_series.add(family.series.len() as u64);
                first_conflict.get_or_insert_with(|| family.name.clone());
            }
            is_allowed
        });
        match first_conflict {
            None => self.condition.clear(),
            Some(metric) => {
                let reason = "its type differs from that in the catalogue; rename it at the target";
                let message =
                    format!("target {}: {metric} is left out: {reason}", self.source.name());
                self.condition.raise(Level::Warn, message);
            }
        }
        Ok(samples)
    }

    fn is_distinct(&self) -> bool {
        self.source.is_distinct()
    }
}

#[cfg(test)]
mod tests {
    use tachometer::catalogue;

    use super::*;

    #[test]
    fn a_type_that_conflicts_with_the_declaration_is_rejected() {
        let declared_types = DeclaredTypes::from_bundles(&catalogue::declarations());
        assert!(declared_types.allows("raft_commit_latency_seconds", SampleKind::Histogram));
        assert!(!declared_types.allows("raft_commit_latency_seconds", SampleKind::Gauge));
        assert!(declared_types.allows("raft_current_term", SampleKind::Unknown));
        assert!(!declared_types.allows("raft_current_term", SampleKind::Counter));
        assert!(declared_types.allows("anything", SampleKind::Summary));
        let infer_kind = |name| declared_types.infer_kind(name, SampleKind::Unknown);
        assert_eq!(infer_kind("allsource_websocket_messages_sent"), SampleKind::Counter);
        assert_eq!(infer_kind("raft_current_term"), SampleKind::Unknown);
    }
}
