//! Fuzzes the parsers for JSON snapshots and compressed histograms.
//!
//! The input and the checks are in `tachometer_fuzz::json`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::json::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
