//! Explains an empty result: which selector matched nothing, and which name was probably intended.

use super::error::Result;
use super::eval::Evaluation;
use super::labels::METRIC_NAME;
use super::matcher::Matcher;
use super::plan::Node;
use super::source::{Content, Series};
use super::spelling::suggestion;

/// The maximum number of selectors to examine.
const MAX_SELECTORS: usize = 8;

/// Adds info notes that explain an empty result. Errors from the source are ignored, because the
/// result itself is already complete.
pub(crate) fn add_notes_on_empty_result(evaluation: &mut Evaluation<'_>, root: &Node) {
    if !evaluation.notes.is_collecting() {
        return;
    }
    let mut selectors = Vec::new();
    root.selectors(0, &mut selectors);
    for (matchers, back_ms) in selectors.into_iter().take(MAX_SELECTORS) {
        if let Ok(Some(reason)) = explain_selector(evaluation, matchers, back_ms) {
            evaluation.notes.inform(|| reason);
        }
    }
}

/// Returns why a selector contributes nothing to the result, or `None` if there is no evident
/// reason. `back_ms` is how far before the evaluation time the selector reads.
fn explain_selector(
    evaluation: &Evaluation<'_>,
    matchers: &[Matcher],
    back_ms: i64,
) -> Result<Option<String>> {
    let source = evaluation.source;
    let back_ms = back_ms.max(0).saturating_add(evaluation.settings.lookback_ms());
    let (from, to) = (evaluation.start_ms.saturating_sub(back_ms), evaluation.end_ms);
    let selector_text = || {
        let all: Vec<_> = matchers.iter().map(|matcher| format!("{matcher:?}")).collect();
        format!("{{{}}}", all.join(","))
    };
    let found = source.select(matchers, from, to)?;
    if let Some(first) = found.first() {
        let name = first.labels().metric().unwrap_or_default();
        if !found.iter().any(|series| has_samples(&**series, from, to)) {
            return Ok(Some(format!("{name} has no samples in this time range")));
        }
        let only_histograms = found.iter().all(|series| series.content() == Content::Histograms);
        return Ok(only_histograms.then(|| {
            format!(
                "{name} is a histogram, not a number: use histogram_quantile(0.99, rate({name}[5m])), histogram_count, \
                 histogram_sum or histogram_avg"
            )
        }));
    }
    let is_named = |matcher: &&Matcher| matcher.metric().is_some_and(|name| !name.is_empty());
    let Some(name_matcher) = matchers.iter().find(is_named) else {
        return Ok(Some(format!("no series matches {} in this time range", selector_text())));
    };
    let metric = name_matcher.value();
    if !source.select(std::slice::from_ref(name_matcher), from, to)?.is_empty() {
        return Ok(Some(format!("no series of {metric} matches {}", selector_text())));
    }
    let names = source.label_values(METRIC_NAME, &[], from, to)?;
    if names.iter().any(|name| name == metric) {
        return Ok(Some(format!("{metric} has no samples in this time range")));
    }
    // The message refers to series rather than to the metric, because a registered metric has no
    // series until its first update.
    let hint = suggestion(metric, names.iter().map(String::as_str));
    Ok(Some(format!("no series named {metric} exists in this time range{hint}")))
}

/// Returns `true` if `series` has a float or a histogram in `from_ms..=to_ms`.
fn has_samples(series: &dyn Series, from_ms: i64, to_ms: i64) -> bool {
    let mut samples = Vec::new();
    if series.content() != Content::Histograms {
        series.floats(from_ms, to_ms, &mut samples);
    }
    if samples.is_empty() {
        series.counts(from_ms, to_ms, &mut samples);
    }
    !samples.is_empty()
}
