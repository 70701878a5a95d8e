//! Decides when the next commit is overdue.
//!
//! Each commit sets a deadline for the next. A new view extends the deadline to just after its own
//! timeout, but only while the lack of commits has an explanation: the pipeline is still filling,
//! or the views have failed under leaders whose absence the chain tolerates.

use super::members::{EXCUSES_PER_LEADER, Members};
use super::views::Failure;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_catalogue::hotstuff2::ParticipationMetrics;
use tachometer_engine::adapter::add_weak_collector;
use tachometer_engine::{Registry, Stamp};

/// A gap between commits that is shorter than this is never a halt.
const SHORTEST_HALT: Duration = Duration::from_secs(7);
/// The time that is allowed for the first commit, and for each commit before the first view.
const STARTUP: Duration = Duration::from_secs(60);
/// The time that a view change may take.
const VIEW_CHANGE: Duration = Duration::from_secs(3);
/// The most successful views in a row that a protocol may need before it commits a block.
const PIPELINE: u32 = 4;
/// The most failed views that can extend the deadline for a commit. A view in which no quorum was
/// seen counts as [`EXCUSES_WITHOUT_QUORUM`] views, because a node that is cut off sees such views
/// too.
const EXCUSES: u32 = 16;
const EXCUSES_WITHOUT_QUORUM: u32 = 4;

/// What the collector reads. Times are nanoseconds since `started`. All accesses are relaxed: the
/// words publish nothing else, and a mix of old and new ones lasts for one snapshot, which fires no
/// alert.
struct Shared {
    started: Stamp,
    committed_ns: AtomicU64,
    deadline_ns: AtomicU64,
    /// Whether the node has committed since it started or was idle.
    is_committing: AtomicBool,
    metrics: ParticipationMetrics,
}

impl Shared {
    fn collect(&self) {
        let now_ns = self.started.elapsed_ns();
        let age = now_ns.saturating_sub(self.committed_ns.load(Relaxed)) as f64 / 1e9;
        self.metrics.commit_age.set(age);
        self.metrics.stalled.set(match () {
            _ if now_ns > self.deadline_ns.load(Relaxed) => age,
            _ if self.is_committing.load(Relaxed) => 0.0,
            _ => f64::NAN,
        });
    }
}

pub(super) struct Progress {
    shared: Arc<Shared>,
    /// A copy of `Shared::started`, which spares each hook a cache miss.
    started: Stamp,
    /// When the next commit is overdue, or `None` while the chain is idle.
    deadline: Option<Duration>,
    /// When the current view began, and how long it may take.
    view_began_at: Duration,
    allowance: Duration,
    /// The successful views in a row since the last commit. `excuses` counts the failed views that
    /// have been allowed to extend the deadline.
    successes: u32,
    excuses: u32,
    is_explained: bool,
    /// The commits since the current view should have ended.
    late_commits: u64,
}

fn to_ns(time: Duration) -> u64 {
    time.as_nanos().try_into().unwrap_or(u64::MAX)
}

impl Progress {
    pub fn new(registry: &Registry, metrics: &ParticipationMetrics) -> Progress {
        let shared = Arc::new(Shared {
            started: Stamp::now(),
            committed_ns: AtomicU64::new(0),
            deadline_ns: AtomicU64::new(to_ns(STARTUP)),
            is_committing: AtomicBool::new(false),
            metrics: metrics.clone(),
        });
        let _ = add_weak_collector(registry, &shared, Shared::collect);
        let (deadline, allowance) = (Some(STARTUP), STARTUP);
        Progress {
            started: shared.started,
            shared,
            deadline,
            view_began_at: Duration::ZERO,
            allowance,
            late_commits: 0,
            successes: 0,
            excuses: 0,
            is_explained: true,
        }
    }

    /// Returns the time since the node started.
    pub fn now(&self) -> Duration {
        Duration::from_nanos(self.started.elapsed_ns())
    }

    /// Sets the next deadline after a commit. Without `has_view`, the node is only replaying its
    /// log or catching up, which does not show that the chain commits.
    pub fn on_commit(&mut self, has_view: bool, members: &mut Members) {
        let now = self.now();
        self.shared.committed_ns.store(to_ns(now), Relaxed);
        if self.deadline.is_some() {
            self.late_commits += u64::from(now.saturating_sub(self.view_began_at) > self.allowance);
            members.set_only_follows(self.late_commits > u64::from(PIPELINE));
            self.restart(now, members);
            self.shared.is_committing.store(has_view, Relaxed);
        }
    }

    /// Ends the longer deadline of a node that has just started. Called when the others are seen to
    /// wait for a quorum.
    pub fn on_quorum_missing(&mut self) {
        if !self.shared.is_committing.load(Relaxed) {
            let latest = self.view_began_at.saturating_add(self.allowance.max(SHORTEST_HALT));
            self.set_deadline(self.deadline.map(|deadline| deadline.min(latest)));
        }
    }

    pub fn on_idle(&mut self) {
        self.set_deadline(None);
        self.shared.is_committing.store(false, Relaxed);
    }

    /// Called when a view begins, with the `failure` of the one before.
    pub fn on_view(
        &mut self,
        now: Duration,
        timeout: Duration,
        failure: Option<Failure>,
        members: &mut Members,
    ) {
        (self.view_began_at, self.late_commits) = (now, 0);
        members.set_only_follows(false);
        self.allowance = timeout.saturating_add(VIEW_CHANGE);
        let Some(deadline) = self.deadline else { return self.restart(now, members) };
        // Call `explains` even if the deadline has passed. It counts the failed views of each
        // leader, which show who causes the halt.
        self.is_explained &= self.explains(failure, members) && now <= deadline;
        if self.is_explained {
            self.set_deadline(Some(deadline.max(now.saturating_add(self.allowance))));
        }
    }

    fn explains(&mut self, failure: Option<Failure>, members: &mut Members) -> bool {
        let Some(Failure { suspect, has_quorum, .. }) = failure else {
            self.successes = self.successes.saturating_add(1);
            if self.successes > PIPELINE {
                self.clear_excuses(members);
            }
            return self.successes <= PIPELINE;
        };
        self.successes = 0;
        self.excuses =
            self.excuses.saturating_add(if has_quorum { 1 } else { EXCUSES_WITHOUT_QUORUM });
        let Some(suspect) = suspect else { return false };
        members.all[suspect].excuses = members.all[suspect].excuses.saturating_add(1);
        let is_within_limits =
            self.excuses <= EXCUSES && members.all[suspect].excuses <= EXCUSES_PER_LEADER;
        // A chain tolerates faulty leaders with up to a third of the power. Any one view can fail,
        // whatever the power of its leader.
        let are_tolerated =
            || self.excuses == 1 || !members.power(|it| it.excuses > 0).exceeds_third();
        is_within_limits && are_tolerated()
    }

    fn clear_excuses(&mut self, members: &mut Members) {
        if std::mem::take(&mut self.excuses) > 0 {
            members.all.iter_mut().for_each(|member| member.excuses = 0);
        }
    }

    fn restart(&mut self, now: Duration, members: &mut Members) {
        self.clear_excuses(members);
        (self.successes, self.is_explained) = (0, true);
        self.set_deadline(Some(now.saturating_add(self.allowance.max(SHORTEST_HALT))));
    }

    fn set_deadline(&mut self, deadline: Option<Duration>) {
        self.deadline = deadline;
        self.shared.deadline_ns.store(deadline.map_or(u64::MAX, to_ns), Relaxed);
    }
}
