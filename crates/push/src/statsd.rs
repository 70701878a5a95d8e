//! The StatsD protocol, which sends deltas since the last snapshot that was sent.

use super::protocol::{Page, Part, Payload, Protocol};
use std::sync::Arc;
use tachometer_engine::Snapshot;
use tachometer_export::StatsdEncoder;

/// Prepares a delta only after the operating system has accepted the previous one. Data that could
/// not be sent, because the hostname did not resolve or the network was down, is therefore included
/// in the next delta.
#[derive(Debug)]
pub(super) struct Statsd {
    page: Page<StatsdEncoder>,
    /// The snapshot whose delta is queued.
    prepared: Option<Arc<Snapshot>>,
}

impl Statsd {
    pub(super) fn new(encoder: StatsdEncoder) -> Statsd {
        Statsd { page: Page::new(encoder), prepared: None }
    }
}

impl Protocol for Statsd {
    fn prepare(&mut self, snapshot: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        let before = payloads.len();
        self.page.prepare(snapshot, payloads);
        // An empty output means no increases and no gauges, so the next delta keeps the same
        // baseline.
        if payloads.len() > before {
            self.prepared = Some(snapshot.clone());
        }
    }

    fn waits(&self) -> bool {
        true
    }

    fn acknowledged(&mut self, _part: Part, _answer: &[u8]) {
        if let Some(prepared) = self.prepared.take() {
            self.page.encoder.acknowledge(&prepared);
        }
    }

    fn lost(&mut self, _part: Part) {
        self.prepared = None;
    }
}
