//! Generates dashboards, rule files and a scrape configuration from tachometer's bundles. A bundle
//! is a set of metrics that is declared together with its panels and alerts.
//!
//! Applications use this module through `tachometer::generate`, whose documentation gives an
//! overview. That module does not re-export [`add_matchers`], [`alertmanager_config`] and
//! [`draw_expected_latency`], which are for `tacho`.

mod alertmanager;
mod built_in;
mod dashboard;
mod filter;
mod name;
mod panel;
mod scrape;

pub use alertmanager::alertmanager_config;
pub use built_in::grafana;
pub use dashboard::{Dashboard, draw_expected_latency};
pub use scrape::{Scrape, ScrapeError};

use crate::rules::RuleFile;
use crate::rules::recipes::RecipeError;
pub use filter::add_matchers;
use name::Name;
use std::collections::HashSet;
use tachometer_engine::declare::Bundle;

/// Returns a rule file for each bundle that has derived series or alerts. Each file is named after
/// the bundle's [id](Bundle::id). A hash is appended if the bundle's title is not ASCII, or if an
/// earlier file has the same name.
///
/// The rules assume one sample per second. For a Prometheus that scrapes or receives samples less
/// often, adapt each file with [`RuleFile::sampled_every`].
///
/// # Errors
///
/// Returns the same errors as [`RuleFile::of_bundles`].
pub fn rules<'a>(
    bundles: impl IntoIterator<Item = &'a Bundle>,
) -> Result<Vec<RuleFile>, RecipeError> {
    let mut files = Vec::new();
    let mut taken_stems = HashSet::new();
    for bundle in bundles {
        let mut name = Name::new(bundle.title());
        name.make_unique(&taken_stems);
        let file = RuleFile::of_bundles(&format!("{}.yml", name.file_stem()), [bundle])?;
        if !file.groups().is_empty() {
            taken_stems.insert(name.file_stem());
            files.push(file);
        }
    }
    Ok(files)
}
