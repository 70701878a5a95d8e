//! See `tachometer_fuzz::push`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::push::{Response, response};

fuzz_target!(|plan: Response| response(&plan));
