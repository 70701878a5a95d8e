//! Bounds the memory of the samples that one page expands to.

use crate::limits::SOURCE_SERIES_BYTES;
use crate::{PollLimits, SourceError};
use tachometer_input::limits::MAX_DECODED_BYTES;
use tachometer_input::{Allowance, Exceeded};

/// The allowance for a page of a poll with `limits`. Without a poll, no limit of series applies.
pub(crate) fn allowance(page: &[u8], limits: Option<&PollLimits>) -> Allowance {
    let extra = match limits {
        Some(limits) => limits.series.saturating_mul(SOURCE_SERIES_BYTES),
        None => MAX_DECODED_BYTES / 4,
    };
    Allowance::for_input(page.len(), extra)
}

/// The error for a page that exceeds its allowance.
pub(crate) fn exceeded(error: Exceeded) -> SourceError {
    SourceError::failed(format!("{error}; expose fewer series or labels, or raise `max_series`"))
}
