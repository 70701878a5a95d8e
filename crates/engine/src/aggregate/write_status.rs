//! Reports the files that the process cannot write, as degraded monitoring and in `/stats`.

use super::handle::EngineHandle;
use crate::degraded::{Condition, Part};
use crate::logging::Level;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use tachometer_support::sync::Mutex;

/// Tracks whether a file can be written. While writes fail, monitoring is reported as degraded.
#[derive(Debug)]
pub struct WriteStatus {
    /// Describes the file's contents, for messages.
    description: &'static str,
    path: PathBuf,
    last_error: Mutex<Option<String>>,
    /// Marks monitoring as degraded while writes fail.
    condition: Condition,
}

/// Every `WriteStatus` in the process, for [`write_errors`].
static STATUSES: Mutex<Vec<Weak<WriteStatus>>> = Mutex::new(Vec::new());

impl WriteStatus {
    /// Tracks the file at `path`. `description` names the file's contents. Failures are reported to
    /// `engine` as a problem of the component `part`.
    pub fn new(
        description: &'static str,
        path: &Path,
        engine: &EngineHandle,
        part: Part,
    ) -> Arc<WriteStatus> {
        let recovery_message = format!("{description} ({}) can be written again", path.display());
        let path = path.to_owned();
        let condition = engine.condition(part, recovery_message);
        let status =
            Arc::new(WriteStatus { description, path, last_error: Mutex::default(), condition });
        let mut statuses = STATUSES.lock();
        statuses.retain(|status| status.strong_count() > 0);
        statuses.push(Arc::downgrade(&status));
        status
    }

    /// Records the outcome of the last write: the reason for its failure, or `None`.
    pub fn set(&self, last_error: Option<String>) {
        match &last_error {
            Some(reason) => {
                let (description, path) = (self.description, self.path.display());
                let line = format!(
                    "{description} ({path}) stays in memory, and writing will be retried: {reason}"
                );
                self.condition.raise(Level::Warn, line);
            }
            None => self.condition.clear(),
        }
        *self.last_error.lock() = last_error;
    }

    /// Returns the reason why the last write failed, if it did.
    pub fn last_error(&self) -> Option<String> {
        self.last_error.lock().clone()
    }
}

/// Returns a description of each file that this process currently cannot write, with the reason.
pub fn write_errors() -> Vec<(&'static str, String)> {
    let statuses = STATUSES.lock();
    let alive = statuses.iter().filter_map(Weak::upgrade);
    alive.filter_map(|status| Some((status.description, status.last_error()?))).collect()
}
