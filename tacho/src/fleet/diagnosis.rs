//! Exports the diagnoses of the health report as the series `fleet_diagnosis`, for Grafana and for
//! other rules.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tachometer::health::DiagnosisReport;
use tachometer::source::{SampleKind, Samples};
use tachometer::{Combine, FamilyOf, Gauge, Registry};
use tachometer_engine::adapter::{declare_combination, giving_way};

use crate::terminal;

const NAME: &str = "fleet_diagnosis";
const HELP: &str = "1 for each faulty node and cause that the firing alerts are attributed to.";

/// The series of the current diagnoses.
#[derive(Debug)]
pub struct DiagnosisSeries {
    /// `None` once the metric has given way to a target's.
    exported: Mutex<Option<Exported>>,
    registry: Registry,
}

#[derive(Debug, Default)]
struct Exported {
    /// Registered with the first diagnosis, by when the targets' metrics are usually known.
    family: Option<FamilyOf<Gauge, [String; 3]>>,
    labels: BTreeSet<[String; 3]>,
}

impl DiagnosisSeries {
    pub fn new(registry: &Registry) -> DiagnosisSeries {
        let exported = Mutex::new(Some(Exported::default()));
        DiagnosisSeries { exported, registry: giving_way(registry) }
    }

    /// Gives up the metric's name if the `samples` of `target` use it for something else. The
    /// diagnoses of another fleet are the same metric.
    pub fn give_way_to(&self, target: &str, samples: &Samples) {
        let mut families = samples.families.iter().filter(|family| family.name == NAME);
        let is_shared = families.all(|family| {
            let has_cause =
                |labels: &[(String, String)]| labels.iter().any(|(name, _)| name == "cause");
            matches!(family.kind, SampleKind::Gauge | SampleKind::Unknown)
                && family.unit.is_empty()
                && family.series.iter().all(|sample| has_cause(&sample.labels))
        });
        if !is_shared && let Some(Exported { family, .. }) = self.exported.lock().take() {
            family.iter().for_each(FamilyOf::unregister);
            terminal::log_line(format_args!(
                "the diagnosis is not exported, because target {target} has its own metric {NAME}; \
                 to get it, rename that metric"
            ));
        }
    }

    /// Exports a series for each of `diagnoses`, and ends the others.
    pub fn record(&self, diagnoses: &[DiagnosisReport]) {
        let mut exported = self.exported.lock();
        let Some(Exported { family, labels }) = &mut *exported else { return };
        if family.is_none() && !diagnoses.is_empty() {
            declare_combination(&self.registry, NAME, Combine::Max);
            // A metric that gives way fails only at the limit on metrics, which the engine reports.
            *family = self
                .registry
                .metric(NAME, HELP)
                .keys(["node", "instance", "cause"])
                .family_of()
                .ok();
        }
        let Some(family) = family else { return };
        let current = diagnoses.iter().map(|diagnosis| {
            let [node, instance] = [&diagnosis.node, &diagnosis.instance].map(Option::clone);
            [node.unwrap_or_default(), instance.unwrap_or_default(), diagnosis.cause.clone()]
        });
        let previous = std::mem::replace(labels, current.collect());
        for ended in previous.difference(labels) {
            family.remove(ended.each_ref().map(String::as_str));
        }
        for values in &*labels {
            family.at(values.each_ref().map(String::as_str)).set(1.0);
        }
    }
}
