//! Notifications of alerts: to a real Alertmanager, to servers that are down, slow, silent or mad, to logs and
//! callbacks. None holds up another, what waits is bounded, and nothing is lost within the bound.

mod alertmanager;
mod bound;
mod delivery;
mod exit;
mod log;
mod node;
mod prometheus;
mod settings;
mod tls;
mod told;
mod webhook;
