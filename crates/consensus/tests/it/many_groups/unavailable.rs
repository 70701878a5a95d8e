//! Evaluates `RaftOftenUnavailable` on series that a test has made up.

use tachometer::catalogue;
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use test_support::promql::memory::MemorySource;

pub(super) fn rule_file() -> RuleFile {
    RuleFile::of_bundles("raft.yml", &catalogue::declarations()[..4]).unwrap()
}

/// Returns those of `seconds` at which the alert fires.
pub(super) fn firing_seconds(file: RuleFile, seconds: &[i64], source: &MemorySource) -> Vec<i64> {
    let mut rules = Rules::new([file], RuleSettings::default());
    let mut pages = Vec::new();
    for &second in seconds {
        assert_eq!(rules.evaluate(second * 1_000, source).failures, 0);
        let mut firing = rules.alerts().filter(|it| it.2.state == AlertState::Firing);
        if firing.any(|(_, name, _)| name == "RaftOftenUnavailable") {
            pages.push(second);
        }
    }
    pages
}
