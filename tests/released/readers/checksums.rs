//! Compares the stored data with `SHA256SUMS`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use sha2::{Digest as _, Sha256};

use crate::{Result, in_each_release, root};

/// A recording of format 1. It stays among the drill's, so that `./check replay` reads it.
const RECORDING: &str = "../drill/recordings/fleet-restart-35.zst";

#[test]
fn stored_data_is_unchanged() -> Result {
    let mut paths = in_each_release("");
    paths.extend([root().join("data"), root().join(RECORDING)]);
    let mut actual = BTreeMap::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            for entry in path.read_dir()? {
                paths.push(entry?.path());
            }
        } else {
            let sum = format!("{:x}", Sha256::digest(fs::read(&path)?));
            actual.insert(path.strip_prefix(root())?.to_owned(), sum);
        }
    }
    let mut expected = BTreeMap::new();
    for line in fs::read_to_string(root().join("SHA256SUMS"))?.lines() {
        let (sum, path) = line.split_once("  ").ok_or(format!("invalid line: {line}"))?;
        expected.insert(Path::new(path).to_owned(), sum.to_owned());
    }
    let paths: BTreeSet<_> = expected.keys().chain(actual.keys()).collect();
    let differing: Vec<_> =
        paths.into_iter().filter(|path| expected.get(*path) != actual.get(*path)).collect();
    assert!(differing.is_empty(), "changed, removed or not in SHA256SUMS: {differing:#?}");
    Ok(())
}
