//! The segments of a Raft log: the files in a node's directory that store the log. They are
//! numbered in the order of writing, and named like `00000001.log`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

const EXTENSION: &str = "log";

/// Returns the path of segment `number`.
pub fn path(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("{number:08}.{EXTENSION}"))
}

/// The numbers of all segments in `folder`, in order.
pub fn list(folder: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for item in fs::read_dir(folder)? {
        let path = item?.path();
        if path.extension().is_some_and(|extension| extension == EXTENSION) {
            numbers.extend(path.file_stem().and_then(|stem| stem.to_str()?.parse::<u64>().ok()));
        }
    }
    numbers.sort_unstable();
    Ok(numbers)
}
