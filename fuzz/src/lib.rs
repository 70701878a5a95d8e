//! Fuzz targets for `tachometer`. Each has an oracle that computes the expected result
//! independently. Most targets decode the fuzzer's bytes into a structured input, called `Plan`.
//!
//! The targets are library functions, so `cargo test` runs them without libFuzzer. `README.md`
//! lists them and has the commands.

pub mod adapter_names;
pub mod alert_config;
pub mod api_parameters;
pub mod artifact;
pub mod backend_response;
pub mod config;
pub mod exposition;
pub mod family_key;
pub mod floats;
pub mod histogram;
pub mod history_compression;
pub mod history_log;
pub mod http;
pub mod json;
pub mod lines;
pub mod openmetrics;
pub mod operations;
pub mod otlp;
pub mod protobuf;
pub mod push;
pub mod push_grpc;
pub mod push_response;
pub mod query;
pub mod rule_file;
pub mod scrape_response;
pub mod traceparent;

mod coverage;
mod naive;
#[cfg(test)]
mod random_inputs;
#[cfg(test)]
mod replay;
mod text;

#[cfg(fuzzing)]
pub use libfuzzer_sys::fuzz_target;

/// Defines a target as a program that runs the input files named on its command line. Ordinary
/// builds use this macro instead of libFuzzer's, because libFuzzer needs a C++ compiler.
#[cfg(not(fuzzing))]
#[macro_export]
macro_rules! fuzz_target {
    (|$input:ident: $type:ty| $body:expr) => {
        fn main() -> Result<(), Box<dyn std::error::Error>> {
            for path in std::env::args_os().skip(1) {
                let bytes = std::fs::read(path)?;
                let bytes = arbitrary::Unstructured::new(&bytes);
                let $input: $type = arbitrary::Arbitrary::arbitrary_take_rest(bytes)?;
                $body;
            }
            Ok(())
        }
    };
}
