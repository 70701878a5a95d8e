//! Fuzzes PromQL queries.
//!
//! The input and the checks are in `tachometer_fuzz::query`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;

fuzz_target!(|text: &str| tachometer_fuzz::query::run(text));
