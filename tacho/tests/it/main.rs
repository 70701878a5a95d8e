//! Integration tests of `tacho`.

mod benchmark_script;
mod browser;
mod cluster;
mod command;
mod common;
mod compare;
mod configuration;
mod diagnose;
mod expressions;
mod fleet;
mod generate;
mod groups;
mod hotstuff;
mod inputs;
mod open;
mod overhead;
mod own_rules;
mod paging;
mod profiles;
mod prometheus;
mod query;
mod reference;
mod released;
mod slowest;
mod soak;
mod top;
