//! Fuzzes the OpenMetrics encoder.
//!
//! The input and the checks are in `tachometer_fuzz::openmetrics`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::openmetrics::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
