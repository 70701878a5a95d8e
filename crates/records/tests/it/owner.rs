//! Exclusive ownership of a file.

use tachometer_records::{LockedFile, WriteLock};

#[test]
fn a_file_has_one_owner_and_a_stale_lock_file_is_ignored() {
    let directory = std::env::temp_dir().join(format!("tachometer-owner-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    let file = directory.join("state");
    let owner = WriteLock::acquire(&file).unwrap();
    let second = WriteLock::acquire(&file).unwrap_err();
    assert_eq!(second.kind(), std::io::ErrorKind::ResourceBusy);
    assert_eq!(
        second.to_string(),
        format!("process {} is writing to the file", std::process::id())
    );
    // A killed process leaves its lock file behind, but releases the lock. Simulate that by copying
    // the lock file.
    std::fs::copy(directory.join("state.lock"), directory.join("copy.lock")).unwrap();
    drop(WriteLock::acquire(&directory.join("copy")).unwrap());
    drop(owner);
    drop(WriteLock::acquire(&file).unwrap());
    assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 0, "the lock files are removed");
    std::fs::remove_dir(&directory).unwrap();
}

#[test]
fn dropping_a_lock_releases_it_despite_a_duplicate_descriptor() {
    let path = std::env::temp_dir().join(format!("tachometer-locked-{}", std::process::id()));
    let open = || std::fs::File::create(&path).unwrap();
    let locked = LockedFile::new(open()).unwrap();
    // Duplicate the descriptor, as a child process does between `fork` and `exec`.
    let copy = locked.try_clone().unwrap();
    assert_eq!(LockedFile::new(open()).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    drop(locked);
    drop(LockedFile::new(open()).unwrap());
    drop(copy);
    std::fs::remove_file(&path).unwrap();
}
