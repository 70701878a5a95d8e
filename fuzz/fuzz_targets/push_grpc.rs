//! Fuzzes the parsers for gRPC responses.
//!
//! The input and the checks are in `tachometer_fuzz::push_grpc`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::push_grpc::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
