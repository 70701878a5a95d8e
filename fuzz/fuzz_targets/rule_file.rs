//! Fuzzes rule files and their templates.
//!
//! The input and the checks are in `tachometer_fuzz::rule_file`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;

fuzz_target!(|text: &str| tachometer_fuzz::rule_file::run(text));
