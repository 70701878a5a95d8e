//! Fuzzes alert thresholds and rule builders.
//!
//! The input and the checks are in `tachometer_fuzz::alert_config`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;

fuzz_target!(|plan: tachometer_fuzz::alert_config::Plan| tachometer_fuzz::alert_config::run(&plan));
