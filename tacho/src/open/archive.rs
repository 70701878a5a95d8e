//! Packs a history directory into a gzipped tar archive, and unpacks such an archive.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use anyhow::{Context, ensure};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use tachometer_records::private_file_options;
use tempfile::TempDir;

use crate::limits::{
    MAX_ARCHIVE_BYTES, MAX_ARCHIVE_ENTRIES, MAX_ARCHIVE_EXPANSION, MAX_ARCHIVE_HEADER_BYTES,
    MIN_ARCHIVE_BYTES,
};
use crate::output;

/// The file name suffix of a segment, which is one of the files in which a history stores its data.
const SEGMENT_SUFFIX: &str = ".history";

/// Archives the current contents of `directory` to `file`. The process that writes the directory
/// can keep running. An existing `file` is not replaced. Returns a message for the user.
pub fn pack(directory: &Path, file: &Path) -> anyhow::Result<String> {
    let failure = || format!("cannot archive {}", directory.display());
    let create_failure = || format!("cannot create {}", file.display());
    ensure!(
        file.symlink_metadata().is_err(),
        "{}: File exists; choose another name, or remove it",
        create_failure()
    );
    let out = output::stage_private(file).with_context(create_failure)?;
    let mut archive = tar::Builder::new(GzEncoder::new(out, Compression::default()));
    let mut segments = 0;
    for entry in directory.read_dir().with_context(failure)? {
        let entry = entry.with_context(failure)?;
        let name = entry.file_name();
        if !name.to_string_lossy().ends_with(SEGMENT_SUFFIX) {
            continue;
        }
        // Skip a segment that has vanished, and copy only the bytes that a segment has now. The
        // process may delete old segments and append to the newest at any time.
        let segment = match File::open(entry.path()) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            result => result.with_context(|| format!("cannot read {}", entry.path().display()))?,
        };
        let length = segment.metadata().with_context(failure)?.len();
        let mut header = tar::Header::new_gnu();
        header.set_size(length);
        header.set_mode(0o600);
        archive.append_data(&mut header, name, segment.take(length)).with_context(failure)?;
        segments += 1;
    }
    ensure!(
        segments > 0,
        "{} has no history; specify the history directory of a process",
        directory.display()
    );
    let metadata = archive.into_inner().and_then(GzEncoder::finish).and_then(|out| {
        out.sync()?;
        out.commit_new()?;
        file.metadata()
    });
    let bytes = metadata.with_context(create_failure)?.len();
    Ok(format!(
        "{}: {segments} segments, {} KiB; open it with `tacho open`\n",
        file.display(),
        bytes.div_ceil(1024)
    ))
}

/// Creates a temporary directory that only this user can enter.
fn private_directory() -> io::Result<TempDir> {
    #[cfg(unix)]
    return tempfile::Builder::new()
        .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700))
        .tempdir();
    #[cfg(not(unix))]
    tempfile::tempdir()
}

/// Unpacks an archive from [`pack`] into a private temporary directory, which is deleted on drop.
pub fn unpack(file: &Path) -> anyhow::Result<TempDir> {
    let failure = || {
        format!("cannot read {}; expected an archive from `tacho artifact pack`", file.display())
    };
    let directory = private_directory().context("cannot create a temporary directory")?;
    let input = File::open(file).with_context(failure)?;
    let max_expanded_bytes =
        input.metadata().with_context(failure)?.len().saturating_mul(MAX_ARCHIVE_EXPANSION);
    let limit = max_expanded_bytes.clamp(MIN_ARCHIVE_BYTES, MAX_ARCHIVE_BYTES);
    let advice = "if you trust it, unpack it with tar and open the directory";

    // `tar` reads long names and extended headers into memory, whatever size they claim. The reader
    // is therefore limited: `remaining` is set to the header limit before each header is read, and
    // to the entry's size before its contents are read.
    let remaining = Cell::new(MAX_ARCHIVE_HEADER_BYTES);
    let mut archive =
        tar::Archive::new(LimitedReader { reader: GzDecoder::new(input), remaining: &remaining });
    let mut total_bytes = 0u64;
    for (index, entry) in archive.entries().with_context(failure)?.enumerate() {
        let mut entry = entry.with_context(failure)?;
        ensure!(
            index < MAX_ARCHIVE_ENTRIES,
            "{} has more than {MAX_ARCHIVE_ENTRIES} entries; {advice}",
            file.display()
        );
        // Count the header bytes that were just read, and the contents that follow them.
        total_bytes = total_bytes
            .saturating_add(MAX_ARCHIVE_HEADER_BYTES - remaining.get())
            .saturating_add(entry.size());
        ensure!(
            total_bytes <= limit,
            "{} unpacks to more than {limit} bytes; {advice}",
            file.display()
        );

        remaining.set(entry.size());
        let path = entry.path().with_context(failure)?.into_owned();
        // Extract only segments, and ignore the directories in their paths.
        let name = path.file_name().filter(|name| name.to_string_lossy().ends_with(SEGMENT_SUFFIX));
        let copy_result = match name {
            Some(name) if entry.header().entry_type().is_file() => private_file_options()
                .write(true)
                .create(true)
                .truncate(true)
                .open(directory.path().join(name))
                .and_then(|mut out| io::copy(&mut entry, &mut out)),
            _ => io::copy(&mut entry, &mut io::sink()),
        };
        copy_result.with_context(failure)?;
        remaining.set(MAX_ARCHIVE_HEADER_BYTES);
    }
    Ok(directory)
}

/// A reader that subtracts the bytes it reads from `remaining`, and fails if too few remain.
struct LimitedReader<'a, R> {
    reader: R,
    remaining: &'a Cell<u64>,
}

impl<R: Read> Read for LimitedReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.reader.read(buffer)?;
        let remaining = self.remaining.get().checked_sub(read as u64).ok_or_else(|| {
            io::Error::other(format!(
                "an entry's header is larger than {MAX_ARCHIVE_HEADER_BYTES} bytes"
            ))
        })?;
        self.remaining.set(remaining);
        Ok(read)
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn an_archive_and_what_it_unpacks_to_are_private() {
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("1.history"), "rows").unwrap();
        let archive = folder.path().join("history.tar.gz");
        pack(folder.path(), &archive).unwrap();
        let unpacked = unpack(&archive).unwrap();
        let segment = unpacked.path().join("1.history");
        assert_eq!([&archive, unpacked.path(), &segment].map(mode), [0o600, 0o700, 0o600]);
    }
}
