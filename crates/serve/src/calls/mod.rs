//! Calls: potentially slow requests to the query API or to custom endpoints. A listener runs them
//! on a thread [`Pool`]. The query API is a [`QueryHandler`], which requires the `promql` feature.

mod call;
mod endpoint;
mod failure;
mod form;
mod pool;

pub(crate) use call::{Call, Endpoint, Lane};
pub(crate) use endpoint::CustomEndpoints;
pub use endpoint::{EndpointAnswer, EndpointError, EndpointRequest};
pub(crate) use failure::{ApiError, client_closed, timed_out, too_many_queries, too_many_viewers};
pub(crate) use form::Form;
pub(crate) use pool::{Job, Pool};

use crate::service::Reply;
use failure::{error_reply, panicked};
use std::sync::Weak;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tachometer_support::limits::{
    DEFAULT_QUERY_TIME_LIMIT, HTTP_BACKEND_THREADS, HTTP_LIVE_GAP, HTTP_LIVE_TIME_LIMIT,
    HTTP_QUERY_THREADS, MAX_HTTP_QUERIES,
};

/// A reference that can be upgraded for as long as the client waits for the response. `None` if the
/// call cannot be cancelled.
pub(crate) type Requester = Option<Weak<()>>;

/// Handles calls to the query API.
pub(crate) trait QueryHandler: Send + Sync {
    /// Handles a call within `timeout`. Fails soon after `requester` is dropped.
    fn answer(
        &self,
        call: &Call,
        form: &Form,
        requester: Requester,
        timeout: Duration,
    ) -> Result<Reply, ApiError>;

    /// The timeout for an evaluation.
    fn time_limit(&self) -> Duration;

    /// Whether calls are forwarded to a backend. The pool then has more threads, because each one
    /// spends most of its time waiting for the backend.
    fn uses_backend(&self) -> bool;
}

/// Dispatches each call to the query API or to a custom endpoint.
#[derive(Default)]
pub(crate) struct Calls {
    api: Option<Box<dyn QueryHandler>>,
    custom: CustomEndpoints,
    /// The number of queries that [`Calls::handle_inline`] is running.
    inline_queries: AtomicUsize,
}

/// Decrements the number of queries in progress when dropped, even if the query panics.
struct QuerySlot<'a>(&'a AtomicUsize);

impl Drop for QuerySlot<'_> {
    fn drop(&mut self) {
        // Relaxed: the count publishes no other data.
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Calls {
    pub(crate) fn new(api: Option<Box<dyn QueryHandler>>, custom: CustomEndpoints) -> Calls {
        Calls { api, custom, inline_queries: AtomicUsize::new(0) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.api.is_none() && self.custom.is_empty()
    }

    pub(crate) fn uses_backend(&self) -> bool {
        self.api.as_ref().is_some_and(|api| api.uses_backend())
    }

    /// Returns the number of threads for `lane`.
    fn threads(&self, lane: Lane) -> usize {
        match lane {
            Lane::Queries if self.uses_backend() => HTTP_BACKEND_THREADS,
            Lane::Queries => HTTP_QUERY_THREADS,
            // Add a thread if there is a backend, because a request for the backend's alerts can
            // block.
            Lane::Status => 1 + usize::from(self.uses_backend()),
            Lane::Live => 1,
        }
    }

    /// Returns the lane's timeout for `call`, which applies in addition to the call's own limits.
    fn timeout(&self, lane: Lane, call: &Call) -> Duration {
        match lane {
            // All viewers share one thread, so an update must finish before the next one is due.
            Lane::Live if !self.uses_backend() => HTTP_LIVE_GAP,
            _ if call.is_repeated() => HTTP_LIVE_TIME_LIMIT,
            _ => Duration::MAX,
        }
    }

    pub(crate) fn time_limit(&self) -> Duration {
        self.api.as_ref().map_or(DEFAULT_QUERY_TIME_LIMIT, |api| api.time_limit())
    }

    /// Handles a call on the current thread. Rejects a query if too many are in progress.
    pub(crate) fn handle_inline(&self, call: &Call, requester: Requester) -> Reply {
        let answer = || self.answer(call, requester, self.timeout(Lane::Queries, call));
        if call.lane() != Lane::Queries {
            return answer();
        }
        // Relaxed: the count publishes no other data.
        let in_progress = self.inline_queries.fetch_add(1, Ordering::Relaxed);
        let _slot = QuerySlot(&self.inline_queries);
        if in_progress < MAX_HTTP_QUERIES { answer() } else { too_many_queries() }
    }

    /// Handles a call within `timeout`. Fails soon after `requester` is dropped.
    fn answer(&self, call: &Call, requester: Requester, timeout: Duration) -> Reply {
        let body = if call.has_form { &call.body[..] } else { &[] };
        let form = Form::parse(body, &call.query)
            .map_err(|reason| ApiError::bad_data(format!("error parsing form values: {reason}")));
        let answer = form.and_then(|form| match (&call.endpoint, &self.api) {
            (Endpoint::Custom(path), _) => self.custom.answer(path, &form),
            (_, Some(api)) => api.answer(call, &form, requester, timeout),
            (_, None) => {
                Err(EndpointError::NotFound("this listener does not serve queries".to_owned())
                    .into())
            }
        });
        answer.unwrap_or_else(|failure| error_reply(&failure))
    }
}
