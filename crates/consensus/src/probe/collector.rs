//! The state that a probe shares with its node, and the collector that reads what the node
//! publishes.

use super::dormant::{DELAY_NS, Dormant, Fingerprint};
use crate::recording::link::Link;
use crate::recording::member::Member;
use crate::replica::operations::READY;
use crate::replica::{Liveness, Replica, Status};
use crate::time::{Instant, now};
use crate::timeline::progress::{Change, Progress};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tachometer_engine::adapter::Amendments;
use tachometer_engine::{Collector, Error, Registry};
use tachometer_support::sync::Mutex;

/// How long a peer may leave a request unanswered before it counts as down, unless ticks decide.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long after an election the followers have to report their progress.
const ELECTION_GRACE: Duration = Duration::from_secs(1);

#[repr(C, align(64))]
pub(crate) struct Shared {
    pub replica: Replica<u64>,
    pub(super) state: Mutex<State>,
}

/// The state that seldom changes, and so is behind a lock.
#[derive(Default)]
#[repr(C)]
pub(super) struct State {
    dormant: Option<Dormant>,
    /// While the node is idle and its gauges are up to date: a value that changes if its loop runs,
    /// and when the collector first saw that value.
    idle: Option<(Fingerprint, Instant)>,
    pub running: Option<Running>,
    /// The node's indexes and counts from which the series were last set. `needs_amending` says
    /// whether they were set after the collector had run, so that the snapshot must be corrected.
    progress: Progress,
    needs_amending: bool,
    /// The inputs of the last [`Shared::update`], if that need not be repeated until they or the
    /// indexes change. It is `None` while a gauge changes with time alone, as a follower's lag
    /// does.
    settled: Option<Inputs>,
    /// Whether entries can be committed or acknowledged before their append is reported. It is set
    /// by `Probe::reports_appends_late`.
    pub has_late_appends: bool,
    /// The index up to which commits are counted. Those from before the first start never are.
    pub counted_commit: Option<u64>,
}

/// What [`Shared::update`] reads besides the [`Progress`], the links and the locked state.
#[derive(Clone, Copy, PartialEq)]
struct Inputs {
    appends: u64,
    handovers: u32,
    inherited_end: u64,
    is_idle: bool,
    knows_progress: bool,
}

pub(super) struct Running {
    pub id: u64,
    pub status: Status<u64>,
    /// Whether the node decides by its ticks which peers are down.
    pub counts_ticks: bool,
}

fn is_responsive(counts_ticks: bool, link: &Link, silence: Duration) -> bool {
    if counts_ticks { !link.is_late.load(Relaxed) } else { silence <= PEER_TIMEOUT }
}

fn publish_traffic(progress: &Progress, members: &[(u64, Arc<Member>)]) {
    for (id, member) in members {
        if let Some(peer) = progress.peer(*id) {
            member.as_peer().link.publish_traffic(peer.traffic);
        }
    }
}

impl Shared {
    /// Registers the series, and the callback that runs [`Shared::collect`] before each metrics
    /// snapshot.
    pub fn register(registry: &Registry) -> Result<(Arc<Shared>, Option<Collector>), Error> {
        let is_polled = false;
        let replica = Replica::register(registry, READY, is_polled)?;
        let shared = Arc::new(Shared { replica, state: Mutex::default() });
        let collect = |shared: &Shared| {
            shared.collect();
            true
        };
        let collector =
            shared.replica.registration.add_amending_collector(&shared, collect, Shared::amend);
        Ok((shared, collector))
    }

    /// Makes the collector set all series again. Call it before changing `state`.
    pub(super) fn wake(&self, state: &mut State) {
        (state.settled, state.idle) = (None, None);
        self.replica.timeline.on_changed();
        if let Some(dormant) = state.dormant.take() {
            self.replica.condition.resume(dormant.published_at.stamp());
        }
    }

