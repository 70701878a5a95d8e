//! Fuzzes the encoder for the Prometheus text format.
//!
//! The input and the checks are in `tachometer_fuzz::exposition`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::exposition::{Plan, run};
use tachometer_fuzz::fuzz_target;

fuzz_target!(|plan: Plan| run(&plan));
