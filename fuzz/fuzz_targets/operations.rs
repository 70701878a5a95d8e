//! Fuzzes interleavings of engine operations.
//!
//! The input and the checks are in `tachometer_fuzz::operations`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::operations::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
