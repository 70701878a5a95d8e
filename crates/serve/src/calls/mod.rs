//! Calls: potentially slow requests to the query API or to custom endpoints. A listener runs them
//! on a thread [`Pool`]. The query API is a [`QueryHandler`], which requires the `promql` feature.

mod call;
mod endpoint;
mod failure;
mod form;
mod pool;

#[cfg(feature = "promql")]
pub(crate) use call::label_in_path;
pub(crate) use call::{Call, Endpoint, Lane};
pub(crate) use endpoint::CustomEndpoints;
pub use endpoint::{EndpointAnswer, EndpointError, EndpointRequest};
pub(crate) use failure::{ApiError, too_many_queries, too_many_viewers};
pub(crate) use form::Form;
pub(crate) use pool::{Job, Pool};

use crate::reply::Reply;
use crate::settings::Config;
use std::sync::Weak;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tachometer_support::limits::{
    DEFAULT_QUERY_TIME_LIMIT, HTTP_LIVE_TIME_LIMIT, MAX_HTTP_QUERIES,
};

/// A cancellation signal for a call. The reference can be upgraded only while the client waits for
/// the response. It is `None` if the call cannot be cancelled.
pub(crate) type Requester = Option<Weak<()>>;

/// Handles calls to the query API.
pub(crate) trait QueryHandler: Send + Sync {
    /// Handles a call within `timeout`. Fails soon after `requester` signals cancellation.
    fn answer(
        &self,
        call: &Call,
        form: &Form,
        requester: Requester,
        timeout: Duration,
    ) -> Result<Reply, ApiError>;

    /// Returns the configured timeout for evaluating one query.
    fn time_limit(&self) -> Duration;
}

/// Dispatches each call to the query API or to a custom endpoint.
pub(crate) struct Dispatcher {
    /// The timeout for evaluating one query.
    pub(crate) time_limit: Duration,
    /// Whether queries are forwarded to a backend, which is a remote Prometheus-compatible server.
    has_backend: bool,
    api: Option<Box<dyn QueryHandler>>,
    custom_endpoints: CustomEndpoints,
    /// The number of queries that [`Dispatcher::handle_inline`] is running.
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

impl Dispatcher {
    pub(crate) fn new(api: Option<Box<dyn QueryHandler>>, config: &Config) -> Dispatcher {
        Dispatcher {
            time_limit: api.as_ref().map_or(DEFAULT_QUERY_TIME_LIMIT, |api| api.time_limit()),
            has_backend: config.has_backend,
            api,
            custom_endpoints: config.custom_endpoints.clone(),
            inline_queries: AtomicUsize::new(0),
        }
    }

    /// Whether there is neither a query API nor a custom endpoint.
    pub(crate) fn is_empty(&self) -> bool {
        self.api.is_none() && self.custom_endpoints.is_empty()
    }

    /// Handles a call on the current thread. Rejects a query if too many are in progress.
    pub(crate) fn handle_inline(&self, call: &Call, requester: Requester) -> Reply {
        let answer = || self.answer(call, requester, HTTP_LIVE_TIME_LIMIT);
        if call.lane() != Lane::Queries {
            return answer();
        }
        // Relaxed: the count publishes no other data.
        let in_progress = self.inline_queries.fetch_add(1, Ordering::Relaxed);
        let _slot = QuerySlot(&self.inline_queries);
        if in_progress < MAX_HTTP_QUERIES { answer() } else { too_many_queries() }
    }

    /// Handles a call. A query fails soon after `requester` signals cancellation. A dashboard
    /// update (a *tick*) must also finish within `tick_timeout`.
    fn answer(&self, call: &Call, requester: Requester, tick_timeout: Duration) -> Reply {
        let timeout = if call.is_tick() { tick_timeout } else { Duration::MAX };
        let form = Form::parse(call.form.as_deref().unwrap_or_default(), &call.query);
        let answer = match (form, &self.api) {
            (Err(why), _) => Err(ApiError::bad_data(format!("error parsing form values: {why}"))),
            (Ok(form), Some(api)) if call.endpoint != Endpoint::Custom => {
                api.answer(call, &form, requester, timeout)
            }
            (Ok(form), _) => self.custom_endpoints.answer(&call.path, &form),
        };
        answer.unwrap_or_else(ApiError::into_reply)
    }
}
