//! Turns each series of a summary into its [parts](Part), which are what a layout lists.

use crate::Definition;
use crate::registry::edits::Edit;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use tachometer_model::layout::{Labels, Layout, SeriesLayout, ValueSource};
use tachometer_model::summary::{Part, settings_of};

/// The labels of a series' scope, and the series itself without those labels.
pub(super) type ScopedSeries = (Option<Labels>, SeriesLayout);
/// A metric and its series.
pub(super) type Family = (Arc<Definition>, Vec<ScopedSeries>);

fn source_of(part: Part, series: &ValueSource) -> ValueSource {
    let ValueSource::Summary(series, _) = series else { unreachable!("the metric is a summary") };
    ValueSource::Summary(series.clone(), part)
}

/// Replaces each summary among `families`, which are sorted by name, by the families of its parts.
pub(super) fn expand_families(families: Vec<Family>) -> Vec<Family> {
    if families.iter().all(|(definition, _)| settings_of(definition).is_none()) {
        return families;
    }
    let mut by_name = BTreeMap::<String, Family>::new();
    for (summary, series) in families {
        let Some(settings) = settings_of(&summary) else {
            by_name.insert(summary.name.clone(), (summary, series));
            continue;
        };
        for part in Part::all(settings) {
            let definition = part.definition(&summary);
            let family = by_name.entry(definition.name.clone());
            let (_, parts) = family.or_insert_with(|| (Arc::new(definition), Vec::new()));
            parts.extend(series.iter().map(|(scope, whole)| {
                let (labels, source) =
                    (part.labels(settings, &whole.labels), source_of(part, &whole.source));
                (scope.clone(), SeriesLayout { labels, source, ..*whole })
            }));
        }
    }
    by_name.into_values().collect()
}

/// Replaces each edit of a summary by those of its parts. The edits follow the layout `last`.
pub(super) fn expand_edits(edits: Vec<Edit>, last: &Layout) -> Vec<Edit> {
    if edits.iter().all(|edit| settings_of(&edit.definition).is_none()) {
        return edits;
    }
    // A removal cancels an addition with the same address of its labels, which parts do not have.
    let removals = edits.iter().filter(|edit| edit.source.is_none());
    let removed: HashSet<u64> = removals.map(|edit| edit.registration_id).collect();
    // The series of a family must share its definition.
    let mut definitions = HashMap::<String, Arc<Definition>>::new();
    let mut shared = |definition: Definition| {
        let in_layout = last.family(&definition.name).map(|family| &family.definition);
        let known = definitions.get(&definition.name).or(in_layout);
        let known = known.filter(|known| ***known == definition).cloned();
        let shared = known.unwrap_or_else(|| Arc::new(definition));
        definitions.insert(shared.name.clone(), shared.clone());
        shared
    };

    let mut expanded = Vec::with_capacity(edits.len());
    for edit in edits {
        match settings_of(&edit.definition) {
            None => expanded.push(edit),
            Some(_) if edit.source.is_some() && removed.contains(&edit.registration_id) => {}
            Some(settings) => expanded.extend(Part::all(settings).map(|part| Edit {
                definition: shared(part.definition(&edit.definition)),
                scope: edit.scope.clone(),
                labels: part.labels(settings, &edit.labels),
                registration_id: edit.registration_id,
                source: edit.source.as_ref().map(|whole| source_of(part, whole)),
            })),
        }
    }
    expanded
}
