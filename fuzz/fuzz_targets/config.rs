//! Fuzzes configuration files and environment variables.
//!
//! The input and the checks are in `tachometer_fuzz::config`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;

fuzz_target!(|plan: tachometer_fuzz::config::Plan| tachometer_fuzz::config::run(&plan));
