//! [`Context`]: the settings, limits and annotations of a request.

use super::annotations::{Annotations, Notes};
use super::current::Scope;
use super::language::Language;
use super::request::Request;
use super::settings::{Bounds, Settings};
use std::rc::Rc;

/// The settings, limits and annotations of one request, which can consist of several queries.
///
/// Pass a context to [`Query::parse_in`](crate::Query::parse_in),
/// [`Query::instant_in`](crate::Query::instant_in) and [`Query::range_in`](crate::Query::range_in).
/// It overrides the process-wide limits ([`Bounds`]) and [`Language`] for these calls only.
///
/// The queries of a context and of its clones share one timeout, which starts when the context is
/// created, and one limit each on samples and memory. Create a new context for each request.
///
/// ```
/// # use tachometer::query::*;
/// # struct Nothing;
/// # impl Source for Nothing {
/// #     fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<std::sync::Arc<dyn Series>>, QueryError> {
/// #         Ok(Vec::new())
/// #     }
/// # }
/// let context = Context::new(Settings::default())
///     .language(Language { experimental: true, ..Language::default() })
///     .max_bytes(16 << 20)
///     .collect_notes();
/// let query = Query::parse_in("quantile(95, info(commits_total))", &context)?;
/// assert_eq!(query.instant_in(&Nothing, 0, &context)?, Answer::Vector(Vec::new()));
/// assert!(context.take_notes().warnings[0].contains("between 0 and 1, got 95"));
/// # Ok::<(), QueryError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Context {
    pub(crate) settings: Settings,
    pub(crate) language: Language,
    pub(crate) request: Rc<Request>,
    pub(crate) annotations: Annotations,
}

impl Context {
    /// Starts a request. Its memory limit and dialect default to the process-wide ones.
    pub fn new(settings: Settings) -> Context {
        let process_limits = Bounds::now();
        Request::new(settings, process_limits.bytes, /* client */ None).context()
    }

    /// Returns the context for a query that was called with `settings` and no context.
    ///
    /// If this thread is already running a request, the query becomes part of that request. The
    /// query's annotations go to the enclosing query or [`noted`](crate::noted) call, if any.
    pub(crate) fn implicit(settings: &Settings) -> Context {
        let Scope { request, annotations, .. } = Scope::current();
        let context = match request {
            Some(request) => request.context().with_settings(settings.clone()),
            None => Context::new(settings.clone()),
        };
        Context { annotations, ..context }
    }

    /// Sets the request's memory limit, in bytes.
    #[must_use]
    pub fn max_bytes(self, bytes: usize) -> Context {
        self.request.set_max_bytes(bytes);
        self
    }

    /// Sets the PromQL dialect. This also sets [`Settings::left_open`] to match the dialect's
    /// Prometheus version.
    #[must_use]
    pub fn language(mut self, language: Language) -> Context {
        self.settings.left_open = !language.prometheus_2;
        Context { language, ..self }
    }

    /// Collects annotations for [`Context::take_notes`].
    ///
    /// This is off by default because it has a cost: if a result is empty, the source is read again
    /// to add an annotation that explains why.
    #[must_use]
    pub fn collect_notes(self) -> Context {
        Context { annotations: Annotations::collecting(), ..self }
    }

    /// Returns a context for the same request whose queries use `settings`. Those queries still
    /// count towards the request's timeout and sample limit.
    #[must_use]
    pub fn with_settings(&self, settings: Settings) -> Context {
        let Context { language, request, annotations, .. } = self;
        let (request, annotations) = (request.clone(), annotations.clone());
        Context { settings, language: *language, request, annotations }
    }

    /// Returns the settings of this context's queries.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Removes and returns the annotations that have been collected.
    pub fn take_notes(&self) -> Notes {
        self.annotations.take()
    }
}
