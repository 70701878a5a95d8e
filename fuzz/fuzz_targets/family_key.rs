//! Fuzzes the lookup of series by their label values.
//!
//! The input and the checks are in `tachometer_fuzz::family_key`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::family_key::{Plan, run};
use tachometer_fuzz::fuzz_target;

fuzz_target!(|plan: Plan| run(&plan));
