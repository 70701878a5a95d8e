//! Fuzzes float counters, float histograms and summaries.
//!
//! The input and the checks are in `tachometer_fuzz::floats`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::floats::{Plan, run};
use tachometer_fuzz::fuzz_target;

fuzz_target!(|plan: Plan| run(&plan));
