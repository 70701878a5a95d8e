//! Files in the repository that tests generate.

use std::path::Path;

/// Asserts that the contents of the file at `path`, relative to the repository's root, equal
/// `text`. If the environment variable `TACHOMETER_BLESS` is set, writes `text` to the file first.
#[track_caller]
pub fn assert_up_to_date(path: &str, text: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    if std::env::var_os("TACHOMETER_BLESS").is_some() {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, text).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).is_ok_and(|stored| stored == text);
    assert!(
        is_current,
        "{path} is out of date; run this test with TACHOMETER_BLESS=1 to update it"
    );
}
