//! Dispatches calls to the query API and to custom endpoints. Such calls may be slow, so a listener
//! runs them on a thread [`Pool`]. The query API is a [`QueryHandler`], which requires the `promql`
//! feature.

mod call;
mod custom;
mod error;
mod form;
mod pool;

#[cfg(feature = "promql")]
pub(crate) use call::label_in_path;
pub(crate) use call::{ApiCall, Endpoint, Queue};
pub(crate) use custom::CustomEndpoints;
pub use custom::{EndpointAnswer, EndpointError, EndpointRequest};
pub(crate) use error::{ApiError, too_many_dashboards, too_many_queries};
pub(crate) use form::Form;
pub(crate) use pool::{Job, Pool};

use crate::config::Config;
use crate::limits::{HTTP_LIVE_TIME_LIMIT, MAX_HTTP_QUERIES};
use crate::reply::Reply;
use std::sync::Weak;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tachometer_support::defaults::DEFAULT_QUERY_TIME_LIMIT;

/// A reference that can be upgraded only while the client is waiting for its call. Once the client
/// stops waiting, a running query fails promptly. `None` if the call cannot be cancelled.
pub(crate) type CancelToken = Option<Weak<()>>;

/// Handles calls to the query API.
pub(crate) trait QueryHandler: Send + Sync {
    /// Handles a call within `timeout`.
    fn handle(
        &self,
        call: &ApiCall,
        form: &Form,
        cancel_token: CancelToken,
        timeout: Duration,
    ) -> Result<Reply, ApiError>;

    /// Returns the configured timeout for evaluating one query.
    fn query_timeout(&self) -> Duration;
}

/// Dispatches each call to the query API or to a custom endpoint.
pub(crate) struct Dispatcher {
    pub(crate) query_timeout: Duration,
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
            query_timeout: api.as_ref().map_or(DEFAULT_QUERY_TIME_LIMIT, |api| api.query_timeout()),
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
    pub(crate) fn handle_inline(&self, call: &ApiCall, cancel_token: CancelToken) -> Reply {
        let handle = || self.handle(call, cancel_token, HTTP_LIVE_TIME_LIMIT);
        if call.queue() != Queue::Queries {
            return handle();
        }
        // Relaxed: the count publishes no other data.
        let in_progress = self.inline_queries.fetch_add(1, Ordering::Relaxed);
        let _slot = QuerySlot(&self.inline_queries);
        if in_progress < MAX_HTTP_QUERIES { handle() } else { too_many_queries() }
    }

    /// Handles a call. `update_timeout` applies only if the call is for a dashboard update.
    fn handle(&self, call: &ApiCall, cancel_token: CancelToken, update_timeout: Duration) -> Reply {
        let timeout = if call.is_dashboard_update() { update_timeout } else { Duration::MAX };
        let form = Form::parse(call.form.as_deref().unwrap_or_default(), &call.query)
            .map_err(|reason| ApiError::bad_data(format!("error parsing form values: {reason}")));
        form.and_then(|form| match &self.api {
            Some(api) if call.endpoint != Endpoint::Custom => {
                api.handle(call, &form, cancel_token, timeout)
            }
            _ => self.custom_endpoints.handle(&call.path, &form),
        })
        .unwrap_or_else(ApiError::into_reply)
    }
}
