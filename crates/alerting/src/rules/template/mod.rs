//! Templates for labels and annotations: Go's `text/template` with the functions of Prometheus
//! 3.14.
//!
//! `parse` builds a syntax tree, and `run` evaluates it. `functions` has Go's built-in functions
//! and Prometheus's additions. The larger functions have their own modules: `humanize`, `time`, and
//! `format` for `printf`.

mod format;
mod functions;
mod humanize;
mod parse;
mod run;
#[cfg(test)]
mod tests;
mod time;
mod tree;
mod value;

use crate::rules::limits::MAX_TEMPLATE_BYTES;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use tachometer_query::{InstantSample, Labels, Sample, SharedLabel};
use tachometer_support::input::text::truncate;
use tree::Item;

/// A parsed template. Clones share the syntax tree.
#[derive(Clone, Debug)]
pub(crate) struct Template {
    text: Arc<str>,
    items: Arc<[Item]>,
    /// The templates declared with `define` and `block`.
    definitions: Arc<HashMap<String, Vec<Item>>>,
    /// See [`Template::constant`].
    constant: OnceLock<SharedLabel>,
}

/// The inputs for expanding a template.
pub(crate) struct TemplateInputs<'a> {
    /// The template's name in errors: `__alert_` followed by the rule's name.
    pub(crate) name: &'a str,
    /// `$labels`
    pub(crate) labels: &'a Labels,
    /// `$value`
    pub(crate) value: &'a Sample,
    /// The evaluation time, in milliseconds since the Unix epoch.
    pub(crate) now_ms: i64,
    /// `$externalLabels`
    pub(crate) external_labels: &'a Labels,
    /// `$externalURL`
    pub(crate) external_url: &'a str,
    /// Implements the `query` function.
    pub(crate) query: &'a dyn Fn(&str) -> Result<Vec<InstantSample>, String>,
}

impl Template {
    pub(crate) fn parse(text: &str) -> Result<Template, String> {
        let (items, definitions) = parse::parse(text)?;
        Ok(Template {
            text: text.into(),
            items: items.into(),
            definitions: Arc::new(definitions),
            constant: OnceLock::new(),
        })
    }

    /// Creates a template that expands to `text` unchanged.
    pub(crate) fn plain(text: &str) -> Template {
        let items = Arc::from([Item::Text(text.to_owned())]);
        Template {
            text: text.into(),
            items,
            definitions: Arc::default(),
            constant: OnceLock::new(),
        }
    }

    /// Returns the source text.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// If the template is plain text, returns it as the label `name`, which all alerts then share.
    pub(crate) fn constant(&self, name: &str) -> Option<SharedLabel> {
        let [Item::Text(text)] = &*self.items else { return None };
        let label =
            self.constant.get_or_init(|| SharedLabel::new(name.into(), text.as_str().into()));
        (label.name() == name && text.len() < MAX_TEMPLATE_BYTES).then(|| label.clone())
    }

    /// Expands the template. As in Prometheus, if that fails, the result is the error message.
    pub(crate) fn expand(&self, inputs: &TemplateInputs<'_>) -> String {
        run::run(self, inputs).unwrap_or_else(|error| {
            format!("<error expanding template: {}>", truncate(&error, MAX_TEMPLATE_BYTES))
        })
    }
}
