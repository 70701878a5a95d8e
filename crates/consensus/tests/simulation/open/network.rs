//! Carries calls between nodes, with the delays and losses of the environment.

use super::runtime::{now, sleep, spawn_on, timeout};
use super::{Handle, Version};
use crate::environment::{Id, SECOND};
use std::time::Duration;

/// A connection from the node of `handle` to the node `target`.
#[derive(Clone)]
pub struct Link<V: Version> {
    pub handle: Handle<V>,
    pub target: Id,
}

#[derive(Clone, Copy)]
pub enum Failure {
    /// The target is down, or crashed during the call.
    Refused,
    Timeout,
}

/// The timeout of a call, and which side enforces it.
#[derive(Clone, Copy)]
pub enum Deadline {
    /// openraft drops the call.
    Caller(Duration),
    /// The transport returns an error.
    Transport(Duration),
}

/// A call that has no result yet. Dropping it after its timeout records that the call timed out.
struct Call<'a, V: Version> {
    link: &'a Link<V>,
    rpc: &'static str,
    started_at: Duration,
    timeout: Duration,
}

impl<V: Version> Call<'_, V> {
    /// Records the call's result in the caller's expected metrics.
    fn end(&self, error: Option<&str>) {
        let Call { link, rpc, started_at, .. } = *self;
        link.handle.with(|node| node.truth.call_ended(link.target, rpc, started_at, error));
    }
}

impl<V: Version> Drop for Call<'_, V> {
    fn drop(&mut self) {
        if !std::thread::panicking() && now() - self.started_at >= self.timeout {
            self.end(Some("timeout"));
        }
    }
}

impl<V: Version> Link<V> {
    /// Waits while a message travels. If the message is lost, this never returns.
    async fn transmit(&self, from: Id, to: Id) {
        let transit = self.handle.world().environment.transit(from, to);
        match transit {
            Some(delay) => sleep(delay).await,
            None => std::future::pending().await,
        }
    }

    /// Sends a request, runs `serve` on the target, and returns the response. Returns `None` if the
    /// target is down or crashes meanwhile.
    pub async fn exchange<T: Send + 'static, F: Future<Output = Option<T>> + Send + 'static>(
        &self,
        serve: impl FnOnce(V::RaftNode) -> F + Send,
    ) -> Option<T> {
        self.transmit(self.handle.id, self.target).await;
        let response = match self.handle.for_node(self.target).running() {
            Some(node) => spawn_on(self.target, serve(node)).await.ok().flatten(),
            None => None,
        };
        self.transmit(self.target, self.handle.id).await;
        response
    }

    /// Like [`Link::exchange`], but with a deadline. Also records the call in the caller's expected
    /// metrics.
    pub async fn call<T: Send + 'static, F: Future<Output = Option<T>> + Send + 'static>(
        &self,
        rpc: &'static str,
        deadline: Deadline,
        serve: impl FnOnce(V::RaftNode) -> F + Send,
    ) -> Result<T, Failure> {
        let (Deadline::Caller(limit) | Deadline::Transport(limit)) = deadline;
        let call = Call { link: self, rpc, started_at: now(), timeout: limit };
        let response = match deadline {
            Deadline::Caller(_) => self.exchange(serve).await,
            // Dropping the call records the timeout.
            Deadline::Transport(_) => {
                timeout(limit, self.exchange(serve)).await.map_err(|_| Failure::Timeout)?
            }
        };
        call.end(response.is_none().then_some("connection_refused"));
        // The result is recorded, so the destructor must not also record a timeout.
        std::mem::forget(call);
        response.ok_or(Failure::Refused)
    }

    /// Makes an append-entries call. `serve` returns the response, and the reason if
    /// the target rejected the request.
    pub async fn append<T, F>(
        &self,
        deadline: Deadline,
        serve: impl FnOnce(V::RaftNode) -> F + Send + 'static,
    ) -> Result<T, Failure>
    where
        T: Send + 'static,
        F: Future<Output = Option<(T, Option<&'static str>)>> + Send + 'static,
    {
        self.handle.with(|node| node.truth.tally.add("append_entries_sent_total", self.target, 1));
        let (from, target) = (self.handle.id, self.handle.for_node(self.target));
        let serve = move |node| async move {
            target.with(|node| {
                node.truth.tally.add("append_entries_received_total", from, 1);
                node.truth.pre_voted_at = None;
            });
            let (response, rejection) = serve(node).await?;
            if let Some(reason) = rejection {
                target
                    .with(|node| node.truth.tally.add("append_entries_rejected_total", reason, 1));
            }
            Some(response)
        };
        self.call("append_entries", deadline, serve).await
    }

    /// Sends a snapshot, which takes a second.
    pub async fn snapshot<T: Send + 'static, F: Future<Output = Option<T>> + Send + 'static>(
        &self,
        limit: Duration,
        serve: impl FnOnce(V::RaftNode) -> F + Send + 'static,
    ) -> Result<T, Failure> {
        let serve = move |node| async move {
            sleep(SECOND).await;
            serve(node).await
        };
        let sent = self.call("install_snapshot", Deadline::Transport(limit), serve).await;
        let outcome = if sent.is_ok() { "send,ok" } else { "send,error" };
        self.handle.with(|node| node.truth.tally.add("snapshot_transfers_total", outcome, 1));
        sent
    }
}
