//! The checks of `--smoke`, which a busy or paused machine cannot fail.
//!
//! Such a machine adds real faults, and the monitoring is right to report them. So all that always
//! holds is that a node which stays disabled is reported in the end.

use super::{Check, Score, require};
use crate::record::Record;

/// The checks that read the nodes' own dashboards, which a replay does not have.
const LIVE_ONLY: [Check; 3] = [Check::Quorum, Check::Quiet, Check::Outsider];
/// A run is disturbed if its [`Record::delay`] exceeds this.
const MAX_DELAY: f64 = 0.5;

impl Score {
    pub fn smoke(record: &Record, now: f64) -> Self {
        let mut score = Self::new(record, now);
        let noticed = record.faults().next().map(|_| score.judge_notice(record));
        score.is_settled = noticed == Some(Ok(()));
        let is_disturbed = record.delay > MAX_DELAY || score.verdicts[&Check::Fair].is_err();
        score.verdicts.retain(|check, _| LIVE_ONLY.contains(check));
        if is_disturbed {
            score.unjudged = std::mem::take(&mut score.verdicts).into_keys().collect();
        }
        score.verdicts.extend(noticed.map(|verdict| (Check::Noticed, verdict)));
        score
    }

    fn judge_notice(&self, record: &Record) -> Result<(), String> {
        let during = record.fleet().filter(|sample| record.is_during_fault(sample.at));
        let mut named = during.flat_map(|sample| &sample.view.rows).map(|row| record.named_in(row));
        require(named.any(|nodes| record.faults().any(|f| f.is_located_by(&nodes))), "no row")?;
        // An alert that has paged before the fault may not do so again.
        let mut alerts = record.notifications.iter().map(|(_, alert)| alert);
        let has_paged = alerts.any(|alert| alert.is_firing() && alert.is_critical());
        require(has_paged || record.quorum_lost.is_none(), "no page")?;
        let needs_report = self.verdicts.contains_key(&Check::Quorum);
        require(self.quorum_reported.is_some() || !needs_report, "no RaftNoQuorum")
    }
}
