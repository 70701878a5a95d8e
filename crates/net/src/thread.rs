//! Reports a background thread that cannot be started.

use tachometer_engine::Error;
use tachometer_support::worker::SpawnError;

/// Converts `error` to the public error type. This is not a `From` implementation, which would
/// become part of the public API.
pub fn spawn_error(error: SpawnError) -> Error {
    let reason = format!("{}; raise the limit on threads (ulimit -u)", error.cause);
    Error::Io { attempt: error.attempt, kind: error.cause.kind(), reason }
}
