//! Starts background threads, each of which is in a [`Transition`] while it starts or ends.

use super::forking::Transition;
use crate::platform;
use std::cell::Cell;
use std::thread::JoinHandle;

thread_local! {
    /// Thread-locals are dropped after the standard library has released its lock. This one is
    /// first used last, so it is dropped before those of the application, which may block.
    static ENDING: Cell<Option<Transition>> = const { Cell::new(None) };
}

/// Starts a background thread that blocks asynchronous signals, so that they go to the
/// application's threads.
pub fn spawn_thread<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<JoinHandle<T>> {
    let starting = Transition::begin();
    platform::thread::spawn(name, move || {
        drop(starting);
        let _end = EndOnDrop;
        run()
    })
}

/// Begins the end of the thread when it is dropped, which also happens after a panic.
struct EndOnDrop;

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        ENDING.with(|ending| ending.set(Some(Transition::begin())));
    }
}
