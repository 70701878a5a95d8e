//! Fuzzes the `metrics` and OpenTelemetry adapters with arbitrary names.
//!
//! The input and the checks are in `tachometer_fuzz::adapter_names`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::adapter_names::{Plan, run};
use tachometer_fuzz::fuzz_target;

fuzz_target!(|plan: Plan| run(&plan));
