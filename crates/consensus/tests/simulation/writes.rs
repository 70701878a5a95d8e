//! The true course of a node's writes, and the checks of their durations, their stages and the
//! list of the slowest.

use crate::environment::SECOND;
use crate::histograms::Samples;
use crate::stages::{EntryTimes, STAGES, StageTimes, Timeline};
use crate::truth::Check;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;
use tachometer::SlowOperation;
use tachometer::limits::SLOWEST_OPERATIONS;

/// A write that succeeded.
#[derive(Debug)]
struct Write {
    index: u64,
    start: Duration,
    duration: Duration,
    stages: StageTimes,
    /// Whether it must be listed if it is slow. Otherwise, a later write with the same times stands for it.
    is_listed: bool,
}

impl Write {
    fn has_stages(&self, nanos: [u64; 5]) -> bool {
        Duration::from_nanos(nanos.iter().sum()) == self.duration
            && self.stages.iter().zip(nanos).all(|(range, nanos)| range.contains(&nanos))
    }
}

#[derive(Default)]
pub struct Writes {
    pub timeline: Timeline,
    /// The entries that the node has appended, by index. Purged entries remain.
    pub entries: BTreeMap<u64, EntryTimes>,
    /// The entries of the log that the node has appended as the leader since it last started.
    pub own: BTreeSet<u64>,
    /// The writes that succeeded since the last snapshot.
    succeeded: Vec<Write>,
    /// The start and the duration of the writes that failed since the last snapshot.
    failed: Vec<(Duration, Duration)>,
    /// Whether a client has sent the node a write since the last snapshot.
    pub is_wanted: bool,
    /// For how many intervals in a row the node was sent writes and completed none.
    fruitless_intervals: u32,
    /// Whether a write both began and succeeded in the last interval.
    has_served: bool,
}

impl Writes {
    /// Records the start of an append, which replaces the entries from `indexes.start` on.
    pub fn appended(&mut self, indexes: Range<u64>, leads: bool, now: Duration) {
        self.entries.split_off(&indexes.start);
        self.own.split_off(&indexes.start);
        self.own.extend(indexes.clone().filter(|_| leads));
        let times = EntryTimes { appended: now, durable: None, committed: None, applied: None };
        self.entries.extend(indexes.map(|index| (index, times)));
    }

    /// Records that the entries up to `index` have reached the step whose time `step` returns.
    pub fn reached(
        &mut self,
        index: u64,
        step: fn(&mut EntryTimes) -> &mut Option<Duration>,
        now: Duration,
    ) {
        let times = self.entries.range_mut(..=index).rev().map(|(_, entry)| step(entry));
        for time in times.take_while(|time| time.is_none()) {
            *time = Some(now);
        }
    }

    /// Returns when the first entry after `index` was appended, if the node has appended one.
    pub fn appended_after(&self, index: u64) -> Option<Duration> {
        self.entries.range(index + 1..).next().map(|(_, entry)| entry.appended)
    }

    pub fn succeeded(&mut self, index: u64, start: Duration, now: Duration, is_listed: bool) {
        let stages = self.timeline.stages(start, self.entries[&index], now);
        self.succeeded.push(Write { index, start, duration: now - start, stages, is_listed });
    }

    pub fn failed(&mut self, start: Duration, now: Duration) {
        self.failed.push((start, now - start));
    }

    /// Checks the writes that ended since the last snapshot, and forgets them.
    pub fn check(&mut self, check: &mut Check<'_>) {
        self.check_totals(check);
        self.check_slowest_stages(check);
        self.check_list(check);
        self.check_serving(check);
        self.succeeded.clear();
        self.failed.clear();
    }

    /// Checks `raft_serving` against nothing but the fate of the writes.
    fn check_serving(&mut self, check: &mut Check<'_>) {
        let is_fruitless = std::mem::take(&mut self.is_wanted) && self.succeeded.is_empty();
        self.fruitless_intervals = if is_fruitless { self.fruitless_intervals + 1 } else { 0 };
        if self.fruitless_intervals >= 5 && check.exported.get("serving", "") == 1.0 {
            check.fail("serving", || "no write has succeeded for 5 s".to_owned());
        }
        let has_served = self.succeeded.iter().any(|write| write.start > check.previous_at);
        let has_led =
            check.previous.get("current_term", "") == check.exported.get("current_term", "");
        if self.has_served && has_served && has_led && check.previous.get("serving", "") != 1.0 {
            check.fail("serving", || {
                "writes succeeded before and after the last snapshot".to_owned()
            });
        }
        self.has_served = has_served;
    }

