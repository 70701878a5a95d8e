//! Evaluates the critical alerts of a fleet.

use super::plan::SECONDS;
use super::samples::{Scraped, time_ms};
use crate::monitor::bundles;
use std::collections::BTreeSet;
use std::time::Duration;
use tachometer::catalogue::canary::CanaryMetrics;
use tachometer::catalogue::fleet::FleetMetrics;
use tachometer::declare::Bundle;
use tachometer::query::Labels;
use tachometer::rules::{AlertState, Group, Rule, RuleFile, RuleSettings, Rules};
use tachometer_alerting::built_in::{Scraper, roster_rules};

/// Returns the rules with which a fleet pages, if it scrapes every `seconds`. The names of the alerts begin
/// with `_`, which spares the time for their diagnosis.
pub fn rules(seconds: usize) -> RuleFile {
    let interval = Duration::from_secs(seconds as u64);
    let mut bundles = Vec::from_iter(bundles().into_iter().map(Bundle::where_present));
    bundles.push(CanaryMetrics::declaration());
    let files = [
        RuleFile::of_bundles("raft.yml", &bundles).unwrap().sampled_every(interval),
        RuleFile::of_bundles("fleet.yml", &[FleetMetrics::declaration()]).unwrap(),
        roster_rules(Scraper::Fleet, interval),
    ];
    let all = || files.iter().flat_map(RuleFile::groups).flat_map(Group::rules);
    let pages = |rule: &Rule| rule.labels().any(|label| label == ("severity", "critical"));
    // The pages, and the recording rules under them. Each of those comes before the rules that read it.
    let mut needed = Vec::from_iter(all().filter(|rule| pages(rule)));
    for rule in all().rev().filter(|rule| !rule.is_alert()) {
        if needed.iter().any(|reader| reader.query().text().contains(rule.name())) {
            needed.push(rule);
        }
    }
    let mut text = "groups:\n- name: pages\n  rules:\n".to_owned();
    for rule in all() {
        let (name, query) = (rule.name(), rule.query().text());
        if pages(rule) {
            let (hold, keep) = (rule.hold().as_millis(), rule.keep_firing().as_millis());
            text += &format!(
                "  - {{alert: _{name}, expr: {query:?}, for: {hold}ms, keep_firing_for: {keep}ms}}\n"
            );
        } else if needed.iter().any(|other| other.name() == name) {
            text += &format!("  - {{record: {name:?}, expr: {query:?}}}\n");
        }
    }
    RuleFile::parse("pages.yml", &text).unwrap()
}

/// Returns the words in `file`, which include the names of the metrics that it reads.
pub fn words(file: &RuleFile) -> Vec<String> {
    let text = file.to_yaml();
    let words = BTreeSet::from_iter(text.split(|c: char| !c.is_alphanumeric() && c != '_'));
    words.into_iter().map(str::to_owned).collect()
}

/// Returns the labels of the alerts that fire in each second.
pub fn evaluate(file: &RuleFile, scraped: &Scraped) -> Vec<Vec<Labels>> {
    let mut rules = Rules::new([file.clone()], RuleSettings::default());
    let firing = |second: usize| {
        if second >= scraped.start && (second - scraped.start).is_multiple_of(scraped.interval) {
            let evaluation = rules.evaluate(time_ms(second), scraped);
            assert_eq!(evaluation.failures, 0, "{:?}", Vec::from_iter(rules.status()));
        }
        let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        firing.map(|(.., alert)| alert.labels.clone()).collect()
    };
    (0..SECONDS).map(firing).collect()
}
