//! The annotations of query results.

use super::current::Scope;
use std::cell::RefCell;
use std::rc::Rc;

/// The maximum number of warnings, and separately of info annotations.
const MAX_ANNOTATIONS: usize = 10;

/// Annotations on query results, without duplicates.
///
/// Annotations that Prometheus also produces use its wording and include their position in the
/// query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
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
    let notes = Annotations::collecting();
    let _entered = Scope { notes: notes.clone(), ..Scope::current() }.enter();
    (read(), notes.take())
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
        self.0.as_ref().map(|notes| notes.take()).unwrap_or_default()
    }

    pub(crate) fn warn(&self, text: impl FnOnce() -> String) {
        self.add(|notes| &mut notes.warnings, text);
    }

    pub(crate) fn inform(&self, text: impl FnOnce() -> String) {
        self.add(|notes| &mut notes.infos, text);
    }

    fn add(&self, list: fn(&mut Notes) -> &mut Vec<String>, text: impl FnOnce() -> String) {
        let Some(notes) =
            self.0.as_ref().filter(|notes| list(&mut notes.borrow_mut()).len() < MAX_ANNOTATIONS)
        else {
            return;
        };
        let (text, mut notes) = (text(), notes.borrow_mut());
        if !list(&mut notes).contains(&text) {
            list(&mut notes).push(text);
        }
    }
}
