//! The selectors of a [`Filter`](super::Filter).
//!
//! Selectors see the names that a scraper sees. A histogram `x` is one series here, but has the
//! samples `x_bucket`, `x_count` and `x_sum`. Each sample also answers to the name of its
//! [metric](super::members), so `x` selects all of them, and `__name__!="x"` selects none.

use super::members::metric_name;
use crate::registry::settings::{check_pattern, matches_pattern};
use std::sync::Arc;
use tachometer_model::definition::{DefinitionExt as _, is_histogram};
use tachometer_model::layout::{FamilyLayout, Labels, Layout};

/// A test of one label's value. A missing label has the empty value.
#[derive(Clone)]
pub struct LabelTest {
    /// The name of the label.
    pub label: String,
    /// Whether the operator is `!=` or `!~`.
    pub is_negative: bool,
    /// Whether a value passes the test.
    pub passes: Arc<dyn Fn(&str) -> bool + Send + Sync>,
}

crate::debug! { LabelTest { label } }

/// Parses a PromQL selector into alternatives. A series must pass all tests of one alternative.
pub type SelectorParser = fn(&str) -> Result<Vec<Vec<LabelTest>>, String>;

const METRIC_NAME: &str = "__name__";

/// The name of a metric, and the names of some of its samples.
#[derive(Clone, Copy, Debug)]
pub(super) struct Names<'a, S> {
    pub(super) metric: &'a str,
    pub(super) samples: &'a [S],
}

/// A metric name, a prefix followed by `*`, or a PromQL selector.
#[derive(Clone)]
pub(super) struct Selector {
    pub(super) text: String,
    pub(super) alternatives: Vec<Alternative>,
}

crate::debug! { Selector { text } }

#[derive(Clone)]
pub(super) struct Alternative {
    name: Vec<LabelTest>,
    pub(super) labels: Vec<LabelTest>,
}

impl Alternative {
    /// Whether the tests of the name select any of the samples.
    pub(super) fn matches_name(&self, names: &Names<'_, impl AsRef<str>>) -> bool {
        names.samples.iter().any(|sample| {
            self.name.iter().all(|LabelTest { is_negative, passes, .. }| {
                let (sample, metric) = (passes(sample.as_ref()), passes(names.metric));
                if *is_negative { sample && metric } else { sample || metric }
            })
        })
    }

    /// `added` are the labels that the export adds to a series that lacks them.
    pub(super) fn matches_labels(&self, labels: &Labels, added: &[(String, String)]) -> bool {
        let value = |name: &str| label_value(labels, added, name).unwrap_or_default();
        self.labels.iter().all(|test| (test.passes)(value(&test.label)))
    }
}

impl Selector {
    pub(super) fn parse(text: &str, parser: Option<SelectorParser>) -> Result<Selector, String> {
        let text = text.trim().to_owned();
        let invalid = |reason: &str| format!("`{text}` {reason}");
        let alternatives = if check_pattern(&text).is_ok() {
            let pattern = text.clone();
            let passes = Arc::new(move |name: &str| matches_pattern(&pattern, name));
            vec![vec![LabelTest { label: METRIC_NAME.into(), is_negative: false, passes }]]
        } else if let Some(parse) = parser {
            parse(&text).map_err(|reason| {
                invalid(&format!(
                    "is not a metric name, a prefix followed by '*' or a PromQL selector such as \
                     `up{{job=\"a\"}}`: {reason}"
                ))
            })?
        } else {
            return Err(invalid(
                "is neither a metric name nor a prefix followed by '*'; PromQL selectors require \
                 the `promql` feature of tachometer",
            ));
        };
        if alternatives.iter().flatten().any(|test| test.label == "le") {
            return Err(invalid(
                "selects single buckets of a histogram, which is not possible; remove `le`, or \
                 give the histogram fewer buckets",
            ));
        }
        let split = |tests: Vec<LabelTest>| {
            let (name, mut labels): (Vec<_>, Vec<_>) =
                tests.into_iter().partition(|test| test.label == METRIC_NAME);
            // Adapters and sources record a label such as `http.route` as `http_route`.
            for test in &mut labels {
                test.label = test.label.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            }
            Alternative { name, labels }
        };
        Ok(Selector { alternatives: alternatives.into_iter().map(split).collect(), text })
    }

    /// Returns the labels whose tests also pass for a series that lacks them. If such a label is
    /// misspelled, its test excludes nothing.
    pub(super) fn optional_labels(&self) -> impl Iterator<Item = &str> {
        let tests = self.alternatives.iter().flat_map(|alternative| &alternative.labels);
        tests.filter(|test| (test.passes)("")).map(|test| test.label.as_str())
    }

    /// Whether the selector matches a series of `layout`. With `label`, returns instead whether a
    /// metric with a matching name has that label.
    pub(super) fn matches_in(
        &self,
        layout: &Layout,
        label: Option<&str>,
        added: &[(String, String)],
    ) -> bool {
        let matches = |alternative: &Alternative, labels: &Labels| match label {
            Some(name) => label_value(labels, added, name).is_some(),
            None => alternative.matches_labels(labels, added),
        };
        layout.families.iter().any(|family| {
            let samples = Vec::from_iter(family.definition.sample_names());
            let names = Names { metric: metric_name(layout, family), samples: &samples };
            self.alternatives.iter().any(|alternative| {
                alternative.matches_name(&names)
                    && family.series.iter().any(|series| matches(alternative, &series.labels))
            })
        })
    }
}

/// Returns the names of the samples of `family`, and those of the buckets, count and sum of its
/// metric. A label must be dropped from all of these, or from none.
pub(super) fn samples_with_siblings(layout: &Layout, family: &FamilyLayout) -> Vec<String> {
    let metric = metric_name(layout, family);
    let is_whole = layout.family(metric).is_some_and(|whole| is_histogram(whole.definition.kind));
    let siblings = ["_bucket", "_count", "_sum"].map(|suffix| format!("{metric}{suffix}"));
    let siblings = siblings.into_iter().filter(|name| {
        is_whole || layout.family(name).is_some_and(|other| metric_name(layout, other) == metric)
    });
    family.definition.sample_names().chain(siblings).collect()
}

fn label_value<'a>(
    labels: &'a Labels,
    added: &'a [(String, String)],
    name: &str,
) -> Option<&'a str> {
    labels.get(name).or_else(|| added.iter().find(|label| label.0 == name).map(|label| &*label.1))
}
