//! Limits the memory of alerts' labels and annotations. Each expansion of a template has its own
//! limit, but a rule can have many templates and many alerts.

use super::alert::Alert;
use super::rule_state::{GroupState, RuleState};
use super::template::Template;
use tachometer_query::{Labels, SharedLabel};

/// The maximum size of the text in the alerts of one rule.
const MAX_RULE_BYTES: usize = 64 << 20;
/// The maximum size of the text in the alerts of all rules.
const MAX_TOTAL_BYTES: usize = 256 << 20;
/// The size of the labels that a rule can always add to an alert. Ordinary rules therefore keep
/// alerting when other rules have used up the memory.
const FREE_LABEL_BYTES: usize = 1 << 10;

fn text_bytes<'a>(alerts: impl Iterator<Item = &'a Alert>) -> usize {
    alerts.map(|alert| alert.labels.bytes() + alert.annotations.bytes()).sum()
}

/// Tracks the text of all alerts during one evaluation.
pub(crate) struct TextBudget {
    used_bytes: usize,
}

impl TextBudget {
    pub(crate) fn new(groups: &[GroupState]) -> TextBudget {
        let rules = groups.iter().flat_map(|group| &group.rules);
        TextBudget { used_bytes: text_bytes(rules.flat_map(|state| state.alerts.values())) }
    }

    /// Calls `evaluate` with the allowance of the rule that has `state`.
    pub(crate) fn with_allowance<R>(
        &mut self,
        state: &mut RuleState,
        evaluate: impl FnOnce(&mut RuleState, &mut TextAllowance) -> R,
    ) -> R {
        let other_bytes = self.used_bytes - text_bytes(state.alerts.values());
        let limit = MAX_TOTAL_BYTES.saturating_sub(other_bytes).min(MAX_RULE_BYTES);
        // The text of active alerts is expanded again, but that of resolved alerts stays.
        let kept_bytes = text_bytes(state.alerts.values().filter(|alert| !alert.is_active()));
        let result = evaluate(state, &mut TextAllowance(limit.saturating_sub(kept_bytes)));
        self.used_bytes = other_bytes + text_bytes(state.alerts.values());
        result
    }
}

/// The number of bytes that the templates of one rule may still produce in this evaluation.
pub(crate) struct TextAllowance(usize);

impl TextAllowance {
    /// Expands the labels that a rule adds to one alert.
    pub(crate) fn labels(
        &mut self,
        templates: &[(String, Template)],
        expand: impl Fn(&Template) -> String,
    ) -> Result<Vec<SharedLabel>, String> {
        self.expand_all(templates, FREE_LABEL_BYTES, expand)
            .ok_or_else(|| exceeded("labels", "the alerts are not updated"))
    }

    /// Expands the annotations of one alert.
    pub(crate) fn annotations<'a>(
        &mut self,
        templates: impl IntoIterator<Item = &'a (String, Template)>,
        expand: impl Fn(&Template) -> String,
    ) -> Result<Labels, String> {
        let annotations = self.expand_all(templates, 0, expand).map(SharedLabel::into_set);
        annotations.ok_or_else(|| exceeded("annotations", "some alerts have none"))
    }

    /// Accounts for annotations that are not expanded again.
    pub(crate) fn keep(&mut self, annotations: &Labels) {
        self.0 = self.0.saturating_sub(annotations.bytes());
    }

    /// Returns `None`, and uses up the allowance, if the texts exceed it by more than `free_bytes`.
    fn expand_all<'a>(
        &mut self,
        templates: impl IntoIterator<Item = &'a (String, Template)>,
        free_bytes: usize,
        expand: impl Fn(&Template) -> String,
    ) -> Option<Vec<SharedLabel>> {
        let available_bytes = std::mem::take(&mut self.0);
        let mut remaining_bytes = available_bytes + free_bytes;
        let mut texts = Vec::new();
        for (name, template) in templates {
            remaining_bytes = remaining_bytes.checked_sub(size_of::<String>() + name.len())?;
            let expanded = || SharedLabel::new(name.as_str().into(), expand(template).into());
            let text = template.constant(name).unwrap_or_else(expanded);
            remaining_bytes = remaining_bytes.checked_sub(text.value().len())?;
            texts.push(text);
        }
        self.0 = remaining_bytes.min(available_bytes);
        Some(texts)
    }
}

fn exceeded(what: &str, effect: &str) -> String {
    format!(
        "the alerts' {what} exceed the memory limit of {} MiB per rule or {} MiB for all rules, so \
         {effect}; shorten the templates",
        MAX_RULE_BYTES >> 20,
        MAX_TOTAL_BYTES >> 20
    )
}
