//! Checks a death whose failed scrape arrives during an evaluation, so that only the later reads see it.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use tachometer::rules::AlertState;
use tachometer_alerting::rules::built_in::{Scraper, roster_rules};

use super::*;

const MINUTE_MS: i64 = 60_000;

/// A single node, whose second scrape has this commit index and this value of `up`.
fn node(commit_index: f64, up: f64) -> MemorySource {
    let mut source = MemorySource::default();
    for (name, value) in [("raft_commit_index", commit_index), ("up", up)] {
        let labels = [("__name__", name), ("job", "raft"), ("instance", "a")];
        source = source.with(&labels, &[(START_MS, 1.0), (START_MS + MINUTE_MS - 1, value)]);
    }
    source
}

/// Shows a live node to the first `live_reads` reads, and a dead one to the others.
struct Dying {
    live_reads: usize,
    reads: AtomicUsize,
}

impl Source for Dying {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let is_live = self.reads.fetch_add(1, Relaxed) < self.live_reads;
        let source = if is_live { node(1.0, 1.0) } else { node(STALE, 0.0) };
        source.select(matchers, from_ms, to_ms)
    }
}

#[test]
fn a_node_that_dies_between_any_two_reads_is_not_taken_for_removed() {
    let file = roster_rules(Scraper::Prometheus, Duration::ZERO);
    for live_reads in 0..usize::MAX {
        let mut rules = Rules::new([file.clone()], RuleSettings::default());
        let dying = Dying { live_reads, reads: AtomicUsize::new(0) };
        rules.evaluate(START_MS, &node(1.0, 1.0));
        rules.evaluate(START_MS + MINUTE_MS, &dying);
        for minute in [2, 3] {
            rules.evaluate(START_MS + minute * MINUTE_MS, &node(STALE, 0.0));
        }
        let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        let names = Vec::from_iter(firing.map(|(_, name, _)| name));
        assert_eq!(names, ["RaftNodeDown", "RaftClusterDown"], "after {live_reads} reads");
        if dying.reads.load(Relaxed) <= live_reads {
            break;
        }
    }
}
