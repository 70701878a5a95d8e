//! Counts messages in the switch, and passes the counts on before each snapshot.
//!
//! Each message wakes a thread whose caches are cold. That thread needs the switch anyway, whereas a counter
//! would take it to several other pages of memory.

use std::sync::atomic::{AtomicU64, Ordering};

use tachometer::LabelEnum as _;
use tachometer::catalogue::hotstuff2::Message;

use super::Switch;

/// The messages to or from one peer since the last snapshot.
#[derive(Default)]
#[repr(C)]
pub(super) struct Traffic {
    bytes: AtomicU64,
    messages: [AtomicU64; Message::ALL.len()],
}

impl Traffic {
    #[inline]
    pub fn count(&self, kind: Message, bytes: usize) {
        // Release, with the acquire in `take`: whoever has taken a receipt also finds its sending.
        self.messages[kind.index()].fetch_add(1, Ordering::Release);
        self.bytes.fetch_add(bytes as u64, Ordering::Release);
    }

    fn take(&self) -> (u64, [u64; Message::ALL.len()]) {
        let take = |count: &AtomicU64| count.swap(0, Ordering::Acquire);
        (take(&self.bytes), self.messages.each_ref().map(take))
    }
}

impl Switch {
    pub(super) fn publish_traffic(&self) {
        for (from, sender) in self.ports.iter().enumerate() {
            for (to, receiver) in self.ports.iter().enumerate() {
                let (received, sent) = (receiver.received[from].take(), sender.sent[to].take());
                if let Some(peer) = sender.probe.peer(to as u64 + 1) {
                    peer.bytes_sent.add(sent.0);
                    Message::ALL
                        .iter()
                        .zip(sent.1)
                        .for_each(|(kind, count)| peer.sent(*kind).add(count));
                }
                if let Some(peer) = receiver.probe.peer(from as u64 + 1) {
                    peer.bytes_received.add(received.0);
                    Message::ALL
                        .iter()
                        .zip(received.1)
                        .for_each(|(kind, count)| peer.received(*kind).add(count));
                }
            }
        }
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        self.collector.iter().for_each(|collector| collector.unregister());
        self.publish_traffic();
    }
}
