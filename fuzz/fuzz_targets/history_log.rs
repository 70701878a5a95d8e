//! See `tachometer_fuzz::history_log`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::history_log::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
