//! Fuzzes the history's compression.
//!
//! The input and the checks are in `tachometer_fuzz::history_compression`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::history_compression::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
