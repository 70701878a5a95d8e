//! How much of a group's recent work has failed or was late.
//!
//! Among thousands of groups, some always have a few bad requests. Only a few groups get series of
//! their own, and those must be the worst ones, not whichever had a bad request last. So groups are
//! ranked by their share of bad operations, from counts that decay over time.

use super::trouble::{Condition, Subject};
use crate::recording::symptoms::{CLIENTS, Symptoms};
use crate::series::{KINDS, Kind};

/// The seconds in which a count of operations decays to half. A group stops counting as troubled
/// once nothing has failed or been late for this long.
const HALF_LIFE: f32 = 15.0;
/// A group counts as troubled only if its decaying count of bad operations reaches this. One bad
/// operation among good ones stays below it, and two within a half-life reach it.
const LEAST_COUNT: f32 = 1.5;
/// A group counts as troubled only if at least this share of its operations is bad. It is half of
/// the lowest share for which any alert fires.
const LEAST_SHARE: f32 = 0.005;
/// This many good operations are added to the divisor of each share, so that a group with very few
/// operations does not rank as the worst.
const ASSUMED_GOOD: f32 = 10.0;

/// The kinds of operation that are not counted for each group. Only the late ones are reported, so
/// their share is unknown.
const UNCOUNTED: [Kind; 3] = [Kind::Append, Kind::Apply, Kind::RoundTrip];

/// The time between two scans.
#[derive(Clone, Copy)]
pub(super) struct ScanInterval {
    seconds: f32,
    /// The factor by which a count decays in this time.
    factor: f32,
}

impl ScanInterval {
    pub fn of(seconds: f32) -> ScanInterval {
        ScanInterval { seconds, factor: (-seconds / HALF_LIFE).exp2() }
    }
}

#[derive(Clone, Copy, Default)]
struct Bad {
    count: f32,
    seconds_ago: f32,
}

impl Bad {
    fn add(&mut self, count: u64, interval: ScanInterval) {
        self.count = self.count * interval.factor + count as f32;
        self.seconds_ago = if count > 0 { 0.0 } else { self.seconds_ago + interval.seconds };
    }

    /// Returns the share of these bad operations among `all`, or zero if they are too few or too
    /// old for the group to count as troubled.
    fn share_in(self, all: f32) -> f32 {
        let share = self.count / (all.max(self.count) + ASSUMED_GOOD);
        // In a group with hardly any work, a single bad operation is enough if it is most of the
        // work.
        let is_majority = 2.0 * self.count > all;
        let is_enough = self.count >= LEAST_COUNT || is_majority;
        let is_trouble = is_enough && share >= LEAST_SHARE && self.seconds_ago <= HALF_LIFE;
        if is_trouble { share } else { 0.0 }
    }
}

/// The decaying counts of each [`Kind`] of operation. For the [`UNCOUNTED`] kinds, `late` counts
/// the scans that found a late operation, and not the operations.
#[derive(Default)]
pub(super) struct RecentOutcomes {
    all: [f32; KINDS],
    late: [Bad; KINDS],
    failed: [Bad; KINDS],
}

impl RecentOutcomes {
    /// Adds what has happened during `interval`.
    pub fn add(
        &mut self,
        interval: ScanInterval,
        arrivals: [u64; CLIENTS.len()],
        commits: u64,
        symptoms: Option<&Symptoms>,
        is_leader: bool,
    ) {
        for kind in 0..KINDS {
            let client = CLIENTS.iter().position(|client| *client as usize == kind);
            let late = symptoms.map_or(0, |symptoms| symptoms.late[kind].take());
            let mut failed = symptoms.map_or(0, |symptoms| symptoms.failed[kind].take());
            // Ignore the failures on a follower, which refuses proposals and reads in order to
            // redirect their clients.
            if !is_leader && (kind == Kind::Write as usize || kind == Kind::Read as usize) {
                failed = 0;
            }
            let all = client.map_or(commits.saturating_add(failed), |client| arrivals[client]);
            self.all[kind] = self.all[kind] * interval.factor + all as f32;
            let is_uncounted = UNCOUNTED.iter().any(|uncounted| *uncounted as usize == kind);
            self.late[kind].add(if is_uncounted { late.min(1) } else { late }, interval);
            self.failed[kind].add(failed, interval);
        }
    }

    /// Whether the counts have decayed so far that they can be dropped.
    pub fn has_faded(&self) -> bool {
        // A count is small if one more bad operation would not lift it to `LEAST_COUNT`.
        let is_small = |bad: &Bad| bad.count < LEAST_COUNT - 1.0;
        self.all.iter().all(|all| *all < ASSUMED_GOOD / 2.0)
            && self.late.iter().chain(&self.failed).all(is_small)
    }

    /// Returns the share of the recent requests that are `hanging`.
    pub fn hanging_share(recent: Option<&RecentOutcomes>, hanging: f32) -> f32 {
        let all = recent.map_or(0.0, |it| CLIENTS.iter().map(|kind| it.all[*kind as usize]).sum());
        hanging / (all.max(hanging) + ASSUMED_GOOD)
    }

    /// Returns each way in which a group's operations can fail or be late, with the share of bad
    /// operations. The share is zero if the group does not have that trouble.
    pub fn troubles(&self, own: Subject) -> [(Condition, Subject, f32); 7] {
        let share =
            |bad: &[Bad; KINDS], kind: Kind| bad[kind as usize].share_in(self.all[kind as usize]);
        let of_clients = |bad| CLIENTS.iter().map(|kind| share(bad, *kind)).fold(0.0, f32::max);
        let of_scans = |kind: Kind| self.late[kind as usize].share_in(2.0 * HALF_LIFE);
        [
            (Condition::Failing, Subject::Clients, of_clients(&self.failed)),
            (Condition::Failing, own, share(&self.failed, Kind::Write)),
            (Condition::Late, Subject::Clients, of_clients(&self.late)),
            (
                Condition::Late,
                own,
                share(&self.late, Kind::Write).max(share(&self.late, Kind::Commit)),
            ),
            (Condition::LogSlow, own, of_scans(Kind::Append)),
            (Condition::ApplySlow, own, of_scans(Kind::Apply)),
            (Condition::FollowerSlow, own, of_scans(Kind::RoundTrip)),
        ]
    }
}
