//! Keeps end markers until their requests have been delivered, and resends those that were lost.

use super::Settings;
use super::extra::EndMarkers;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{Cursor, SnapshotExt as _, Tracked};

/// The number of lost markers that one snapshot may resend, unless some snapshot had more series.
/// Without a limit, requests could grow during an outage until the receiver refuses them all.
const MAX_RESENT_MARKERS: usize = 1_000;

/// Decides which end markers are sent with each snapshot.
#[derive(Debug)]
pub(super) struct MarkerTracker {
    /// The last encoded snapshot. It is never rolled back, because even a lost request may have
    /// reached the receiver.
    cursor: Cursor,
    /// The markers that may not have been delivered, oldest first.
    pending: Vec<PendingMarkers>,
    max_resent: usize,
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
    pub(super) fn new() -> MarkerTracker {
        let cursor = Cursor::new(Tracked::Series);
        MarkerTracker { cursor, pending: Vec::new(), max_resent: MAX_RESENT_MARKERS }
    }

    /// Returns the markers to send with `snapshot`: the lost ones, and those of the series that
    /// have ended since the previous call.
    pub(super) fn take_due(&mut self, snapshot: &Snapshot, settings: &Settings) -> EndMarkers {
        // A series that has returned must not be ended. It gets a new marker if it ends again.
        for pending in &mut self.pending {
            pending.markers.remove_live(&snapshot.columns().layout);
        }
        let mut markers = EndMarkers::default();
        for lost in self.pending.extract_if(.., |pending| pending.is_lost) {
            markers.append(lost.markers);
        }
        self.max_resent = self.max_resent.max(snapshot.len());
        markers.truncate(self.max_resent);

        markers.append(EndMarkers::from_diff(self.cursor.diff(snapshot), settings));
        self.cursor.advance(snapshot);
        markers
    }

    /// Records that `markers` are in the requests of snapshot `generation`, from `first_request` on.
    pub(super) fn track(&mut self, markers: EndMarkers, generation: u64, first_request: usize) {
        if !markers.is_empty() {
            self.pending.push(PendingMarkers {
                markers,
                generation,
                first_request,
                is_lost: false,
            });
        }
    }

    /// Records the outcome of the request at `index` of snapshot `generation`.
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
