//! Integration tests of `tachometer-config`.

mod budget;
mod connections;
mod keys;
mod listener;
mod queries;
mod rule_files;
mod scrape;
mod targets;
mod written;