    fn listed(&self) -> impl Iterator<Item = &Write> {
        self.succeeded.iter().filter(|write| write.is_listed)
    }

    fn check_totals(&self, check: &mut Check<'_>) {
        let mut durations = Samples::default();
        for write in &self.succeeded {
            durations.require(write.duration.as_nanos() as u64);
        }
        check.histogram("write_duration_seconds", "", durations);
        let name = "write_stage_seconds_total";
        for (nth, stage) in STAGES.into_iter().enumerate() {
            let low: u64 = self.succeeded.iter().map(|write| write.stages[nth].start()).sum();
            let high: u64 = self.succeeded.iter().map(|write| write.stages[nth].end()).sum();
            check.grew(name, stage, low as f64, high as f64);
        }
        let stages: u128 = STAGES.iter().map(|stage| check.exported.get(name, stage) as u128).sum();
        let sum = check.exported.histogram("write_duration_seconds", "").map_or(0, |all| all.sum());
        if stages != sum {
            check.fail(name, || format!("the stages add up to {stages}, not {sum}"));
        }
    }

    /// Checks that the snapshot added the stages of the slowest write to their counters.
    fn check_slowest_stages(&self, check: &mut Check<'_>) {
        let name = "slowest_write_stage_seconds_total";
        check.compared.insert(name);
        let nanos = STAGES.map(|stage| check.increase(name, stage) as u64);
        let duration = Duration::from_nanos(nanos.iter().sum());
        let slowest = self.listed().max_by_key(|write| write.duration);
        let is_true = duration.is_zero()
            || self.succeeded.iter().any(|write| write.has_stages(nanos))
            || self.failed.iter().any(|(_, took)| *took == duration);
        if !is_true || slowest.is_some_and(|write| duration < write.duration) {
            check.fail(name, || format!("grew by {nanos:?}, but the slowest is {slowest:?}"));
        }
    }

    /// Checks that each listed write happened, and that only slower ones displace a write. A failed
    /// write must be listed if it took over a second.
    fn check_list(&self, check: &mut Check<'_>) {
        let (id, epoch, all) = (check.id.to_string(), check.epoch, check.slowest);
        let is_own = |listed: &&SlowOperation| listed.labels().any(|pair| pair == ("replica", &id));
        let own: Vec<_> = all.iter().filter(is_own).collect();
        for listed in &own {
            let (start, duration) = (listed.start() - epoch, listed.duration());
            let time_in = |stage| listed.stages().find(|(name, _)| *name == stage).unwrap().1;
            let nanos = STAGES.map(|stage| time_in(stage).as_nanos() as u64);
            let write = self.succeeded.iter().find(|write| write.index == listed.id());
            let is_true = write
                .is_some_and(|write| write.start == start && write.has_stages(nanos))
                || self.failed.contains(&(start, duration));
            if !is_true || listed.metric() != "raft_write_duration_seconds" {
                let index = listed.id();
                check.fail("a wrong slowest write", || {
                    format!("entry {index} from {start:?} took {nanos:?}, but is {write:?}")
                });
            }
        }
        // The list is sorted, and all nodes share it.
        let cutoff = all.get(SLOWEST_OPERATIONS - 1).map_or(Duration::ZERO, |last| last.duration());
        for write in self.listed().filter(|write| write.duration > cutoff) {
            let times = own.iter().filter(|listed| listed.id() == write.index).count();
            if times != 1 {
                check.fail("a missing slowest write", || format!("{times} times: {write:?}"));
            }
        }
        for &(start, took) in self.failed.iter().filter(|(_, took)| *took > cutoff.max(SECOND)) {
            if !own.iter().any(|it| (it.start() - epoch, it.duration()) == (start, took)) {
                check.fail("a missing failed write", || format!("from {start:?}, for {took:?}"));
            }
        }
    }
}
