//! Tests of the test utilities: collectors, assertions, waits, load, networks, accuracy, soak tests
//! and run artifacts.

#![cfg(target_os = "linux")]

mod artifacts;
mod assertions;
mod damage;
mod killed;
mod loads;
mod locations;
mod networks;
mod overhead;
mod random;
mod soaks;
mod waits;

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

/// A temporary directory for one test, which is removed on drop.
struct TempDir(PathBuf);

impl TempDir {
    fn new() -> TempDir {
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        // Relaxed is enough, because the number only has to be unique.
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = format!("tachometer-testing-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&path).expect("the test directory can be created");
        TempDir(path)
    }

    /// Returns the path in this directory at which tests write a run's report.
    fn file(&self) -> PathBuf {
        self.0.join("run.json")
    }

    /// Returns the sorted names of the directory's entries.
    fn names(&self) -> Vec<String> {
        let entries = std::fs::read_dir(&self.0).expect("the directory exists");
        let name = |entry: std::io::Result<std::fs::DirEntry>| entry.expect("an entry").file_name();
        let mut names: Vec<String> =
            entries.map(|entry| name(entry).into_string().expect("UTF-8")).collect();
        names.sort();
        names
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Runs `body`, which must panic, and returns the panic message.
fn panic_message(body: impl FnOnce()) -> String {
    let caught = std::panic::catch_unwind(std::panic::AssertUnwindSafe(body));
    let payload = caught.expect_err("the closure should have panicked");
    payload.downcast_ref::<String>().expect("a formatted message").clone()
}
