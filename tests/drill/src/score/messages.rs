//! Counts the pages and the messages of a single fault, as a receiver that tracks each `groupKey` would.

use super::{Check, Score, require};
use crate::plan::Kind;
use crate::record::Record;
use std::collections::BTreeSet;

const MAX_MESSAGES: usize = 4;

impl Score {
    pub(super) fn judge_messages(&mut self, record: &Record) {
        if !record.is_replay {
            return;
        }
        for sample in record.fleet() {
            self.firing.push(sample.view.alerts().map(|alert| alert.labels.clone()).collect());
        }
        let causes: BTreeSet<_> = record.faults().map(|fault| &fault.cause).collect();
        if causes.len() != 1 || record.kind == Some(Kind::TwoFaults) {
            return;
        }
        let (mut pages, mut messages) = (0, 0);
        let (mut open, mut paging) = (BTreeSet::new(), BTreeSet::new());
        for alerts in record.notifications.chunk_by(|a, b| a.1.message == b.1.message) {
            let group = &alerts[0].1.group_key;
            messages += 1;
            if alerts.iter().any(|(_, alert)| alert.is_firing()) {
                open.insert(group);
            } else {
                open.remove(group);
            }
            if !alerts.iter().any(|(_, alert)| alert.is_firing() && alert.is_critical()) {
                paging.remove(group);
            } else if paging.insert(group) {
                pages += 1;
            }
        }
        // The resolutions that are still to come.
        messages += open.len();
        let evidence = format!("{pages} pages, {messages} messages");
        let verdict = require(pages <= 1 && messages <= MAX_MESSAGES, &evidence);
        self.verdicts.insert(Check::OnePage, verdict);
    }
}
