//! Tests that the files of each release still open. The README describes them.
//!
//! Each module but `checksums` has a `write` that stores one set of files, and a `check` that reads
//! them back and compares their values.

mod checksums;
mod files;
mod incident;
mod kinds;
mod recorded;
mod slowest;
mod soak;
mod unserved;

use std::path::{Path, PathBuf};
use std::time::Duration;

use tachometer::ManualClock;
use test_support::process::{current_test_command, run_isolated_with};
use test_support::push::fake::{FakeServer, send_text};
use test_support::run_isolated;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the folder `name` in the data of each release that has one.
fn in_each_release(name: &str) -> Vec<PathBuf> {
    let releases = root().read_dir().expect("the package's folder");
    let folders = releases.map(|entry| entry.expect("an entry").path().join("data").join(name));
    folders.filter(|folder| folder.is_dir()).collect()
}

/// Checks each of the `folders`, in a process of its own because a monitor changes process-wide
/// settings.
fn check_stored(folders: &[PathBuf], check: fn(&Path) -> Result) {
    assert!(!folders.is_empty(), "no release has this data");
    run_isolated(|| {
        for folder in folders {
            eprintln!("checking {}", folder.display());
            check(folder).unwrap();
        }
    });
}

/// Writes a set of files and checks it. If `NEW_RELEASE` is set, the files are kept as that
/// release's set `name`.
fn check_new(name: &str, write: fn(&Path) -> Result, check: fn(&Path) -> Result) {
    let mut command = current_test_command();
    // The default instance would put the machine's name into the files.
    command.env("TACHOMETER_INSTANCE", "");
    run_isolated_with(command, || {
        let temporary = tempfile::tempdir().unwrap();
        let data = match std::env::var_os("NEW_RELEASE") {
            Some(release) => root().join(release).join("data"),
            None => temporary.path().to_owned(),
        };
        let folder = data.join(name);
        assert!(!folder.exists(), "{} exists, and stored data never changes", folder.display());
        std::fs::create_dir_all(&folder).unwrap();
        write(&folder).unwrap();
        check(&folder).unwrap();
    });
}

/// Starts a server that gives each request the `status`, which header lines may follow.
fn server(status: &'static str) -> FakeServer {
    let response = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    FakeServer::with_handler("127.0.0.1:0", move |_, stream| send_text(stream, &response))
}

/// The server's URL, without a path.
fn origin(server: &FakeServer) -> String {
    format!("http://{}", server.address)
}

/// Runs `step` with a webhook that accepts everything, and a clock that drives this thread's timers.
fn with_webhook(folder: &Path, step: fn(&Path, &FakeServer, &ManualClock) -> Result) -> Result {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    clock.advance(Duration::from_secs(1));
    clock.drive_timers(|| step(folder, &server("200 OK"), &clock))
}
