//! Integration tests of `tachometer-config`.

mod budget;
mod keys;
mod listener;
mod queries;
mod targets;
mod written;
