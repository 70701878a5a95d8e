//! Integration tests of `tachometer-config`.

mod budget;
mod canary;
#[cfg(unix)]
mod commands;
mod connections;
mod environment;
mod filter;
mod keys;
mod large_numbers;
mod listener;
mod peaks;
mod queries;
mod rule_files;
mod scrape;
mod secrets;
mod targets;
mod variations;
mod worst;
