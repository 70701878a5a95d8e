//! Validates a listener's settings without starting it, and applies process-wide settings.

use super::ListenerBuilder;
use crate::config::Config;
use tachometer_engine::Error;
use tachometer_engine::columns::{Filter, SumOver};
use tachometer_support::sync::Mutex;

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

/// Applies the [`sum_over`](ListenerBuilder::sum_over) and [filter](ListenerBuilder::keep_series)
/// settings of `builder` to all listeners that this process creates afterwards. If a setting of
/// `builder` is invalid, returns the error and changes nothing.
pub fn apply_to_all_scrapes(builder: ListenerBuilder) -> Result<(), Error> {
    check_settings(&builder)?;
    *PROCESS_SETTINGS.lock() = (builder.config.sum_over, builder.config.filter);
    Ok(())
}

/// Adds the settings of [`apply_to_all_scrapes`] to those of a new listener.
pub(crate) fn add_process_settings(config: &mut Config) {
    let (sum_over, filter) = &*PROCESS_SETTINGS.lock();
    config.sum_over.extend(sum_over);
    config.filter.override_with(filter);
}

static PROCESS_SETTINGS: Mutex<(SumOver, Filter)> = Mutex::new((SumOver::new(), Filter::new()));
