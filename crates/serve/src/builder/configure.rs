//! Validates a listener's settings without starting it, and applies process-wide settings.

use super::ListenerBuilder;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tachometer_engine::Error;
use tachometer_engine::columns::SumOver;

/// Returns the first invalid setting of `builder`, without reading any file.
pub fn check_settings(builder: &ListenerBuilder) -> Result<(), Error> {
    match &builder.wrong {
        Some(wrong) => Err(wrong.clone()),
        None => builder.limits.check(),
    }
}

/// Returns an error if `builder` has a TLS certificate and key that cannot be used.
pub fn check_files(builder: &ListenerBuilder) -> Result<(), Error> {
    builder.encryption().map(drop)
}

/// Applies the [sums](ListenerBuilder::sum_over) of `builder` to all listeners that this process
/// creates afterwards, unless one of its settings is invalid.
pub fn sum_in_all_listeners(builder: ListenerBuilder) -> Result<(), Error> {
    check_settings(&builder)?;
    *process_sums() = builder.rules.sum_over;
    Ok(())
}

/// What every listener that this process creates from now on sums, in addition to its own settings.
pub(crate) fn process_sums() -> MutexGuard<'static, SumOver> {
    static SUMS: Mutex<SumOver> = Mutex::new(SumOver::new());
    SUMS.lock().unwrap_or_else(PoisonError::into_inner)
}
