//! Who may write a file.

use tachometer_log::{Locked, Owner};

#[test]
fn a_file_has_one_owner_at_a_time_and_a_copy_has_none() {
    let folder = std::env::temp_dir().join(format!("tachometer-owner-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let file = folder.join("state");
    let owner = Owner::of(&file).unwrap();
    let second = Owner::of(&file).unwrap_err();
    assert_eq!(second.kind(), std::io::ErrorKind::ResourceBusy);
    assert_eq!(
        second.to_string(),
        format!("process {} is writing to the file", std::process::id())
    );
    // Of a process that was killed, the lock's file stays and locks nothing.
    std::fs::copy(folder.join("state.lock"), folder.join("copy.lock")).unwrap();
    drop((Owner::of(&folder.join("copy")).unwrap(), owner));
    drop(Owner::of(&file).unwrap());
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 0, "nothing is left");
    std::fs::remove_dir(&folder).unwrap();
}

#[test]
fn a_child_that_is_being_started_keeps_no_lock() {
    let path = std::env::temp_dir().join(format!("tachometer-locked-{}", std::process::id()));
    let open = || std::fs::File::create(&path).unwrap();
    let locked = Locked::new(open()).unwrap();
    // As a child has one until it runs its program.
    let copy = locked.try_clone().unwrap();
    assert_eq!(Locked::new(open()).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    drop(locked);
    drop(Locked::new(open()).unwrap());
    drop(copy);
    std::fs::remove_file(&path).unwrap();
}
