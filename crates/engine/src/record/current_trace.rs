//! The application's function that returns the current trace, for histograms that are recorded
//! through another library's API.
//!
//! Each such histogram asks [`has_trace_source`] once, before its first update, and chooses its
//! recording path. An update therefore never checks whether the function is set. The first question
//! makes the setting final, so all histograms get the same answer.

use crate::Error;
use once_cell::race::OnceBox;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A trace ID and a span ID.
pub type TraceIds = ([u8; 16], [u8; 8]);

type Source = Box<dyn Fn() -> Option<TraceIds> + Send + Sync>;

/// Holds `None` if a histogram asked before the function was set.
static SOURCE: OnceBox<Option<Source>> = OnceBox::new();

/// Sets the function that [`current_trace`] calls.
///
/// # Errors
/// Returns an error if the setting is already final.
pub fn set_trace_source(source: Source) -> Result<(), Error> {
    SOURCE.set(Box::new(Some(source))).map_err(|_| {
        let problem = if has_trace_source() {
            "the function is already set"
        } else {
            "a histogram is already set up without exemplars"
        };
        let advice = "call it once, before the engine starts and before any histogram is recorded";
        Error::InvalidSetting { setting: "exemplars_from", reason: format!("{problem}; {advice}") }
    })
}

/// Returns whether the function is set, and makes the answer final.
pub fn has_trace_source() -> bool {
    SOURCE.get_or_init(|| Box::new(None)).is_some()
}

/// Whether a thread may call the function.
#[derive(Clone, Copy, PartialEq)]
enum State {
    /// It may, and has not done so yet.
    New,
    Ready,
    /// It is inside the function, or the function's thread-locals may have been destroyed.
    Closed,
}

/// Closes its thread's [`STATE`] when the thread ends.
struct CloseAtExit;

impl Drop for CloseAtExit {
    fn drop(&mut self) {
        STATE.set(State::Closed);
    }
}

thread_local! {
    static STATE: Cell<State> = const { Cell::new(State::New) };
    static CLOSE_AT_EXIT: CloseAtExit = const { CloseAtExit };
}

/// Returns the trace that the calling thread is working for. This runs the application's code, so
/// do not call it inside an update.
///
/// Returns `None` if the function panics, if the thread is ending, or if the function itself records
/// a value, as it does when it allocates with an instrumented allocator.
pub fn current_trace() -> Option<TraceIds> {
    let source = SOURCE.get()?.as_ref()?;
    let state = STATE.replace(State::Closed);
    if state == State::Closed {
        return None;
    }
    // A panic that left the destructor of a thread-local would abort the process.
    let ids = catch_unwind(AssertUnwindSafe(source)).ok().flatten();
    if state == State::New {
        // Thread-locals are destroyed in the reverse order of their first use, so this one goes
        // before those that the function has just used. The function then has no cause to panic,
        // which matters with `panic = "abort"` and with a panic hook that exits.
        let _ = CLOSE_AT_EXIT.try_with(|_| ());
    }
    STATE.set(State::Ready);
    ids
}
