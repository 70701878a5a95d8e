//! The annotations on query results: warnings and informational messages.

use super::ast::Position;
use super::current::Scope;
use super::labels::Labels;
use super::number::number_text;
use std::cell::RefCell;
use std::fmt::Display;
use std::rc::Rc;

/// The maximum number of warnings. The same limit applies separately to infos.
const MAX_ANNOTATIONS: usize = 10;

/// The warnings and infos on query results, without duplicates.
///
/// An annotation that Prometheus also produces has the same wording as in Prometheus, and ends with
/// the position in the query to which it refers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notes {
    /// Warnings that the result is probably not what was intended.
    pub warnings: Vec<String>,
    /// Explanations of the result, such as why it is empty.
    pub infos: Vec<String>,
}

/// Calls `read` and returns its result, together with the annotations of the queries that it
/// evaluated on this thread without a [`Context`](crate::Context).
///
/// ```
/// # use tachometer::query::*;
/// # struct Nothing;
/// # impl Source for Nothing {
/// #     fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<std::sync::Arc<dyn Series>>, QueryError> {
/// #         Ok(Vec::new())
/// #     }
/// # }
/// let query = Query::parse("quantile(95, commits_total)")?;
/// let (answer, notes) = noted(|| query.instant(&Nothing, 0, &Settings::default()));
/// assert_eq!(answer?, Answer::Vector(Vec::new()));
/// assert!(notes.warnings[0].contains("quantile value should be between 0 and 1, got 95"));
/// # Ok::<(), QueryError>(())
/// ```
pub fn noted<R>(read: impl FnOnce() -> R) -> (R, Notes) {
    let annotations = Annotations::collecting();
    let _scope = Scope { annotations: annotations.clone(), ..Scope::current() }.enter();
    (read(), annotations.take())
}

/// Collects annotations. The default value discards them instead. Clones share one collection.
#[derive(Clone, Debug, Default)]
pub(crate) struct Annotations(Option<Rc<RefCell<Notes>>>);

impl Annotations {
    pub(crate) fn collecting() -> Annotations {
        Annotations(Some(Rc::default()))
    }

    pub(crate) fn is_collecting(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn take(&self) -> Notes {
        self.0.as_ref().map(|annotations| annotations.take()).unwrap_or_default()
    }

    pub(crate) fn warn(&self, text: impl FnOnce() -> String) {
        self.add(|annotations| &mut annotations.warnings, text);
    }

    pub(crate) fn inform(&self, text: impl FnOnce() -> String) {
        self.add(|annotations| &mut annotations.infos, text);
    }

    /// Appends `text` to the list that `list` selects, unless that list is full or already has it.
    fn add(&self, list: fn(&mut Notes) -> &mut Vec<String>, text: impl FnOnce() -> String) {
        let Some(annotations) = &self.0 else { return };
        if list(&mut annotations.borrow_mut()).len() >= MAX_ANNOTATIONS {
            return;
        }
        let text = text();
        let mut annotations = annotations.borrow_mut();
        if !list(&mut annotations).contains(&text) {
            list(&mut annotations).push(text);
        }
    }
}

/// The warning for a series that has both floats and histograms where only one type is allowed.
pub(crate) const MIXED_SAMPLES: &str = "encountered a mix of histograms and floats";

/// Adds annotations about one position in a query, in the wording of Prometheus.
#[derive(Clone, Copy)]
pub(crate) struct Annotator<'a> {
    /// Collects the annotations of the whole request.
    pub(crate) collector: &'a Annotations,
    pub(crate) position: Option<Position>,
}

impl Annotator<'_> {
    /// Formats `message`, followed by ` (line:column)` if the position is known.
    pub(crate) fn with_position(&self, message: impl Display) -> String {
        match self.position {
            Some(position) => format!("{message} ({position})"),
            None => message.to_string(),
        }
    }

    pub(crate) fn warn(&self, message: impl Display) {
        self.collector.warn(|| self.with_position(format_args!("PromQL warning: {message}")));
    }

    pub(crate) fn inform(&self, message: impl Display) {
        self.collector.inform(|| self.with_position(format_args!("PromQL info: {message}")));
    }

    /// Adds a warning that names the metric of `labels`.
    pub(crate) fn warn_about(&self, labels: &Labels, message: &str) {
        let metric = labels.metric().unwrap_or_default();
        self.warn(format_args!("{message} for metric name {metric:?}"));
    }

    /// Adds an info annotation that names the metric of `labels`.
    pub(crate) fn inform_about(&self, labels: &Labels, message: impl Display) {
        let metric = labels.metric().unwrap_or_default();
        self.inform(format_args!("{message} for metric name {metric:?}"));
    }

    /// Warns about the first of `quantiles` that is outside the range 0 to 1.
    pub(crate) fn warn_if_invalid_quantile(&self, quantiles: &[f64]) {
        if let Some(q) = quantiles.iter().find(|q| !(0.0..=1.0).contains(*q)) {
            let q = number_text(*q);
            self.warn(format_args!("quantile value should be between 0 and 1, got {q}"));
        }
    }

    /// Reports that `operation` kept only the bounds that two histograms share.
    pub(crate) fn inform_reconciled(&self, operation: &str) {
        self.inform(format_args!("mismatched custom buckets were reconciled during {operation}"));
    }

    /// Warns that the histograms of a series cannot be merged.
    pub(crate) fn warn_incompatible(&self, labels: &Labels) {
        let message =
            "vector contains a mix of histograms with exponential and custom buckets schemas";
        self.warn_about(labels, message);
    }
}
