//! Integration tests of `tachometer-alerting`.

mod generate;
mod health;
mod notify;
mod rules;
