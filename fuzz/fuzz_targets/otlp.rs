//! Fuzzes the OTLP encoder.
//!
//! The input and the checks are in `tachometer_fuzz::otlp`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::otlp::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
