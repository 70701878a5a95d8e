//! See `tachometer_fuzz::push`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::push::{Link, url};

fuzz_target!(|plan: Link| url(&plan));
