//! What an answer is to be read with: [`Notes`]. The thread that evaluates a query collects them, so that all of its parts can add some,
//! and a source that has other sources behind it, too.

use std::cell::RefCell;

/// The most notes of a kind.
const MOST: usize = 10;

thread_local! {
    /// Those of the innermost [`noted`] that this thread is in.
    static NOTES: RefCell<Option<Notes>> = const { RefCell::new(None) };
}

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
/// evaluated on this thread.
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
    let outer = NOTES.replace(Some(Notes::default()));
    let answer = read();
    let notes = NOTES.replace(outer).unwrap_or_default();
    (answer, notes)
}

/// Whether somebody wants to know.
pub(crate) fn is_noted() -> bool {
    NOTES.with_borrow(Option::is_some)
}

/// Adds a warning. For sources, too, that ask others.
pub fn warn(text: impl FnOnce() -> String) {
    add(|notes| &mut notes.warnings, text);
}

/// Adds an explanation.
pub fn inform(text: impl FnOnce() -> String) {
    add(|notes| &mut notes.infos, text);
}

fn add(of: fn(&mut Notes) -> &mut Vec<String>, text: impl FnOnce() -> String) {
    let has_room = |notes: &mut Notes| of(notes).len() < MOST;
    if !NOTES.with_borrow_mut(|notes| notes.as_mut().is_some_and(has_room)) {
        return;
    }
    let text = text();
    NOTES.with_borrow_mut(|notes| {
        if let Some(list) = notes.as_mut().map(of)
            && !list.contains(&text)
        {
            list.push(text);
        }
    });
}
