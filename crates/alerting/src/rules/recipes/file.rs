//! Converts recipes to rules and rule files.

use super::draft::AlertDraft;
use super::error::SettingError;
use super::{Recipe, RecipeError, expr};
use crate::rules::file::{Group, Rule, RuleFile};
use crate::rules::template::Template;
use std::collections::{BTreeMap, HashSet};
use tachometer_query::{METRIC_NAME, Query, duration, is_label_name};

impl Recipe {
    /// Builds the recipe's rules: its recording rules, followed by its alerting rules.
    ///
    /// # Errors
    ///
    /// Returns an error that names the first invalid setting and describes the expected value.
    pub fn rules(&self) -> Result<Vec<Rule>, RecipeError> {
        self.build_rules().map_err(|error| RecipeError::new(&self.name, error))
    }

    fn build_rules(&self) -> Result<Vec<Rule>, SettingError> {
        if !is_label_name(&self.name) {
            return Err(("name", invalid_name(&self.name, "an alert")));
        }
        for (setting, span) in [("hold", self.hold), ("keep_firing", self.keep_firing)] {
            duration::format(span).map_err(|reason| (setting, reason))?;
        }
        if let Some(interval) = self.interval {
            expr::format_window("interval", interval)?;
        }
        let draft = self.draft.clone()?;
        let mut rules = Vec::with_capacity(draft.records.len() + draft.alerts.len());
        for (name, expr) in draft.records {
            rules.push(Rule::recording(name, parse_query(&expr)?));
        }
        for alert in draft.alerts {
            rules.push(self.build_alert(alert)?);
        }
        Ok(rules)
    }

    fn build_alert(&self, draft: AlertDraft) -> Result<Rule, SettingError> {
        let severity = self.severity.unwrap_or(draft.severity).as_str().to_owned();
        let labels = draft.labels.into_iter().chain([("severity", severity)]);
        let annotations = [("summary", draft.summary), ("description", draft.description)];
        for name in ["alertname", METRIC_NAME] {
            if self.labels.contains_key(name) {
                let problem = "is reserved for the generated rules: choose another name";
                return Err(("label", format!("{name:?} {problem}")));
            }
        }
        Ok(Rule {
            annotations: templates("annotation", annotations, &self.annotations)?,
            labels: templates("label", labels, &self.labels)?,
            is_alert: true,
            hold: self.hold,
            keep_firing: self.keep_firing,
            ..Rule::recording(self.name.clone(), parse_query(&draft.expr)?)
        })
    }
}

/// The error message for a name that is not valid in all versions of Prometheus.
fn invalid_name(name: &str, kind: &str) -> String {
    format!(
        "{name:?} is not a valid name for {kind}: use letters, digits and _, and do not start with a digit"
    )
}

/// Parses a complete expression. This can fail even if its parts were validated, because together
/// they may exceed a limit of the parser.
pub(crate) fn parse_query(expr: &str) -> Result<Query, SettingError> {
    Query::parse(expr).map_err(|error| ("expression", format!("{expr:?}: {error}")))
}

/// Parses labels or annotations, sorted by name. `overrides` replaces `defaults` of the same name.
fn templates(
    what: &'static str,
    defaults: impl IntoIterator<Item = (&'static str, String)>,
    overrides: &BTreeMap<String, String>,
) -> Result<Vec<(String, Template)>, SettingError> {
    let mut texts = overrides.clone();
    for (name, text) in defaults {
        texts.entry(name.to_owned()).or_insert(text);
    }
    let parsed = texts.into_iter().map(|(name, text)| match Template::parse(&text) {
        _ if !is_label_name(&name) => Err((what, invalid_name(&name, &format!("{what}s")))),
        Ok(template) => Ok((name, template)),
        Err(reason) => Err((what, format!("{name:?}: {reason}"))),
    });
    parsed.collect()
}

impl RuleFile {
    /// Builds a rule file from recipes. `name` identifies the file in errors and in the rule
    /// status.
    ///
    /// Recipes with the default evaluation interval go into a group named `group`. Recipes with
    /// their own interval go into a group with that interval as a suffix, such as `group-15s`.
    ///
    /// ```
    /// use tachometer::rules::recipes::{BurnRate, Recipe};
    /// use tachometer::rules::RuleFile;
    /// let errors = BurnRate::of("errors_total", "requests_total", 0.99);
    /// let recipes = [Recipe::dead_mans_switch("AlertsArrive"), Recipe::burn_rate("Errors", errors)];
    /// let file = RuleFile::of_recipes("slo.yml", "slo", &recipes)?;
    /// let groups: Vec<_> = file.groups().iter().map(|group| group.name()).collect();
    /// assert_eq!(groups, ["slo", "slo-15s"]);
    /// assert_eq!(RuleFile::parse("slo.yml", &file.to_yaml()).unwrap().to_yaml(), file.to_yaml());
    /// # Ok::<(), tachometer::rules::recipes::RecipeError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Recipe::rules`]. Also fails if two recipes have the same name.
    pub fn of_recipes(
        name: &str,
        group: &str,
        recipes: &[Recipe],
    ) -> Result<RuleFile, RecipeError> {
        let mut groups: Vec<Group> = Vec::new();
        let mut names = HashSet::new();
        for recipe in recipes {
            if !names.insert(recipe.name.as_str()) {
                let reason = "there is already a recipe with this name".to_owned();
                return Err(RecipeError::new(&recipe.name, ("name", reason)));
            }
            let rules = recipe.rules()?;
            let interval = recipe.interval;
            match groups.iter_mut().find(|group| group.interval == interval) {
                Some(group) => group.rules.extend(rules),
                None => {
                    let span = interval.and_then(|interval| duration::format(interval).ok());
                    let name = span.map_or(group.to_owned(), |span| format!("{group}-{span}"));
                    groups.push(Group { interval, ..Group::new(name, rules) });
                }
            }
        }
        if group.is_empty() && !groups.is_empty() {
            return Err(RecipeError::new("", ("group", "a group needs a name".to_owned())));
        }
        Ok(RuleFile { name: name.to_owned(), groups, expanded_bytes: 0 })
    }
}
