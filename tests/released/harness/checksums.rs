//! Compares the frozen files with `SHA256SUMS`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use super::{Result, root};

/// Everything in these folders is frozen.
const FROZEN: [&str; 20] = [
    "data",
    "lists",
    "programs",
    "018ab02",
    "7362652c",
    "8fec224c",
    "041370af",
    "01cf7474",
    "f51e27e1",
    "c2d01f54",
    "90aa8470",
    "api/src/release_7d59e481",
    "api/src/release_018ab02",
    "api/src/release_7362652c",
    "api/src/release_8fec224c",
    "api/src/release_041370af",
    "api/src/release_01cf7474",
    "api/src/release_f51e27e1",
    "api/src/release_c2d01f54",
    "api/src/release_90aa8470",
];

/// A recording of format 1. It stays among the drill's, so that `./check replay` reads it.
const RECORDING: &str = "../drill/recordings/fleet-restart-35.zst";

pub fn frozen_files_are_unchanged() -> Result {
    let mut actual = BTreeMap::from([(PathBuf::from(RECORDING), hash(&root().join(RECORDING))?)]);
    for folder in FROZEN {
        hash_folder(Path::new(folder), &mut actual)?;
    }
    let mut expected = BTreeMap::new();
    for line in fs::read_to_string(root().join("SHA256SUMS"))?.lines() {
        let (sum, path) =
            line.split_once("  ").ok_or(format!("invalid SHA256SUMS line: {line}"))?;
        expected.insert(PathBuf::from(path), sum.to_owned());
    }
    let paths: BTreeSet<_> = expected.keys().chain(actual.keys()).collect();
    let differences: Vec<_> = paths
        .into_iter()
        .filter_map(|path| {
            let difference = match (expected.get(path), actual.get(path)) {
                (Some(expected), Some(actual)) if expected == actual => return None,
                (Some(_), Some(_)) => "was changed",
                (Some(_), None) => "was removed",
                (None, _) => "is not listed in SHA256SUMS",
            };
            Some(format!("{} {difference}", path.display()))
        })
        .collect();
    if differences.is_empty() {
        return Ok(());
    }
    Err(format!(
        "{}\nThese files are frozen: see tests/released/README.md.",
        differences.join("\n")
    )
    .into())
}

fn hash(file: &Path) -> Result<String> {
    let bytes = fs::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
    Ok(format!("{:x}", Sha256::digest(bytes)))
}

fn hash_folder(folder: &Path, sums: &mut BTreeMap<PathBuf, String>) -> Result {
    for entry in fs::read_dir(root().join(folder))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            hash_folder(&path, sums)?;
        } else {
            sums.insert(path, hash(&entry.path())?);
        }
    }
    Ok(())
}
