//! Resends data that is normally sent only once, if its request is lost.

use super::staleness::EndedSeries;
use super::{RemoteWriteEncoder, RemoteWriteVersion};
use crate::limits::MAX_REMOTE_WRITE_MARKERS;

/// Data that is sent only once, and must be resent if its request is lost: the staleness
/// markers, which tell the receiver that series have ended, and in version 1.0 also the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentOnce {
    markers: Vec<EndedSeries>,
    has_metadata: bool,
}

impl SentOnce {
    /// Returns the staleness markers and metadata of the requests that `encoder` encoded most
    /// recently.
    pub fn from_encoder(encoder: &RemoteWriteEncoder) -> SentOnce {
        let has_metadata = encoder.messages.last_requests.is_some_and(|last| last.has_metadata);
        let has_metadata = has_metadata && encoder.version() == RemoteWriteVersion::V1;
        SentOnce { markers: encoder.messages.plan.markers.clone(), has_metadata }
    }

    /// Returns whether there is nothing to send again.
    pub fn is_empty(&self) -> bool {
        self.markers.is_empty() && !self.has_metadata
    }

    /// Includes this data in the next requests of `encoder`. If more than
    /// [`MAX_REMOTE_WRITE_MARKERS`] staleness markers are then waiting, the oldest are dropped.
    pub fn send_again(self, encoder: &mut RemoteWriteEncoder) {
        if self.has_metadata {
            encoder.messages.metadata_sent_at = None;
        }
        let pending_markers = &mut encoder.messages.pending_markers;
        pending_markers.extend(self.markers);
        pending_markers.drain(..pending_markers.len().saturating_sub(MAX_REMOTE_WRITE_MARKERS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fields::Fields;
    use std::time::Duration;
    use tachometer_engine::Snapshot;
    use tachometer_engine::columns::SnapshotExt as _;

    #[test]
    fn pending_markers_are_bounded_and_sent_once() {
        let marker = |index: usize| EndedSeries {
            labels: vec![
                ("__name__".to_owned(), "n".to_owned()),
                ("at".to_owned(), index.to_string()),
            ],
            is_native: index.is_multiple_of(2),
        };
        let mut encoder = RemoteWriteEncoder::new(RemoteWriteVersion::V1).classic_histograms(false);
        let markers: Vec<EndedSeries> = (0..MAX_REMOTE_WRITE_MARKERS + 5).map(marker).collect();
        SentOnce { markers: markers[..100].to_vec(), has_metadata: false }.send_again(&mut encoder);
        SentOnce { markers: markers[100..].to_vec(), has_metadata: false }.send_again(&mut encoder);
        assert!(encoder.messages.pending_markers == markers[5..], "the oldest markers are dropped");
        // A duplicate marker is sent only once.
        encoder.messages.pending_markers.push(markers[7].clone());
        let snapshot = Snapshot::none(tachometer_engine::Moment {
            unix: Duration::from_secs(9),
            elapsed: Duration::ZERO,
        });
        // Field 1 of a request is a series.
        let mut count_series = |snapshot: &Snapshot| {
            let mut count = 0;
            encoder.encode_messages(snapshot, |message| {
                count += Fields::new(message).filter(|field| field.bytes(1).is_some()).count();
            });
            count
        };
        assert_eq!(count_series(&snapshot), MAX_REMOTE_WRITE_MARKERS);
        assert_eq!(count_series(&snapshot), MAX_REMOTE_WRITE_MARKERS, "encoding is repeatable");
        let clock = tachometer_engine::ManualClock::at(Duration::from_secs(9));
        let registry = tachometer_engine::Registry::new();
        let engine = tachometer_engine::Engine::builder().registry(&registry).manual(&clock);
        assert_eq!(count_series(&engine.start().unwrap().refresh()), 0);
    }
}
