//! Validates a listener's settings without starting it, and applies process-wide settings.

use super::ListenerBuilder;
#[cfg(feature = "sums")]
pub use super::filter::apply_to_all_scrapes;
use tachometer_engine::Error;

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
