//! Integration tests of `tacho`.

mod browser;
mod cluster;
mod command;
mod common;
mod configuration;
mod fleet;
mod generate;
mod hotstuff;
mod open;
mod prometheus;
mod query;
mod soak;
mod top;
