//! Generates Grafana dashboards, Prometheus rule files and a scrape configuration from bundle
//! declarations. Available as `tachometer::generate`.
//!
//! ```
//! use tachometer::catalogue::raft::RaftMetrics;
//! use tachometer::generate;
//! let bundles = [RaftMetrics::declaration()];
//! let dashboards = generate::grafana(&bundles);
//! assert_eq!(dashboards[0].title(), "Consensus");
//! assert!(dashboards[0].to_json()["panels"].is_array());
//! let rules = generate::rules(&bundles)?;
//! assert_eq!(rules[0].name(), "raft.yml");
//! # Ok::<(), tachometer::rules::recipes::RecipeError>(())
//! ```
//!
//! Each bundle that the application defines gets its own dashboard. Use [`Dashboard`] to assemble
//! custom dashboards. The `tacho generate` command writes the files for the bundles in the
//! [`catalogue`](tachometer_catalogue).

#![warn(missing_docs)]

mod dashboard;
mod filter;
mod name;
mod panel;
mod scrape;
mod shipped;

pub use dashboard::Dashboard;
pub use scrape::{Scrape, ScrapeError};
pub use shipped::grafana;

/// Internals for other crates of the workspace. Not part of the public API.
#[doc(hidden)]
pub mod inside {
    pub use crate::filter::filtered;
}

use name::Name;
use std::collections::HashSet;
use tachometer_engine::declare::Bundle;
use tachometer_rules::RuleFile;
use tachometer_rules::recipes::RecipeError;

/// Returns a rule file for each bundle that has derived series or alerts. Each file is named after
/// the bundle's [id](Bundle::id). A hash is appended if the bundle's title is not ASCII, or if an
/// earlier file has the same name.
///
/// # Errors
///
/// Returns the same errors as [`RuleFile::of_bundles`].
pub fn rules<'a>(
    bundles: impl IntoIterator<Item = &'a Bundle>,
) -> Result<Vec<RuleFile>, RecipeError> {
    let (mut files, mut taken) = (Vec::new(), HashSet::new());
    for bundle in bundles {
        let mut name = Name::new(bundle.title());
        name.skip_taken(&taken);
        let file = RuleFile::of_bundles(&format!("{}.yml", name.file_stem()), [bundle])?;
        if !file.groups().is_empty() {
            taken.insert(name.file_stem());
            files.push(file);
        }
    }
    Ok(files)
}