    fn inputs(&self) -> Inputs {
        let (words, replica) = (&self.replica.timeline.words, &self.replica);
        Inputs {
            handovers: replica.timeline.binding.handovers(),
            appends: replica.append_history.appends(),
            inherited_end: words.inherited_end.get(),
            is_idle: words.is_idle.load(Relaxed)
                && replica.writes.get().is_none_or(|writes| writes.open().is_none()),
            knows_progress: words.knows_progress.load(Relaxed),
        }
    }

    /// Like [`Shared::update`], but cheap for a group that is idle or only exchanges heartbeats.
    fn update_if_changed(&self, state: &mut State) {
        let Some(Running { status, counts_ticks, .. }) = &state.running else { return };
        let (replica, members) = (&self.replica, self.replica.members.all());
        let are_followers_up = || {
            let (running, mut peers) =
                (replica.running(), members.iter().filter_map(|(_, it)| it.peer.get()));
            peers.all(|peer| is_responsive(*counts_ticks, &peer.link, peer.link.silence(running)))
        };
        // Check two things that the inputs do not show: another probe in the scope may have set the
        // gauges, and a follower may have gone down.
        let is_settled = state.settled == Some(self.inputs())
            && replica.timeline.is_alone()
            && (status.replication.is_none() || are_followers_up());
        match is_settled.then(|| state.progress.refresh(&self.replica.timeline.words, &members)) {
            Some(Change::Nothing) => {}
            Some(Change::Traffic) => {
                state.idle = None;
                publish_traffic(&state.progress, &members);
            }
            Some(Change::Indexes) | None => {
                // Drop the list first. `update` cannot remove a member while this reference to it
                // exists.
                drop(members);
                self.update(state);
            }
        }
    }

    /// Sets the gauges from `state`, and from the indexes and counts that the node's loop has
    /// published.
    pub(super) fn update(&self, state: &mut State) {
        let Some(Running { id, status, counts_ticks }) = &mut state.running else { return };
        let (replica, progress, members) =
            (&self.replica, &mut state.progress, self.replica.members.all());
        progress.refresh(&self.replica.timeline.words, &members);
        publish_traffic(progress, &members);
        // Keep updating while nodes that the membership no longer lists still have series, because
        // only an update removes them.
        let has_unlisted_members = members.len() > status.roles.len().max(1);
        drop(members);
        let inputs = self.inputs();
        status.committed = progress.committed;
        status.last_index = progress.log_end.saturating_sub(1);
        for (id, matched) in status.replication.iter_mut().flatten() {
            *matched = progress.peer(*id).map(|peer| peer.matched).filter(|index| *index > 0);
        }
        if state.has_late_appends {
            let matched = status.replication.iter().flatten().filter_map(|(_, index)| *index);
            status.last_index = matched.chain(status.committed).fold(status.last_index, u64::max);
        }
        let has_own_entries = progress.log_end > inputs.inherited_end;
        status.waiting_at =
            status.committed.filter(|index| *index < status.last_index && has_own_entries);
        status.is_idle = inputs.is_idle;
        status.durable = progress.durable;
        status.last_applied = progress.applied;
        // Judge the followers' progress only once the leader has appended an entry. Until then they
        // need not confirm anything.
        status.knows_progress = inputs.knows_progress && has_own_entries;
        let series = replica.series();
        series.raft.last_log_index.set(status.last_index as f64);
        series.raft.commit_index.set(status.committed.map_or(f64::NAN, |index| index as f64));
        if let (Some(committed), Some(counted)) = (status.committed, &mut state.counted_commit) {
            series.raft.entries_committed.add(committed.saturating_sub(*counted));
            *counted = committed.max(*counted);
        }
        let entries = status.last_index.saturating_sub(status.purged_index);
        series.raft.log_entries.set(entries as f64);
        let are_all_up = Cell::new(true);
        let is_responsive = |link: &Link, silence| {
            let is_up = is_responsive(*counts_ticks, link, silence);
            are_all_up.set(are_all_up.get() && is_up);
            is_up
        };
        let liveness = Liveness { timeout: ELECTION_GRACE, is_responsive: &is_responsive };
        replica.update(id, status, liveness);
        // Keep updating while a follower lags, because the age of its lag grows with time.
        let has_lag = status.replication.iter().flatten().any(|(_, matched)| {
            matched.map_or(status.knows_progress, |index| index < status.last_index)
        });
        state.settled = (are_all_up.get() && !has_lag && !has_unlisted_members).then_some(inputs);
        state.needs_amending = true;
    }

