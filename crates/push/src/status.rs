//! The delivery status of push targets.

use std::time::Duration;

/// The delivery status of a target. It contains no request headers, query strings or bodies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TargetStatus {
    /// The target's name.
    pub name: String,
    /// The number of queued payloads, including the one being sent.
    pub waiting: usize,
    /// The size of the queued payloads in bytes, including headers and length fields.
    pub waiting_bytes: usize,
    /// The number of payloads that the target accepted.
    pub sent: u64,
    /// The number of payloads that were dropped.
    pub dropped: u64,
    /// The number of points that the target rejected from otherwise accepted payloads, in an OTLP
    /// partial success or a remote write 2.0 partial write.
    pub rejected: u64,
    /// The target's most recent message about rejected points, or its most recent warning,
    /// truncated to [`MAX_PUSH_MESSAGE_BYTES`](crate::limits::MAX_PUSH_MESSAGE_BYTES).
    pub last_rejection: Option<String>,
    /// When the target last accepted a payload, as time since the Unix epoch.
    pub last_success: Option<Duration>,
    /// The most recent error, if no payload has been delivered since.
    pub last_error: Option<String>,
    /// The reason why the target's [spool file](crate::Target::spool_file) cannot be used. Payloads
    /// are queued only in memory while this is `Some`.
    pub spool_error: Option<String>,
}

/// The result of a [flush](crate::Pusher::flush), or of the final one when the pusher stops.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Flush {
    /// The status of each target. Payloads that were still queued after the final flush were
    /// dropped, or remain in the spool file if there is one.
    pub targets: Vec<TargetStatus>,
    /// Whether every target accepted everything, from the first push to the end of the flush.
    pub(crate) is_delivered: bool,
    is_complete: bool,
}

impl Flush {
    /// Returns the result of flushing the snapshot of `generation`. `last_loss` is the generation
    /// of the latest snapshot that was due when a target lost data.
    pub(crate) fn new(
        targets: Vec<TargetStatus>,
        generation: u64,
        last_loss: Option<u64>,
    ) -> Flush {
        let is_drained = is_drained(&targets);
        Flush {
            targets,
            is_delivered: is_drained && last_loss.is_none(),
            is_complete: is_drained && last_loss.is_none_or(|loss| loss < generation),
        }
    }

    /// Returns `true` if every target accepted the flush's snapshot, and the payloads that were
    /// queued before it. A payload that is still queued or was dropped makes this `false`, and so
    /// does a rejected point. Losses before the flush count only in [`TargetStatus`].
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }
}

/// Returns whether no payloads are left in any target's queue.
pub(crate) fn is_drained(targets: &[TargetStatus]) -> bool {
    targets.iter().all(|target| target.waiting == 0)
}
