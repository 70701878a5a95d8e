//! The keys `keep`, `drop` and `drop_labels`, which `[scrape]` and each target have.

use super::error::KeyError;
use std::collections::BTreeMap;
use tachometer_engine::columns::{Filter, SelectorParser};

#[cfg(feature = "promql")]
const PARSER: Option<SelectorParser> = Some(tachometer_query::parse_export_selector);
#[cfg(not(feature = "promql"))]
const PARSER: Option<SelectorParser> = None;

/// The values of one table's filter keys.
pub(super) struct FilterKeys {
    pub(super) keep: Vec<String>,
    pub(super) drop: Vec<String>,
    pub(super) drop_labels: BTreeMap<String, Vec<String>>,
}

impl FilterKeys {
    /// Checks the keys of the table at `path`. Each selector is checked alone, so that an error has
    /// the selector's own line.
    pub(super) fn check(&self, path: &[&str]) -> Result<(), KeyError> {
        let at = |keys: &[&str], error| KeyError::from_error(&[path, keys].concat(), error);
        let mut filter = Filter::new();
        for (key, selectors) in [("keep", &self.keep), ("drop", &self.drop)] {
            for (index, selector) in selectors.iter().enumerate() {
                let result = filter.keep_series([selector], PARSER);
                result.map_err(|error| at(&[key], error).in_item(index))?;
            }
        }
        for (label, metrics) in &self.drop_labels {
            let at_label = |error| at(&["drop_labels", label], error);
            for (index, selector) in metrics.iter().enumerate() {
                let result = filter.drop_label(label, [selector], PARSER);
                result.map_err(|error| at_label(error).in_item(index))?;
            }
            filter.drop_label(label, metrics, PARSER).map_err(at_label)?;
        }
        Ok(())
    }

    /// Describes each key that is set.
    pub(super) fn phrases(&self) -> Vec<String> {
        let lists = [("only", &self.keep), ("without", &self.drop)].into_iter();
        let lists = lists.filter(|(_, selectors)| !selectors.is_empty());
        let series = lists.map(|(word, selectors)| format!("{word} {}", selectors.join(" and ")));
        let labels = self.drop_labels.iter().map(|(label, metrics)| {
            format!("the label {label} dropped from {}", metrics.join(" and "))
        });
        series.chain(labels).collect()
    }
}