    /// Corrects a snapshot with the [indexes and counts](crate::timeline::progress) that the node
    /// has published since `collect` ran.
    fn amend(&self, amendments: &mut Amendments) {
        let (mut state, members) = (self.state.lock(), &self.replica.members);
        match &state.dormant {
            Some(dormant) if dormant.fingerprint == Fingerprint::read(&self.replica) => return,
            Some(_) => self.wake(&mut state),
            None => {}
        }
        let change = state.progress.refresh(&self.replica.timeline.words, &members.all());
        if change != Change::Nothing {
            self.update(&mut state);
        }
        if !state.needs_amending {
            return;
        }
        let series = self.replica.series();
        let metrics = &series.raft;
        for gauge in [
            &metrics.purged_index,
            &metrics.last_applied,
            &metrics.commit_index,
            &metrics.last_quorum_acked_index,
            &metrics.last_log_index,
            &metrics.snapshot_index,
            &metrics.log_entries,
            &metrics.log_bytes,
            &metrics.max_follower_lag_entries,
        ] {
            amendments.gauge(gauge);
        }
        amendments.counter(&metrics.entries_committed);
        members.for_each_peer(|peer| peer.amend(amendments));
    }

    pub fn collect(&self) {
        let (mut state, now) = (self.state.lock(), now());
        match state.dormant.as_mut().map(|dormant| dormant.publish(&self.replica, now)) {
            Some(true) => return,
            Some(false) => self.wake(&mut state),
            None => {}
        }
        let fingerprint = Fingerprint::read(&self.replica);
        self.replica.operations.publish();
        if state.running.is_some() {
            self.update_if_changed(&mut state);
            let silence = self.replica.timeline.watchdog.last_seen(now);
            let seconds = silence.map_or(f64::NAN, |silence| silence.as_secs_f64());
            self.replica.series().condition.loop_silence.set(seconds);
            let is_in_turn = self.replica.timeline.read_turn().0 > 0;
            self.replica
                .publish(is_in_turn || self.replica.timeline.words.is_blocked.load(Relaxed));
            let idle = state.idle.filter(|it| it.0 == fingerprint).unwrap_or((fingerprint, now));
            state.idle = state.settled.is_some_and(|it| it.is_idle).then_some(idle);
            // `Dormant` makes collecting an idle replica cheap. A replica in `Groups` (a row) does
            // not need it, because the scan of the groups skips the collectors of idle replicas.
            if state.idle.is_some()
                && !self.replica.registration.is_row()
                && (now - idle.1).ns() > DELAY_NS
            {
                state.dormant = Dormant::new(&self.replica, fingerprint, now);
            }
        } else {
            self.replica.publish_links();
        }
        self.replica.timeline.publish_slowest();
        state.needs_amending = false;
    }

    /// Sets the gauges of the running node for the last time, and forgets its work.
    pub(super) fn stop(&self, state: &mut State) {
        self.update(state);
        self.wake(state);
        if state.running.take().is_some() {
            let (timeline, now) = (&self.replica.timeline, now());
            for work in [&timeline.log_writes, &timeline.applies, &timeline.turn] {
                work.set(0, None);
            }
            timeline.log.stop(|| now);
            timeline.machine.stop(|| now);
            timeline.watchdog.on_stopped(now);
            timeline.words.is_blocked.store(false, Relaxed);
            self.replica.publish_stopped();
            timeline.publish_slowest();
        }
    }
}
