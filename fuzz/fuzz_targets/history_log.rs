//! Fuzzes the loading of a persisted history.
//!
//! The input and the checks are in `tachometer_fuzz::history_log`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::history_log::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
