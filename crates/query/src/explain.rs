//! Explains an empty result: which selector matched nothing, and which name was probably intended.

use super::ast::Node;
use super::error::Result;
use super::eval::Evaluator;
use super::labels::METRIC_NAME;
use super::matcher::Matcher;
use super::source::{Content, Series};
use super::spelling::suggestion;

/// The maximum number of selectors to examine.
const MAX_SELECTORS: usize = 8;

/// Adds info annotations that explain an empty result. Errors from the source are ignored, because
/// the result itself is already complete.
pub(crate) fn add_notes_on_empty_result(evaluator: &mut Evaluator<'_>, root: &Node) {
    if !evaluator.annotations.is_collecting() {
        return;
    }
    for (matchers, max_age_ms) in root.selectors().into_iter().take(MAX_SELECTORS) {
        if let Ok(Some(reason)) = explain_selector(evaluator, matchers, max_age_ms) {
            evaluator.annotations.inform(|| reason);
        }
    }
}

/// Returns why a selector contributes nothing to the result, or `None` if there is no evident
/// reason. `max_age_ms` is how far before the evaluation time the selector reads.
fn explain_selector(
    evaluator: &Evaluator<'_>,
    matchers: &[Matcher],
    max_age_ms: i64,
) -> Result<Option<String>> {
    let source = evaluator.source;
    let max_age_ms = max_age_ms.max(0).saturating_add(evaluator.settings.lookback_ms());
    let (from, to) = (evaluator.start_ms.saturating_sub(max_age_ms), evaluator.end_ms);
    let selector_text = || {
        let all: Vec<_> = matchers.iter().map(|matcher| format!("{matcher:?}")).collect();
        format!("{{{}}}", all.join(","))
    };

    let selected = source.select(matchers, from, to)?;
    if let Some(first) = selected.first() {
        let name = first.labels().metric().unwrap_or_default();
        if !selected.iter().any(|series| has_samples(&**series, from, to)) {
            return Ok(Some(format!("{name} has no samples in this time range")));
        }
        let only_histograms = selected.iter().all(|series| series.content() == Content::Histograms);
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
