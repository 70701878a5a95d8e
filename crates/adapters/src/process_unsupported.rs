//! Stands in for the process metrics on systems without procfs and `getrusage`. Registering the
//! metrics always fails.

use std::path::Path;
use tachometer_engine::{Error, Registry};

/// Registers the metrics of this process.
///
/// # Errors
/// Always returns an error on this system.
pub fn register(_: &Registry) -> Result<(), Error> {
    let reason = "process metrics require procfs and `getrusage`, which this system does not have"
        .to_owned();
    Err(Error::InvalidSetting { setting: "process metrics", reason })
}

/// Registers the metrics of the process whose procfs directory is given.
///
/// # Errors
/// Always returns an error on this system.
pub fn register_at(registry: &Registry, _: &Path) -> Result<(), Error> {
    register(registry)
}
