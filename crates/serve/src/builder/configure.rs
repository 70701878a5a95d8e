//! Validates a listener's settings without starting it, and applies process-wide settings.

use super::ListenerBuilder;
use tachometer_engine::Error;
use tachometer_engine::columns::SumOver;
use tachometer_support::sync::{Mutex, MutexGuard};

/// Returns the first invalid setting of `builder`, without reading any file.
pub fn check_settings(builder: &ListenerBuilder) -> Result<(), Error> {
    match &builder.first_error {
        Some(error) => Err(error.clone()),
        None => builder.config.limits.check(),
    }
}

/// Returns an error if `builder` has a TLS certificate and key that cannot be used.
pub fn check_files(builder: &ListenerBuilder) -> Result<(), Error> {
    builder.load_encryption().map(drop)
}

/// Applies the [`sum_over`](ListenerBuilder::sum_over) settings of `builder` to all listeners that
/// this process creates afterwards. If a setting of `builder` is invalid, returns the error and
/// changes nothing.
pub fn sum_in_all_listeners(builder: ListenerBuilder) -> Result<(), Error> {
    check_settings(&builder)?;
    *process_sums() = builder.config.sum_over;
    Ok(())
}

/// Locks the process-wide `sum_over` settings. Each new listener applies them in addition to its
/// own settings.
pub(crate) fn process_sums() -> MutexGuard<'static, SumOver> {
    static SUMS: Mutex<SumOver> = Mutex::new(SumOver::new());
    SUMS.lock()
}
