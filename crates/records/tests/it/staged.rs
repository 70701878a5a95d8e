//! Files that are written atomically.

use std::fs::{self, Permissions};
use std::io::{ErrorKind, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use tachometer_records::StagedFile;

/// Creates an empty directory. Returns its path and the path of `out` in it.
fn directory(name: &str) -> (PathBuf, PathBuf) {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join(format!("staged-{name}-{}", std::process::id()));
    let _ = fs::remove_dir_all(&path);
    fs::create_dir_all(&path).unwrap();
    (path.clone(), path.join("out"))
}

fn file_names(directory: &Path) -> Vec<String> {
    let entries = directory.read_dir().unwrap();
    let mut file_names: Vec<_> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    file_names.sort();
    file_names
}

/// Writes `text` to the temporary file for `path`, without committing it.
fn stage_file(path: &Path, text: &str) -> StagedFile {
    let mut file = StagedFile::create(path, ".new").unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

fn text(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

#[test]
fn the_old_file_stays_until_the_commit_and_a_shared_one_keeps_its_mode() {
    let (directory, out) = directory("commit");
    fs::write(&out, "old").unwrap();
    fs::set_permissions(&out, Permissions::from_mode(0o440)).unwrap();
    drop(stage_file(&out, "abandoned"));
    assert_eq!((text(&out), file_names(&directory)), ("old".into(), vec!["out".into()]));
    let mut file = StagedFile::create_shared(&out, ".new").unwrap();
    file.write_all(b"new").unwrap();
    assert_eq!(text(&out), "old");
    assert_eq!(StagedFile::create(&out, ".new").unwrap_err().kind(), ErrorKind::ResourceBusy);
    file.commit().unwrap();
    assert_eq!((text(&out), file_names(&directory)), ("new".into(), vec!["out".into()]));
    assert_eq!(out.metadata().unwrap().permissions().mode() & 0o777, 0o440);
}

#[test]
fn a_file_is_private_unless_it_is_shared() {
    let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
    let (directory, out) = directory("private");
    let temporary = directory.join("out.new");
    for readable in [None, Some(&out), Some(&temporary)] {
        if let Some(path) = readable {
            fs::write(path, "old").unwrap();
            fs::set_permissions(path, Permissions::from_mode(0o644)).unwrap();
        }
        let file = stage_file(&out, "new");
        assert_eq!(mode(&temporary), 0o600, "{readable:?}");
        file.commit().unwrap();
        assert_eq!(mode(&out), 0o600, "{readable:?}");
    }

    let (shared, ordinary) = (directory.join("shared"), directory.join("ordinary"));
    StagedFile::create_shared(&shared, ".new").unwrap().commit().unwrap();
    fs::write(&ordinary, "").unwrap();
    assert_eq!(mode(&shared), mode(&ordinary));
}

#[test]
fn commit_new_does_not_replace_a_file_that_appeared_meanwhile() {
    let (directory, out) = directory("new");
    let file = stage_file(&out, "ours");
    fs::write(&out, "theirs").unwrap();
    assert_eq!(file.commit_new().unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert_eq!((text(&out), file_names(&directory)), ("theirs".into(), vec!["out".into()]));
    fs::remove_file(&out).unwrap();
    stage_file(&out, "ours").commit_new().unwrap();
    assert_eq!((text(&out), file_names(&directory)), ("ours".into(), vec!["out".into()]));
}

#[test]
fn a_leftover_temporary_file_does_not_block_the_retry() {
    let (directory, out) = directory("killed");
    fs::write(directory.join("out.new"), "half of a longer file").unwrap();
    stage_file(&out, "whole").commit().unwrap();
    assert_eq!((text(&out), file_names(&directory)), ("whole".into(), vec!["out".into()]));
    // Simulate a process that was killed in `commit_new`, after it had linked the temporary file to
    // the destination and before it removed the temporary name.
    fs::hard_link(&out, directory.join("out.new")).unwrap();
    drop(stage_file(&out, "abandoned"));
    assert_eq!((text(&out), file_names(&directory)), ("whole".into(), vec!["out".into()]));
}

#[test]
fn symbolic_links_are_followed_even_if_they_dangle() {
    let (directory, out) = directory("link");
    symlink("real", &out).unwrap();
    for content in ["first", "second"] {
        stage_file(&out, content).commit().unwrap();
        assert!(out.is_symlink());
        assert_eq!(text(&directory.join("real")), content);
    }
    assert_eq!(file_names(&directory), ["out", "real"]);
}

#[test]
fn open_descriptors_are_written_directly() {
    let (reader, writer) = std::io::pipe().unwrap();
    stage_file(format!("/dev/fd/{}", writer.as_raw_fd()).as_ref(), "piped").commit().unwrap();
    drop(writer);
    assert_eq!(std::io::read_to_string(reader).unwrap(), "piped");

    // This is what `/dev/stdout` looks like when it is redirected to a file.
    let (_, out) = directory("descriptor");
    let file = fs::File::create_new(&out).unwrap();
    stage_file(format!("/dev/fd/{}", file.as_raw_fd()).as_ref(), "redirected").commit().unwrap();
    assert_eq!(std::io::read_to_string(file).unwrap(), "redirected");
}
