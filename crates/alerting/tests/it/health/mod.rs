//! Tests of health: how rules and checks combine into states under a manual clock, checks that hang
//! or panic, and the HTTP responses.

mod checks;
mod degraded;
mod fixture;
mod http;
mod limits;
mod rules;
mod stale;
mod stragglers;
