//! Measures the time since an openraft node's core task last ran.
//!
//! The core sends its metrics after each round of its loop. During a long round, its appends show
//! that it runs. Subscribing to the channel would cost a wake-up for each entry, so the collector
//! and the [ticker](super::ticker) only poll the channel and the log for a change.
//!
//! In openraft 0.9, a timer causes a round even on a node that hears from nobody.
//! The core of 0.10 sleeps instead. The probe cannot wake it without holding a `Raft`, which
//! would keep the node alive. So that core also counts as running whenever the ticker runs on its
//! executor, unless the core is waiting in a call of the application.

use super::updater::SendUpdater;
use crate::time::{Instant, MS, now};
use crate::timeline::Timeline;
use std::sync::Arc;
use tachometer_support::sync::Mutex;

/// If two polls are further apart than this, a change between them does not show that the core has
/// run recently.
const MAX_GAP_NS: u64 = 2_000 * MS;

pub(crate) struct CoreMonitor {
    timeline: Arc<Timeline>,
    /// `None` unless the probe follows a running node.
    watch: Mutex<Option<Watch>>,
}

struct Watch {
    /// A function that returns whether the core has run since its last call. It is `None` if only
    /// the node's own thread can tell.
    has_run: Option<SendUpdater>,
    polled_at: Instant,
    /// When the core last ran. Unless `is_known`, it may have been much earlier.
    ran_at: Instant,
    is_known: bool,
    /// Whether the core sleeps while it has no work, as in openraft 0.10.
    may_sleep: bool,
}

impl Watch {
    fn record(&mut self, has_run: bool) {
        let now = now();
        let gap = now - std::mem::replace(&mut self.polled_at, now);
        if has_run {
            self.is_known = gap.ns() <= MAX_GAP_NS;
            self.ran_at = if self.is_known { now - gap / 2 } else { now };
        }
    }
}

impl CoreMonitor {
    pub fn new(timeline: Arc<Timeline>) -> CoreMonitor {
        CoreMonitor { timeline, watch: Mutex::default() }
    }

    /// Starts to watch a node's core task. `has_run` tells whether that task has run since the last
    /// call. Without it, the node's own thread must report this with [`CoreMonitor::record`].
    pub fn start(&self, has_run: Option<SendUpdater>) {
        let now = now();
        *self.watch.lock() =
            Some(Watch { has_run, polled_at: now, ran_at: now, is_known: false, may_sleep: false });
    }

    /// Declares that the watched core has no periodic tick.
    pub fn allow_sleep(&self) {
        if let Some(watch) = &mut *self.watch.lock() {
            watch.may_sleep = true;
        }
    }

    /// Counts openraft's core task as running now, if it is a version that sleeps while it has no
    /// work. The probe's ticker task calls this when nothing is known to hold up the core.
    pub fn on_unblocked(&self) {
        if let Some(watch) = self.watch.lock().as_mut().filter(|watch| watch.may_sleep) {
            let now = now();
            (watch.polled_at, watch.ran_at, watch.is_known) = (now, now, true);
        }
    }

    pub fn stop(&self) {
        let mut watch = self.watch.lock();
        *watch = None;
        self.timeline.series().condition.loop_silence.set(f64::NAN);
    }

    pub fn record(&self, has_run: bool) {
        if let Some(watch) = &mut *self.watch.lock() {
            watch.record(has_run);
        }
    }

    pub fn poll(&self) {
        if let Some(watch) = &mut *self.watch.lock()
            && let Some(has_run) = watch.has_run.as_ref().map(|has_run| has_run())
        {
            watch.record(has_run);
        }
    }

    /// Sets `raft_loop_silence_seconds`. Called before each metrics snapshot, on whichever thread
    /// takes it.
    pub fn publish(&self) {
        self.poll();
        let Some(watch) = &*self.watch.lock() else { return };
        let silence_ns = (now() - watch.ran_at).ns();
        let is_known = watch.is_known || silence_ns > MAX_GAP_NS;
        self.timeline.series().condition.loop_silence.set(if is_known {
            silence_ns as f64 / 1e9
        } else {
            f64::NAN
        });
    }
}
