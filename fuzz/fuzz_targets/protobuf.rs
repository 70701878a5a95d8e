//! Fuzzes the protobuf scrape format and remote write.
//!
//! The input and the checks are in `tachometer_fuzz::protobuf`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::protobuf::{Plan, run};

fuzz_target!(|plan: Plan| run(&plan));
