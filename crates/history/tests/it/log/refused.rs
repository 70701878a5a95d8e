//! Directories that a history must reject, and the resulting errors.

use crate::log::fixture::{Run, TempDir, builder, flush, segments};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use tachometer::History;

fn start_error(directory: &Path) -> String {
    let run = Run::begin(0);
    builder(directory).start(&run.engine).unwrap_err().to_string()
}

#[test]
fn a_directory_is_locked_until_the_last_clone_of_its_history_is_dropped() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.step();
    let error = start_error(&dir.log());
    let holder = format!("process {}", std::process::id());
    assert!(error.contains(&holder) && error.contains("its own directory"), "{error}");
    let clone = history.clone();
    drop(history);
    assert!(start_error(&dir.log()).contains("keeps its history there"));
    drop(clone);
    let other = Run::begin(10);
    let history = builder(&dir.log()).start(&other.engine).unwrap();
    assert_eq!(history.persistence().unwrap().replayed_rows, 1);
}

#[test]
fn unrelated_files_are_rejected_and_left_unchanged() {
    let dir = TempDir::new();
    let file = dir.0.join("notes.txt");
    std::fs::write(&file, "mine").unwrap();
    let error = start_error(&dir.0);
    assert!(error.contains("contains other files and no history"), "{error}");
    let error = start_error(&file);
    assert!(error.contains("notes.txt"), "{error}");
    let error = start_error(&dir.0.join("no/such/folder"));
    assert!(error.contains("create the parent directory first"), "{error}");
    assert_eq!(std::fs::read_dir(&dir.0).unwrap().count(), 1);
    let run = Run::begin(0);
    let error = History::builder().disk_bytes(1).start(&run.engine).unwrap_err().to_string();
    assert!(error.contains("disk_bytes"), "{error}");
}

#[test]
fn a_later_format_version_is_rejected_and_left_unchanged() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(3);
    flush(&history);
    drop(history);
    let (path, mut bytes) = segments(&dir.log()).remove(0);
    // Set the header's format version to 5, and update the checksum that covers it.
    bytes[8] = 5;
    let mut crc = flate2::Crc::new();
    crc.update(&bytes[..12]);
    bytes[12..16].copy_from_slice(&crc.sum().to_le_bytes());
    std::fs::write(&path, &bytes).unwrap();
    let error = start_error(&dir.log());
    assert!(error.contains("version 5") && error.contains("upgrade the program"), "{error}");
    assert_eq!(std::fs::read(&path).unwrap(), bytes);
}

#[test]
fn files_are_private_and_unreadable_ones_are_an_error() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.step();
    flush(&history);
    drop(history);
    let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&dir.log()), 0o700);
    let (path, _) = segments(&dir.log()).remove(0);
    assert_eq!(mode(&path), 0o600);
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o0)).unwrap();
    // Root can still read the file. In that case, make it unreadable by replacing it with a
    // directory.
    if std::fs::File::open(&path).is_err() {
        let error = start_error(&dir.log());
        assert!(error.contains("user that this process runs as"), "{error}");
    } else {
        std::fs::remove_file(&path).unwrap();
        std::fs::create_dir(&path).unwrap();
        let error = start_error(&dir.log());
        assert!(error.contains("cannot read the history segment"), "{error}");
    }
}
