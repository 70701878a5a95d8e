//! The alerts which say that other alerts may fail to fire.

use super::Declaration;
use crate::meaning::{Meaning, Role};
use std::time::Duration;
use tachometer_engine::declare::{Alert, Severity};
use tachometer_support::late::MAX_END_LAG;

/// The series that says whether a fleet's backend responds: 1 or 0. Only the fleet's rules can read
/// it.
pub const BACKEND_UP: &str = "fleet_backend_up";
/// The series that is 1 if an outage could go unnoticed by a fleet with a backend, for any reason.
/// Only the fleet's rules can read it.
pub const BACKEND_BLIND: &str = "fleet_backend_blind";

/// The critical alert that fires when [`BACKEND_UP`] is 0.
pub const FLEET_BACKEND_DOWN: Declaration = Declaration {
    meaning: Meaning::new("FleetBackendDown", Role::Separate),
    raised_by: "`tacho fleet` with a backend",
    severity: Severity::Critical,
    component: "backend",
    hold: Duration::from_secs(30),
    keep_firing: Duration::ZERO,
    summary: "The fleet's backend does not respond",
    description: "No rule can be evaluated, so alerts neither fire nor resolve.",
    action: "Check the server, and the fleet's URL and credentials for it. /health has the error.",
};

/// The critical alert that fires when [`BACKEND_BLIND`] is 1.
pub(super) const FLEET_BLIND: Declaration = Declaration {
    meaning: Meaning::new("FleetBlind", Role::Separate),
    raised_by: "`tacho fleet` with a backend",
    severity: Severity::Critical,
    component: "backend",
    hold: Duration::from_secs(40),
    keep_firing: Duration::ZERO,
    summary: "The fleet cannot see its clusters fully",
    description: "Results are partial, series are missing or queries fail, so an outage may not page.",
    action: "Read the reason in /health, and check the server's stores, limits and relabelling.",
};

/// The page for a history that is too small. Its rule exists only while the history drops series
/// that critical alerts read.
pub(super) const HISTORY_TOO_SMALL: Declaration = Declaration {
    meaning: Meaning::new("HistoryTooSmall", Role::Separate),
    raised_by: "any process that evaluates rules over its history",
    severity: Severity::Critical,
    component: "metrics",
    hold: Duration::ZERO,
    keep_firing: Duration::ZERO,
    summary: "Critical alerts may not fire, because the history is too small; raise \
             history.max_bytes",
    description: "The series that critical alerts read do not fit into the history's memory, even \
             without any others.",
    action: "Raise history.max_bytes, and budget.memory if that is set.",
};

/// The page for a stored history that ends before the others. Each process gets its own rule, which
/// sets the process's name as the component, and adds the time to the summary.
pub(super) const DATA_ENDED: Declaration = Declaration {
    meaning: Meaning::new("DataEnded", Role::Separate),
    raised_by: "`tacho open`, for each process whose history ends early",
    severity: Severity::Critical,
    component: "",
    hold: Duration::ZERO,
    keep_firing: Duration::ZERO,
    summary: "The data ends",
    description: "Other processes have data for another {{ $value | humanizeDuration }}.",
    action: "",
};

/// Returns the alerts of a fleet about its backend.
#[inline]
pub fn of_backend() -> [Alert; 2] {
    [
        FLEET_BACKEND_DOWN.when(format!("{BACKEND_UP} == 0")),
        FLEET_BLIND.when(format!("{BACKEND_BLIND} == 1")),
    ]
}

/// Returns `HistoryTooSmall`. It reads no series, so it works however little the history holds.
#[inline]
pub fn history_too_small() -> Alert {
    HISTORY_TOO_SMALL.when("vector(1)")
}

/// Returns `DataEnded` for a history that ends at the Unix time `end`.
#[inline]
pub fn data_ended(end: Duration) -> Alert {
    DATA_ENDED.when(format!("vector(time() - {}) > {}", end.as_secs_f64(), MAX_END_LAG.as_secs()))
}
