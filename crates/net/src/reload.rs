//! Values that are built from files and rebuilt when those change.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use tachometer_engine::Error;
use tachometer_engine::inside::{Level, tell};
use tachometer_input::read_file;

use crate::limits::MAX_PEM_BYTES;

/// A value that follows its files. While they are missing or invalid, as they may be halfway
/// through a rotation, it keeps the last valid value.
pub struct Reloading<T> {
    paths: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, Error> + Send + Sync>,
    state: Mutex<State<T>>,
}

struct State<T> {
    value: T,
    /// The fingerprint of the files when they were last loaded, successfully or not.
    fingerprint: u64,
    has_failed: bool,
}

impl<T: Clone> Reloading<T> {
    /// Calls `load`, which reads the files at `paths`.
    ///
    /// # Errors
    /// Returns the error of `load`.
    pub fn new(
        paths: Vec<PathBuf>,
        load: impl Fn() -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Self, Error> {
        // The fingerprint comes first, so that a change during the load is noticed later.
        let state = State { fingerprint: fingerprint(&paths), value: load()?, has_failed: false };
        Ok(Reloading { paths, load: Box::new(load), state: Mutex::new(state) })
    }

    /// Returns the value for the current contents of the files.
    pub fn get(&self) -> T {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let now = fingerprint(&self.paths);
        if std::mem::replace(&mut state.fingerprint, now) == now {
            return state.value.clone();
        }
        let loaded = (self.load)();
        match (&loaded, std::mem::replace(&mut state.has_failed, loaded.is_err())) {
            (Err(error), false) => {
                tell(Level::Warn, format_args!("{error}; the previous contents stay in use"));
            }
            (Ok(_), true) => {
                let paths: Vec<_> = self.paths.iter().map(|path| path.to_string_lossy()).collect();
                tell(Level::Info, format_args!("reloaded {}", paths.join(", ")));
            }
            _ => {}
        }
        if let Ok(value) = loaded {
            state.value = value;
        }
        state.value.clone()
    }
}

impl<T> std::fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Reloading").field(&self.paths).finish()
    }
}

/// Hashes the contents, because modification times are too coarse to show every change.
fn fingerprint(paths: &[PathBuf]) -> u64 {
    let mut hasher = DefaultHasher::new();
    // A pipe can be read only once.
    for path in paths.iter().filter(|path| path.is_file()) {
        read_file(path, MAX_PEM_BYTES).ok().hash(&mut hasher);
    }
    hasher.finish()
}
