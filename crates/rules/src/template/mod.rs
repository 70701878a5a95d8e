//! Templates of labels and annotations: Go's `text/template` with the functions of Prometheus 3.14.
//!
//! `parse` makes a tree of the text, `run` goes through it with `functions`: Go's own, and those that Prometheus adds, of which
//! `humanize` and `time` have the larger ones. `format` prints numbers as Go does.

mod format;
mod functions;
mod humanize;
mod parse;
mod run;
mod time;
mod tree;
mod value;

use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_query::{InstantSample, Labels, Sample};
use tree::Item;

/// A parsed template. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Template {
    text: Arc<str>,
    items: Arc<[Item]>,
    /// What `define` and `block` name.
    defined: Arc<BTreeMap<String, Vec<Item>>>,
}

/// What a template is expanded with.
pub(crate) struct Data<'a> {
    /// The name that errors have: `__alert_` and that of the rule.
    pub(crate) name: &'a str,
    /// `$labels`
    pub(crate) labels: &'a Labels,
    /// `$value`
    pub(crate) value: &'a Sample,
    /// When the rule is evaluated, in milliseconds since 1970.
    pub(crate) now_ms: i64,
    /// `$externalLabels`
    pub(crate) external_labels: &'a Labels,
    /// `$externalURL`
    pub(crate) external_url: &'a str,
    /// Evaluates the function `query`.
    pub(crate) query: &'a dyn Fn(&str) -> Result<Vec<InstantSample>, String>,
}

impl Template {
    /// Reads a template.
    pub(crate) fn parse(text: &str) -> Result<Template, String> {
        let (items, defined) = parse::parse(text)?;
        Ok(Template { text: text.into(), items: items.into(), defined: Arc::new(defined) })
    }

    /// A text that expands to itself.
    pub(crate) fn plain(text: &str) -> Template {
        let items = Arc::from([Item::Text(text.to_owned())]);
        Template { text: text.into(), items, defined: Arc::default() }
    }

    /// As it was written.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Expands it. As in Prometheus, an error becomes part of the text.
    pub(crate) fn expand(&self, data: &Data<'_>) -> String {
        run::run(self, data).unwrap_or_else(|error| format!("<error expanding template: {error}>"))
    }
}
