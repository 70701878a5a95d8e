//! Internal limits of queries. The public limits are in [`tachometer_support::limits`].

use std::time::Duration;

/// How often a query that waits for its CPU budget checks the budget and whether it was canceled.
pub(crate) const BUDGET_POLL_INTERVAL: Duration = Duration::from_millis(20);
