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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Target;
    use crate::kinds::Format;
    use tachometer_engine::{Engine, Registry};

    #[test]
    fn targets_with_a_statsd_encoder_send_increments() {
        // The targets are never started, so nothing is sent to these addresses.
        for target in [
            Target::http("http://127.0.0.1:0", StatsdEncoder::new()),
            Target::lines("127.0.0.1:0", StatsdEncoder::new()),
            Target::datagrams("127.0.0.1:0", StatsdEncoder::new()),
        ] {
            let Format::Custom(mut protocol) = target.format else { panic!("{target:?}") };
            let registry = Registry::new();
            let counter = registry.counter("requests_total", "Requests.").unwrap();
            let engine = Engine::builder().registry(&registry).own_metrics(false).start().unwrap();
            for increment in [3, 2] {
                counter.add(increment);
                let (snapshot, mut payloads) = (engine.refresh(), Vec::new());
                protocol.prepare(&snapshot, &mut payloads);
                let body = String::from_utf8_lossy(&payloads[0].body);
                assert!(body.contains(&format!(":{increment}|c")), "{body}");
                protocol.acknowledged(Part { generation: snapshot.generation(), index: 0 }, &[]);
            }
        }
    }
}
