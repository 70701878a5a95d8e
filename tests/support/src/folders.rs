//! Where tests keep their files and find the tools that `.ci/install` provides.

use std::path::{Path, PathBuf};

/// Returns the directory for temporary files, `tmp` in Cargo's target directory.
pub fn scratch() -> PathBuf {
    // A test binary is `TARGET/PROFILE/deps/NAME`.
    let binary = std::env::current_exe().expect("a test has a path");
    let folder = binary.ancestors().nth(3).expect("a target directory").join("tmp");
    std::fs::create_dir_all(&folder).expect("a writable target directory");
    folder
}

/// Returns the path of a file or directory that `.ci/install` puts under `target/tools`.
///
/// # Panics
/// Panics if it is not installed.
pub fn tool(path: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/tools").join(path);
    assert!(path.exists(), "{} is missing: run .ci/install", path.display());
    path
}
