//! Writes the files that commands produce, atomically.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tachometer_records::StagedFile;

/// The end of a temporary name, which does not collide with the user's files.
const SUFFIX: &str = ".tacho-tmp";

/// Starts to write `path`, which only its owner will be able to read.
pub(crate) fn stage_private(path: &Path) -> io::Result<StagedFile> {
    StagedFile::create(path, SUFFIX)
}

/// Writes several files for other programs to read, each given as its path and contents. All are
/// written under temporary names before any existing file is replaced.
pub(crate) fn write_all(files: &[(PathBuf, String)]) -> anyhow::Result<()> {
    let write_error = |path: &Path| format!("cannot write {}", path.display());
    let mut staged = Vec::new();
    for (path, text) in files {
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent)
                .with_context(|| format!("cannot create the directory {}", parent.display()))?;
        }
        staged.push(stage_with_contents(path, text).with_context(|| write_error(path))?);
    }
    for ((path, _), file) in files.iter().zip(staged) {
        file.commit().with_context(|| write_error(path))?;
    }
    Ok(())
}

fn stage_with_contents(path: &Path, text: &str) -> io::Result<StagedFile> {
    if path.is_file() {
        // Open the file only to check that it is writable. The final rename would not check this,
        // and would replace a write-protected file.
        File::options().write(true).open(path)?;
    }
    let mut file = StagedFile::create_shared(path, SUFFIX)?;
    file.write_all(text.as_bytes())?;
    file.sync()?;
    Ok(file)
}
