//! Fuzzes the parser for the `traceparent` header.
//!
//! The input and the checks are in `tachometer_fuzz::traceparent`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::traceparent::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
