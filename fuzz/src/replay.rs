//! Replays saved inputs without libFuzzer: failures in `artifacts/`, named inputs in `seeds/`, and
//! the corpus in `kept/`, which covers every branch found so far.

use crate::{
    adapter_names, alert_config, api_parameters, artifact, backend_response, config, exposition,
    family_key, floats, histogram, history_compression, history_log, http, json, lines,
    openmetrics, operations, otlp, protobuf, push, push_grpc, push_response, query, rule_file,
    scrape_response, traceparent,
};
use arbitrary::{Arbitrary, Unstructured};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use std::collections::BTreeSet;
use std::path::Path;

/// Runs each input of a target, and returns the target's name.
fn replay<P: for<'a> Arbitrary<'a>>(target: &str, run: impl Fn(&P)) -> String {
    let run = |name: &dyn std::fmt::Display, bytes: &[u8]| {
        // Decode the input in the same way as libFuzzer's harness.
        if let Ok(plan) = P::arbitrary_take_rest(Unstructured::new(bytes)) {
            eprintln!("{name}");
            run(&plan);
        }
    };
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folders = ["seeds", "artifacts"].map(|folder| package.join(folder).join(target));
    let files = folders.iter().filter_map(|folder| std::fs::read_dir(folder).ok()).flatten();
    for file in files {
        let path = file.expect("a folder that can be read").path();
        run(&path.display(), &std::fs::read(&path).expect("a file"));
    }
    let corpus = std::fs::read_to_string(package.join("kept").join(target)).expect("kept inputs");
    assert!(!corpus.is_empty());
    for (number, line) in corpus.lines().enumerate() {
        let bytes = BASE64_STANDARD.decode(line).expect("a line of base64");
        run(&format_args!("kept/{target}:{}", number + 1), &bytes);
    }
    target.to_owned()
}

#[test]
fn every_saved_input_agrees_with_its_oracle() {
    // Run in a new process, because `operations` applies process-wide settings, and that must
    // happen before any metric is updated.
    test_support::run_isolated(replay_all);
}

fn replay_all() {
    let replayed = [
        replay("operations", operations::run),
        replay("histogram", histogram::run),
        replay("alert_config", alert_config::run),
        replay("api_parameters", api_parameters::run),
        replay("artifact", artifact::run),
        replay("backend_response", |text: &String| backend_response::run(text)),
        replay("config", config::run),
        replay("exposition", exposition::run),
        replay("adapter_names", adapter_names::run),
        replay("family_key", family_key::run),
        replay("floats", floats::run),
        replay("history_log", history_log::run),
        replay("history_compression", history_compression::run),
        replay("http", http::run),
        replay("json", json::run),
        replay("lines", lines::run),
        replay("openmetrics", openmetrics::run),
        replay("otlp", otlp::run),
        replay("protobuf", protobuf::run),
        replay("push_response", push_response::run),
        replay("push_grpc", push_grpc::run),
        replay("push_spool", push::spool),
        replay("push_url", push::url),
        replay("query", |text: &String| query::run(text)),
        replay("rule_file", |text: &String| rule_file::run(text)),
        replay("scrape_response", scrape_response::run),
        replay("traceparent", traceparent::run),
    ];
    // Check that the list above has every target.
    let targets = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz_targets").read_dir();
    let targets = targets.expect("a folder").map(|file| file.expect("a file").path());
    let targets = targets.map(|path| path.file_stem().expect("a name").display().to_string());
    assert_eq!(BTreeSet::from(replayed), targets.collect());
}
