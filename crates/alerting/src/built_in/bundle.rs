//! Builds rules from metric bundles. A [`Bundle`] declares a set of metrics, and may also declare
//! alerts and derived series. A derived series is computed from an expression.

use super::set_latency;
use crate::rules::recipes::{Recipe, RecipeError, parse_query};
use crate::rules::{Group, Rule, RuleFile};
use std::collections::HashSet;
use tachometer_catalogue::thresholds::DEFAULT_LATENCY;
use tachometer_engine::declare::{Alert, Bundle};

impl From<&Alert> for Recipe {
    fn from(alert: &Alert) -> Recipe {
        let recipe = match alert.bound() {
            Some(bound) => Recipe::threshold(alert.name, alert.expression(), bound),
            None => Recipe::condition(alert.name, alert.expression()),
        };
        let mut recipe =
            recipe.hold(alert.hold).keep_firing(alert.keep_firing).severity(alert.severity);
        if !alert.component.is_empty() {
            recipe = recipe.component(alert.component);
        }

        // Keep the recipe's default where the declaration has no text.
        let texts = [
            ("summary", alert.summary),
            ("description", alert.description),
            ("action", alert.action),
        ];
        for (name, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            recipe = recipe.annotation(name, text);
        }
        recipe
    }
}

impl RuleFile {
    /// Builds a rule file from the derived series and alerts of `bundles`, with one group for each
    /// bundle that has any. `name` identifies the file in errors and in the rule status.
    ///
    /// ```
    /// use tachometer::catalogue::raft::RaftMetrics;
    /// use tachometer::rules::RuleFile;
    /// let file = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()])?;
    /// let rules = file.groups()[0].rules();
    /// assert!(rules.iter().any(|rule| rule.name() == "RaftNoLeader"));
    /// # Ok::<(), tachometer::rules::recipes::RecipeError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error that names the declaration if one of its expressions or templates is
    /// invalid, or if two alerts in a bundle have the same name.
    pub fn of_bundles<'a>(
        name: &str,
        bundles: impl IntoIterator<Item = &'a Bundle>,
    ) -> Result<RuleFile, RecipeError> {
        let mut groups: Vec<Group> = Vec::new();
        for bundle in bundles {
            let mut rules = Vec::new();
            for series in bundle.series() {
                let derived =
                    series.expression().map(|expression| (series.full_name(), expression));
                for (name, expression) in derived.into_iter().chain(series.steps()) {
                    let query =
                        parse_query(expression).map_err(|error| RecipeError::new(name, error))?;
                    rules.push(Rule::recording(name.to_owned(), query));
                }
            }
            let mut names = HashSet::new();
            for alert in bundle.alerts() {
                if !names.insert(alert.name) {
                    let reason = "there is already an alert with this name".to_owned();
                    return Err(RecipeError::new(alert.name, ("name", reason)));
                }
                rules.extend(Recipe::from(alert).rules()?);
            }
            if !rules.is_empty() {
                let name = unique_group_name(bundle, &groups);
                let mut group = Group { is_from_bundle: true, ..Group::new(name, rules) };
                set_latency(&mut group, DEFAULT_LATENCY);
                groups.push(group);
            }
        }
        Ok(RuleFile { name: name.to_owned(), groups, expanded_bytes: 0 })
    }
}

/// A unique group name: the bundle's ID, followed by its prefix or a number if another group
/// already has that name.
fn unique_group_name(bundle: &Bundle, groups: &[Group]) -> String {
    let is_free = |name: &str| groups.iter().all(|group| group.name != name);
    let candidates = [bundle.id(), format!("{}-{}", bundle.id(), bundle.prefix())];
    let numbered = (2..).map(|nth| format!("{}-{nth}", bundle.id()));
    candidates.into_iter().chain(numbered).find(|name| is_free(name)).unwrap_or_default()
}
