//! Tests of windows, tiers, limits and self-monitoring, partly against a naive store that keeps
//! every snapshot.

mod classic;
mod expiry;
mod guarantees;
mod latest;
mod model;
mod queried;
mod sliding;
mod starts;
mod thresholds;
