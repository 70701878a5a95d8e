//! Reports how a replica answers its clients.

use tachometer::facade::consensus::{PendingRequest, Reply};

use super::Probe;
use crate::profiler::enter_hook;

/// A transaction that a client waits for. It is cancelled if it is dropped, as at the end of a run.
///
/// `Requests::write_async` does the same, but the profiler could not tell its time from the client's.
#[derive(Debug)]
pub(crate) struct Request(Option<PendingRequest>);

impl Request {
    pub(crate) fn reply(mut self, reply: Reply) {
        self.end(reply);
    }

    fn end(&mut self, reply: Reply) {
        let _section = enter_hook();
        if let Some(request) = self.0.take() {
            request.reply(reply);
        }
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        self.end(Reply::Cancelled);
    }
}

impl Probe {
    /// Reports that a transaction has arrived, if the probe is recording and the replica runs.
    pub(crate) fn start_request(&self) -> Option<Request> {
        let _section = enter_hook();
        let request = self.active_handles()?.requests.lock().as_ref()?.start_write();
        Some(Request(Some(request)))
    }
}
