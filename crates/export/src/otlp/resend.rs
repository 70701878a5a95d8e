//! Keeps end markers until their requests have been delivered, and resends those that were lost.
//!
//! An end marker is a data point without a value, which tells the receiver that a series has ended.

use super::Settings;
use super::extra::EndMarkers;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{Cursor, SnapshotExt as _, Tracked};
use tachometer_engine::diagnostics::{Level, log_message};

/// The maximum number of snapshots whose markers wait to be reported as delivered or lost. A limit
/// is needed because a push protocol that wraps `OtlpProtocol` might never report either outcome.
const MAX_PENDING_SNAPSHOTS: usize = 1_000;

/// The initial limit on the number of lost markers that are resent with one snapshot. If a snapshot
/// has more series than the limit, the limit rises to that number.
///
/// Without a limit, requests could grow during an outage until the receiver refuses them all.
const INITIAL_RESEND_LIMIT: usize = 1_000;

/// Decides which end markers are sent with each snapshot.
#[derive(Debug)]
pub(super) struct MarkerTracker {
    /// Remembers the last encoded snapshot. The cursor is never rolled back, because even a request
    /// that is reported as lost may have reached the receiver.
    cursor: Cursor,
    /// The markers that may not have been delivered, oldest first.
    pending: Vec<PendingMarkers>,
    resend_limit: usize,
    has_warned: bool,
}

/// The markers that were sent with one snapshot.
#[derive(Debug)]
struct PendingMarkers {
    markers: EndMarkers,
    generation: u64,
    /// The index of the first of the snapshot's requests that can contain markers.
    first_request: usize,
    is_lost: bool,
}

impl MarkerTracker {
    #[inline]
    pub(super) fn new() -> MarkerTracker {
        let cursor = Cursor::new(Tracked::Series);
        MarkerTracker {
            cursor,
            pending: Vec::new(),
            resend_limit: INITIAL_RESEND_LIMIT,
            has_warned: false,
        }
    }

    /// Returns the markers to send with `snapshot`: the lost ones, and those of the series that
    /// have ended since the previous call.
    #[inline]
    pub(super) fn take_due(&mut self, snapshot: &Snapshot, settings: &Settings) -> EndMarkers {
        // Drop the marker of a series that has reappeared. It gets a new marker if it ends again.
        for pending in &mut self.pending {
            pending.markers.remove_live(&snapshot.columns().layout);
        }
        let mut markers = EndMarkers::default();
        for lost in self.pending.extract_if(.., |pending| pending.is_lost) {
            markers.append(lost.markers);
        }
        self.resend_limit = self.resend_limit.max(snapshot.len());
        if markers.truncate(self.resend_limit) > 0 {
            self.warn_once();
        }

        markers.append(EndMarkers::from_diff(self.cursor.diff(snapshot), settings));
        self.cursor.advance(snapshot);
        markers
    }

    /// Records that `markers` were sent with snapshot `generation`, in the request at index
    /// `first_request` or in later ones.
    #[inline]
    pub(super) fn track(&mut self, markers: EndMarkers, generation: u64, first_request: usize) {
        if !markers.is_empty() {
            self.pending.push(PendingMarkers {
                markers,
                generation,
                first_request,
                is_lost: false,
            });
        }
        if self.pending.len() > MAX_PENDING_SNAPSHOTS {
            self.pending.remove(0);
            self.warn_once();
        }
    }

    #[inline]
    pub(super) fn has_lost(&self) -> bool {
        self.pending.iter().any(|pending| pending.is_lost)
    }

    #[inline]
    fn warn_once(&mut self) {
        if !std::mem::replace(&mut self.has_warned, true) {
            let message = "too many OTLP end markers are unconfirmed to resend them all; the \
                           receiver may show ended series until its lookback period has passed";
            log_message(Level::Warn, message);
        }
    }

    /// Records the outcome of the request at `index` of snapshot `generation`.
    #[inline]
    pub(super) fn report_outcome(&mut self, generation: u64, index: usize, is_delivered: bool) {
        if is_delivered {
            // Requests are delivered in order, so those of earlier snapshots can no longer be lost.
            self.pending.retain(|pending| pending.is_lost || pending.generation >= generation);
        } else {
            for pending in &mut self.pending {
                pending.is_lost |=
                    pending.generation == generation && index >= pending.first_request;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OtlpEncoder;
    use tachometer_engine::{Engine, ManualClock, Registry};

    #[test]
    fn markers_do_not_accumulate_if_no_outcome_is_reported() {
        let registry = Registry::new();
        let clock = ManualClock::at(std::time::Duration::from_secs(1));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let settings = OtlpEncoder::protobuf().settings;
        let mut tracker = MarkerTracker::new();
        for id in 0..MAX_PENDING_SNAPSHOTS + 10 {
            let scope = registry.scope([("id", id.to_string())]).unwrap();
            scope.gauge("level", "A level.").unwrap().set(1.0);
            let snapshot = engine.refresh();
            let markers = tracker.take_due(&snapshot, &settings);
            tracker.track(markers, snapshot.generation(), 0);
            scope.unregister();
        }
        assert_eq!(tracker.pending.len(), MAX_PENDING_SNAPSHOTS);
        assert!(tracker.has_warned);
    }
}
