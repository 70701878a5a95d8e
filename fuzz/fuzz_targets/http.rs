//! Fuzzes the handling of HTTP requests.
//!
//! The input and the checks are in `tachometer_fuzz::http`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::http::{Input, run};

fuzz_target!(|input: Input| run(&input));
