//! Captures the snapshots that a pusher gives to a protocol.
//!
//! These snapshots differ from the engine's, because the pusher adds the series that ended since
//! the last delivery. The protocol blocks the pusher's thread until the test scenario requests the
//! next snapshot, so the result does not depend on timing.

use super::Outcome;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use tachometer::push::{Payload, Protocol};
use tachometer::{Engine, Pusher, Snapshot, Target};
use test_support::push::fake::{FakeServer, WAIT_TIMEOUT, send_text};
use test_support::push::fixture::with_short_intervals;

/// A protocol that sends each snapshot to the [`SteppedPusher`], and then waits to be resumed.
#[derive(Debug)]
struct CapturingProtocol {
    snapshots: mpsc::Sender<Arc<Snapshot>>,
    resume: mpsc::Receiver<()>,
}

impl Protocol for CapturingProtocol {
    fn prepare(&mut self, snapshot: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        // Both calls fail once the scenario has ended.
        if self.snapshots.send(snapshot.clone()).is_ok() && self.resume.recv().is_ok() {
            payloads.push(Payload::new(b"payload".to_vec(), "text/plain"));
        }
    }

    fn waits(&self) -> bool {
        true
    }
}

/// A pusher that a scenario advances one snapshot at a time.
pub(super) struct SteppedPusher {
    snapshots: mpsc::Receiver<Arc<Snapshot>>,
    /// Must be dropped before the pusher, because dropping the pusher joins the blocked thread.
    resume: mpsc::Sender<()>,
    /// The outcome for the payload that the protocol is holding back.
    pending_outcome: Option<Outcome>,
    /// Whether the server rejects the payloads that it receives.
    should_reject: Arc<AtomicBool>,
    _pusher: Pusher,
    _server: FakeServer,
}

impl SteppedPusher {
    pub(super) fn start(engine: &Engine) -> SteppedPusher {
        let should_reject = Arc::new(AtomicBool::new(false));
        let flag = should_reject.clone();
        let server = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
            let status = if flag.load(Ordering::SeqCst) { "400 Bad Request" } else { "200 OK" };
            send_text(stream, &format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n"));
        });
        let (snapshot_sender, snapshots) = mpsc::channel();
        let (resume, resume_receiver) = mpsc::channel();
        let capture = CapturingProtocol { snapshots: snapshot_sender, resume: resume_receiver };
        let target = with_short_intervals(Target::http_with(server.url(), capture));
        let pusher = Pusher::builder(engine).target("golden", target).start().unwrap();
        SteppedPusher {
            snapshots,
            resume,
            pending_outcome: None,
            should_reject,
            _pusher: pusher,
            _server: server,
        }
    }

    /// Releases the previous payload, which is delivered or rejected according to its outcome. Then
    /// returns the snapshot for the next payload, whose outcome will be `outcome`.
    pub(super) fn next(&mut self, outcome: Outcome) -> Arc<Snapshot> {
        if let Some(previous) = self.pending_outcome.replace(outcome) {
            self.should_reject.store(previous == Outcome::SendFails, Ordering::SeqCst);
            self.resume.send(()).unwrap();
        }
        self.snapshots.recv_timeout(WAIT_TIMEOUT).expect("the pusher prepares a payload")
    }
}
