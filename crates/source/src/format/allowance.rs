//! Limits the memory used by the samples parsed from one response.

use crate::limits::SOURCE_SERIES_BYTES;
use crate::{PollLimits, SourceError};
use tachometer_support::input::limits::MAX_DECODED_BYTES;
use tachometer_support::input::{Allowance, AllowanceExceeded};

/// Returns the memory limit for parsing `input`: an amount proportional to its size, plus extra
/// memory for each series that `limits` permits.
///
/// `limits` is `None` outside a poll. The number of series is then not limited, so the extra memory
/// is a fixed amount.
pub(crate) fn allowance(input: &[u8], limits: Option<&PollLimits>) -> Allowance {
    let extra = match limits {
        Some(limits) => limits.series.saturating_mul(SOURCE_SERIES_BYTES),
        None => MAX_DECODED_BYTES / 4,
    };
    Allowance::for_input(input.len(), extra)
}

/// Returns the error for a response that exceeds its allowance.
pub(crate) fn exceeded_error(error: AllowanceExceeded) -> SourceError {
    SourceError::failed(format!("{error}; expose fewer series or labels, or raise `max_series`"))
}
