//! Fuzzes the parameters of the query API.
//!
//! The input and the checks are in `tachometer_fuzz::api_parameters`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::api_parameters::{Input, run};
use tachometer_fuzz::fuzz_target;

fuzz_target!(|input: Input| run(&input));
