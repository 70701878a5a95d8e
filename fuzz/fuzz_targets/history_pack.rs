//! Fuzzes the history's compression.
//!
//! The input and the checks are in `tachometer_fuzz::history_pack`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::history_pack::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
