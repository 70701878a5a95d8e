//! Fuzzes the parser for the JSON files that record a test run.
//!
//! The input and the checks are in `tachometer_fuzz::artifact`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::artifact::{Plan, run};
use tachometer_fuzz::fuzz_target;

fuzz_target!(|plan: Plan| run(&plan));
