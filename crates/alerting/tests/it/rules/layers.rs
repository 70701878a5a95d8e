//! Checks that the rule engine stays general.

use std::fs;
use std::path::Path;

/// What knows particular systems. The engine reaches that only through its trait `Diagnoser`.
const FORBIDDEN: [&str; 6] = [
    "tachometer_diagnosis",
    "tachometer_catalogue",
    "catalogue::raft",
    "crate::built_in",
    "crate::causes",
    "crate::clusters",
];

#[test]
fn the_rule_engine_imports_nothing_about_consensus() {
    let mut paths = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src/rules")];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        for name in FORBIDDEN {
            assert!(!text.contains(name), "{} mentions {name}", path.display());
        }
    }
}
