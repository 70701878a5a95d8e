//! Fuzzes OTLP responses and the conversion of remote write requests.
//!
//! The input and the checks are in `tachometer_fuzz::push_response`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::push_response::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
