//! Fuzzes the Influx, Graphite, StatsD, CSV and JSON encoders.
//!
//! The input and the checks are in `tachometer_fuzz::lines`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::lines::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
