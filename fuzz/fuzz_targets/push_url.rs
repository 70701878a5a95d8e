//! Fuzzes the URL parser.
//!
//! The input and the checks are in `tachometer_fuzz::push`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;
use tachometer_fuzz::push::{UrlInput, url};

fuzz_target!(|plan: UrlInput| url(&plan));
