//! Fuzzes the parser for the responses of a query backend.
//!
//! The input and the checks are in `tachometer_fuzz::backend_response`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;

fuzz_target!(|text: &str| tachometer_fuzz::backend_response::run(text));
