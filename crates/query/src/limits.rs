//! Internal limits of queries. The public limits are in [`tachometer_support::limits`].

use std::time::Duration;

/// How often a query that is waiting for CPU budget wakes to check for cancellation and retry.
pub(crate) const BUDGET_POLL_INTERVAL: Duration = Duration::from_millis(20);
