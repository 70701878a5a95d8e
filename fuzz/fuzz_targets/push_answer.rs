//! Fuzzes OTLP responses and the conversion of remote write requests.
//!
//! The input and the checks are in `tachometer_fuzz::push_answer`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::push_answer::{Answer, run};

fuzz_target!(|plan: Answer| run(&plan));
