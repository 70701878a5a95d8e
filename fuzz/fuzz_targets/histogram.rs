//! Fuzzes histograms against the `hdrhistogram` crate.
//!
//! The input and the checks are in `tachometer_fuzz::histogram`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::histogram::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
