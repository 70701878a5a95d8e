//! Rules while a history loads, and so cannot answer for long ranges.

use std::sync::Arc;
use tachometer::query::{Matcher, QueryError, Series, Source};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};

/// Has no series, and refuses what is older than `loaded_from_ms`.
struct Loading {
    loaded_from_ms: i64,
}

impl Source for Loading {
    fn select(
        &self,
        _: &[Matcher],
        from_ms: i64,
        _: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        if from_ms < self.loaded_from_ms {
            return Err(QueryError::Unavailable { reason: "still loading".to_owned() });
        }
        Ok(Vec::new())
    }
}

#[test]
fn a_recorded_series_is_not_absent_while_its_range_loads() {
    const HOUR_MS: i64 = 3_600_000;
    let text = "groups: [{name: g, rules: [\
        {record: 'jobs:rate1h', expr: 'rate(jobs_total[1h])'}, \
        {record: 'jobs:total', expr: 'sum(jobs:rate1h)'}, \
        {alert: NoJobs, expr: 'absent(jobs:total)'}, \
        {alert: NoQueue, expr: 'absent(queue)'}]}]";
    let file = RuleFile::parse("rules.yml", text).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    let mut evaluate = |now_ms, loaded_from_ms| {
        let failures = rules.evaluate(now_ms, &Loading { loaded_from_ms }).failures;
        let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        (failures, Vec::from_iter(firing.map(|(_, name, _)| name)).join(" "))
    };
    assert_eq!(evaluate(10 * HOUR_MS, 10 * HOUR_MS - HOUR_MS / 2), (3, "NoQueue".to_owned()));
    assert_eq!(evaluate(10 * HOUR_MS + 1_000, 0), (0, "NoJobs NoQueue".to_owned()));
}
