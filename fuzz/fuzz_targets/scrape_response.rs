//! Fuzzes the parsers that import metrics from other programs.
//!
//! The input and the checks are in `tachometer_fuzz::scrape_response`.

#![cfg_attr(fuzzing, no_main)]

use tachometer_fuzz::fuzz_target;

fuzz_target!(|plan: tachometer_fuzz::scrape_response::Plan| tachometer_fuzz::scrape_response::run(
    &plan
));
