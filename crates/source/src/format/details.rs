//! What a text response says that its samples do not show.

use super::line::Line;
use crate::SampleKind;
use foldhash::fast::RandomState;
use std::collections::{BTreeSet, HashMap};

/// The declarations of a text response, and how it spells its bounds and quantiles.
#[derive(Debug, Default)]
pub struct Details {
    /// The name and type of each family that has a `# TYPE` line, but no samples.
    pub empty_families: Vec<(String, SampleKind)>,
    /// By the name of a sample, the values of `le` if it is a bucket, and otherwise of `quantile`.
    pub spellings: HashMap<String, BTreeSet<String>, RandomState>,
}

impl Details {
    pub(super) fn add_spelling(&mut self, line: &Line<'_>) {
        let label = if line.name.ends_with("_bucket") { "le" } else { "quantile" };
        let Some((_, text)) = line.labels.iter().find(|(name, _)| name == label) else { return };
        if !self.spellings.get(&*line.name).is_some_and(|known| known.contains(text)) {
            self.spellings.entry(line.name.to_string()).or_default().insert(text.clone());
        }
    }
}
