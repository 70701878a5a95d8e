//! Fuzzes the file that queues unsent payloads.
//!
//! The input and the checks are in `tachometer_fuzz::push`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::push::{Spool, spool};

fuzz_target!(|plan: Spool| spool(&plan));
