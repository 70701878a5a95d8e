//! The true course of a node's linearizable reads, and the checks of their series.

use crate::condition::STALL_LIMIT;
use crate::tally::Tally;
use crate::truth::Check;
use std::time::Duration;

struct Read {
    id: u64,
    /// The node's tick count at the request.
    tick: u64,
    requested: Duration,
    /// The index that must be applied, and when the quorum confirmed that.
    confirmed: Option<(u64, Duration)>,
}

#[derive(Default)]
pub struct Reads {
    open: Vec<Read>,
    tally: Tally,
}

impl Reads {
    pub fn requested(&mut self, id: u64, tick: u64, now: Duration) {
        self.open.push(Read { id, tick, requested: now, confirmed: None });
    }

    pub fn confirmed(&mut self, id: u64, index: u64, now: Duration) {
        if let Some(read) = self.open.iter_mut().find(|read| read.id == id) {
            read.confirmed = Some((index, now));
        }
    }

    /// Ends the reads that wait for the entries up to `index`.
    pub fn applied(&mut self, index: u64, now: Duration) {
        self.open.retain(|Read { requested, confirmed, .. }| {
            let Some((_, confirmed)) = confirmed.filter(|(needed, _)| *needed <= index) else {
                return true;
            };
            self.tally.add("reads_total", "ok", 1);
            self.tally.time("ok", now - *requested);
            for (stage, time) in [("quorum", confirmed - *requested), ("apply", now - confirmed)] {
                self.tally.add("read_stage_seconds_total", stage, time.as_nanos() as u64);
            }
            false
        });
    }

    /// Fails the reads that were requested before `tick`.
    pub fn fail_before(&mut self, tick: u64) {
        let failed = self.open.extract_if(.., |read| read.tick < tick).count();
        self.tally.add("reads_total", "error", failed as u64);
    }

    pub fn check(&mut self, check: &mut Check<'_>) {
        check.matches_tally(&self.tally, "reads_total", &["ok", "error"]);
        check.matches_tally(&self.tally, "read_stage_seconds_total", &["quorum", "apply"]);
        check.histogram("read_duration_seconds", "ok", self.tally.take("ok"));
        check.overdue_reads(self.open.iter().map(|read| read.requested));
    }
}

impl Check<'_> {
    /// Checks the overdue reads, given when each open read began. The adapter counts a read's age from the
    /// next snapshot.
    pub fn overdue_reads(&mut self, open: impl Iterator<Item = Duration> + Clone) {
        let older_than =
            |limit| open.clone().filter(|start| self.now - *start > limit).count() as f64;
        let interval = self.now - self.previous_at;
        let [low, high] = [STALL_LIMIT + interval, STALL_LIMIT].map(older_than);
        self.within("reads_overdue", "", low, high);
    }
}
