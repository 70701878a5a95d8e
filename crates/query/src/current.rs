//! Gives a source access to the query that is reading it.
//!
//! The methods of [`Source`](crate::Source) and [`Series`](crate::Series) have no context argument,
//! and applications wrap sources in their own types, so a [`Context`] cannot be passed down to a
//! source. A running query therefore stores its context in a thread-local variable, which these
//! functions read. Outside a query they do nothing, or return `None`, `false` or zero.

use super::annotations::Annotations;
use super::context::Context;
use super::error::QueryError;
use super::request::Request;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

thread_local! {
    static SCOPE: RefCell<Scope> = RefCell::default();
}

/// The thread-local state of the query that is running on a thread.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    pub(crate) request: Option<Rc<Request>>,
    pub(crate) annotations: Annotations,
    /// The metric names in the query's selectors; see [`selects`].
    pub(crate) metric_names: Option<Arc<[Box<str>]>>,
    /// See [`counts_from_zero`].
    pub(crate) counts_from_zero: bool,
    /// See [`skipped_ms`].
    pub(crate) skipped_ms: i64,
}

impl Scope {
    /// Returns this thread's scope, or an empty one while the thread's destructors run.
    pub(crate) fn current() -> Scope {
        with_scope(Scope::clone)
    }

    pub(crate) fn from_context(context: &Context) -> Scope {
        let (request, annotations) = (Some(context.request.clone()), context.annotations.clone());
        Scope { request, annotations, ..Scope::default() }
    }

    /// Installs `self` as the thread's scope until the returned guard is dropped.
    pub(crate) fn enter(self) -> ScopeGuard {
        ScopeGuard(SCOPE.try_with(|scope| scope.replace(self)).unwrap_or_default())
    }
}

fn with_scope<T: Default>(get: impl FnOnce(&Scope) -> T) -> T {
    SCOPE.try_with(|scope| get(&scope.borrow())).unwrap_or_default()
}

/// Restores the previous context when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct ScopeGuard(Scope);

impl Drop for ScopeGuard {
    fn drop(&mut self) {
        // The scope has already been destroyed if the thread is exiting.
        let _ = SCOPE.try_with(|scope| scope.replace(std::mem::take(&mut self.0)));
    }
}

/// Makes `context` current, for code that reads a source without a query.
pub fn enter(context: &Context) -> ScopeGuard {
    Scope::from_context(context).enter()
}

/// Sets the result of [`counts_from_zero`] until the returned guard is dropped.
pub(crate) fn set_counts_from_zero(counts_from_zero: bool) -> ScopeGuard {
    Scope { counts_from_zero, ..Scope::current() }.enter()
}

/// Returns the current request.
pub fn request() -> Option<Rc<Request>> {
    with_scope(|scope| scope.request.clone())
}

/// Counts `bytes` towards the request's memory limit, and fails if that exceeds the limit.
pub fn charge(bytes: usize) -> Result<(), QueryError> {
    request().map_or(Ok(()), |request| request.charge(bytes))
}

/// Adds a warning to the result.
pub fn warn(text: impl FnOnce() -> String) {
    with_scope(|scope| scope.annotations.clone()).warn(text);
}

/// Adds an info annotation to the result.
pub fn inform(text: impl FnOnce() -> String) {
    with_scope(|scope| scope.annotations.clone()).inform(text);
}

/// Returns `true` if the query has a selector for the metric `name`.
///
/// Prometheus stores a histogram in either its native or its classic form, so a portable query
/// selects both: `rate(x[1m]) or rate(x_bucket[1m])`. A source that has both forms returns the
/// classic series only if the query does not select the histogram itself.
pub fn selects(name: &str) -> bool {
    with_scope(|scope| {
        scope.metric_names.iter().flat_map(|names| &**names).any(|selected| **selected == *name)
    })
}

/// Returns `true` if the selector being read is the argument of `rate`, `increase` or `irate`. A
/// source that has a counter's start time can then add a zero before the counter's first sample.
pub fn counts_from_zero() -> bool {
    with_scope(|scope| scope.counts_from_zero)
}

/// Returns the milliseconds from the start of the query to the first step being evaluated.
///
/// This is nonzero only while a slice of the steps is evaluated to estimate the query's size. A
/// source that stores several resolutions needs this offset to choose the same resolution for the
/// slice as for the whole query.
pub fn skipped_ms() -> i64 {
    with_scope(|scope| scope.skipped_ms)
}

/// Returns `true` if a source that is still loading should return the data loaded so far instead of
/// waiting. The result is then marked as incomplete; see [`Request::without_waiting`].
pub fn skips_waiting() -> bool {
    request().is_some_and(|request| request.skips_waiting())
}
