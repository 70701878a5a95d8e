//! Fuzz targets for `tachometer`. Each has an oracle that computes the expected result
//! independently. Most targets decode the fuzzer's bytes into a structured input, called `Plan`.
//!
//! | Target | Input | Oracle |
//! |---|---|---|
//! | [`operations`] | interleaved engine operations | a single-threaded model |
//! | [`histogram`] | values | the `hdrhistogram` crate; exact sums and extremes |
//! | [`exposition`] | definitions, labels, values | a strict text parser |
//! | [`openmetrics`] | definitions, labels, values, exemplars | a strict OpenMetrics parser |
//! | [`otlp`] | metrics, values, lost requests | an independent decoder and a model receiver |
//! | [`protobuf`] | metrics in two snapshots | an independent decoder, also for remote write |
//! | [`family_key`] | label values | one series per label set |
//! | [`adapter_names`] | names, labels, units | every update is exported or counted as refused |
//! | [`lines`] | definitions, labels, values | decoders for Influx, Graphite, StatsD, CSV and JSON |
//! | [`floats`] | float metric updates; JSON version 2 | a model; consistent histograms |
//! | [`json`] | JSON snapshots, compressed histograms | the `hdrhistogram` crate |
//! | [`alert_config`] | alert thresholds and recipes | round trips through YAML and TOML |
//! | [`config`] | configuration files, environment variables | a round trip; no secret is shown |
//! | [`api_parameters`] | query API parameters | POST and GET agree; naive date arithmetic |
//! | [`artifact`] | arbitrary and corrupted run artifacts | a walk over the JSON tree |
//! | [`history_log`] | arbitrary and corrupted log files | recorded values; damage is reported |
//! | [`backend_response`] | query backend responses | a walk over the JSON tree |
//! | [`history_compression`] | histograms, numbers, corrupted blocks | a round trip; ordered rows |
//! | [`http`] | requests, filters, headers, networks | a naive implementation |
//! | [`push_response`] | OTLP responses, remote write 2.0 requests | a round trip |
//! | [`push_grpc`] | arbitrary and corrupted gRPC responses | an independent encoder |
//! | [`push::spool`] | corrupted spool files | a map of the records before the damage |
//! | [`traceparent`] | arbitrary and corrupted headers | a naive parser |
//! | [`query`] | PromQL text | instant and range queries agree |
//! | [`rule_file`] | rule files and templates | restored state gives the same alerts |
//! | [`scrape_response`] | scrape formats, mapped JSON | a round trip; a walk over the JSON tree |
//! | [`push::url`] | arbitrary and valid URLs | a round trip; no line breaks |
//!
//! The targets are library functions, so `cargo test` runs them without libFuzzer. The tests replay
//! the named inputs in `seeds/`, the corpus in `kept/` (one base64 line per input, covering every
//! branch found so far), and any failures left in `artifacts/`.
//!
//! `./smoke.sh` fuzzes each target for twenty seconds. `cargo fuzz run <target>` runs until it is
//! stopped, and needs `RUSTC_BOOTSTRAP=1` on a stable toolchain. `cargo fuzz fmt <target> <input>`
//! prints a decoded input.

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
