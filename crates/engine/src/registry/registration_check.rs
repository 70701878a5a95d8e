//! Predicts whether a registration will be refused, so that a set of metrics can be refused before
//! any of them is exported.

use super::series_labels::SeriesLabels;
use super::{MetricFamily, Registry, checked_labels};
use crate::declaration::Label;
use crate::options::Encoding;
use crate::{Definition, Error};
use tachometer_model::definition::DefinitionExt as _;

impl Registry {
    /// Checks a metric without registering it, and returns whether this scope already has it.
    /// `encodings` is `None` unless the metric is a family with dynamic labels.
    ///
    /// A registration that passes can still fail: another thread may take the name first, the
    /// process may lack slots, or only some series of an enum family may exist.
    pub(crate) fn check_registration(
        &self,
        definition: &Definition,
        labels: &[Label],
        encodings: Option<&[Encoding]>,
    ) -> Result<bool, Error> {
        definition.check()?;
        let names: Vec<&str> = labels.iter().map(|label| label.name.as_str()).collect();
        let overflow = encodings.map(|_| "overflow");
        let all_names = names.iter().copied().chain(overflow);
        self.checked_own_labels(all_names.map(|name| (name, "")), definition)?;
        // The series of an enum family are registered together, so the first stands for all.
        let mut first_series = Vec::new();
        for label in labels {
            let value = label.values.and_then(<[_]>::first).unwrap_or(&"");
            first_series.push((label.name.clone(), (*value).to_owned()));
        }
        let first_series = checked_labels(first_series, definition.kind)?;

        self.inner.with_tables(|tables| {
            // Imported metrics, and those that give way, would be displaced.
            let stays = |family: &&MetricFamily| {
                !family.is_imported && tables.family_giving_way(&family.definition).is_none()
            };
            let family = tables.families.get(&definition.name);
            let mut others = family.into_iter().chain(tables.sample_name_owners(definition));
            if let Some(other) = others.find(stays)
                && !other.definition.is_same_metric(definition)
            {
                let existing = other.definition.to_string();
                return Err(Error::Conflict { existing, refused: definition.to_string() });
            }
            let is_reused = |family: &&MetricFamily| {
                if stays(family) {
                    family.definition.is_same_metric(definition)
                } else {
                    *family.definition == *definition && !tables.is_placeholder(family)
                }
            };
            let Some(family) = family.filter(is_reused) else {
                return Ok(false);
            };
            let Some(encodings) = encodings else {
                let labels = SeriesLabels::new(&self.scope, &first_series);
                return Ok(family.live_series(labels).is_some());
            };
            match family.dynamic_families.get((&self.scope).into()) {
                Some(entry) => entry.family.check_same_labels(&names, encodings).map(|()| true),
                None => Ok(false),
            }
        })
    }
}
