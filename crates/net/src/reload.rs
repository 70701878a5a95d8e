//! Values that are built from files and rebuilt when the files change.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};
use tachometer_engine::Error;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_support::input::read_file;
use tachometer_support::sync::Mutex;

use crate::limits::MAX_PEM_BYTES;

/// The coarsest resolution of file timestamps, which is that of FAT. Two writes within this time
/// may leave the same metadata.
const TIMESTAMP_RESOLUTION: Duration = Duration::from_secs(2);

/// How often a failed load is repeated while the files stay the same.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A value that is reloaded when its files change. The last valid value is kept while the files are
/// missing or invalid, which can happen while they are being replaced.
///
/// Each access checks whether the files' metadata has changed. Timestamps are coarse, so a second
/// write soon after a change may leave the metadata the same. For two seconds after a change, each
/// access therefore also reads the files' contents.
pub struct Reloading<T> {
    paths: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, Error> + Send + Sync>,
    state: Mutex<State<T>>,
}

struct State<T> {
    value: T,
    /// The hash of the files' contents when they were last loaded, successfully or not.
    content_hash: u64,
    /// When the last load was attempted, if it failed.
    failed_at: Option<Instant>,
    /// The metadata of each file at the last access. An entry is `None` if the file is missing or
    /// is not a regular file.
    versions: Vec<Option<FileVersion>>,
    /// When the current `versions` were first seen. While this is `Some`, each access reads the
    /// files' contents. It becomes `None` once `versions` has been stable for
    /// [`TIMESTAMP_RESOLUTION`] and the last load has succeeded.
    changed_at: Option<Instant>,
}

impl<T: Clone> Reloading<T> {
    /// Builds the first value by calling `load`, which must read the files at `paths`.
    ///
    /// # Errors
    /// Returns the error of `load`.
    pub fn new(
        paths: Vec<PathBuf>,
        load: impl Fn() -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Self, Error> {
        // The files are examined first, so that a change during the load is noticed later.
        let state = State {
            versions: versions(&paths),
            changed_at: Some(Instant::now()),
            content_hash: content_hash(&paths),
            value: load()?,
            failed_at: None,
        };
        Ok(Reloading { paths, load: Box::new(load), state: Mutex::new(state) })
    }

    /// Returns the value for the current contents of the files.
    pub fn get(&self) -> T {
        self.get_with(versions(&self.paths), Instant::now)
    }

    /// Like [`get`](Self::get), but takes the files' metadata and the clock as arguments, so that
    /// tests can control them.
    fn get_with(&self, versions: Vec<Option<FileVersion>>, now: impl Fn() -> Instant) -> T {
        let mut state = self.state.lock();
        if state.versions != versions {
            state.versions = versions;
            state.changed_at = Some(now());
        }
        if let Some(changed_at) = state.changed_at {
            let is_stable = now().duration_since(changed_at) > TIMESTAMP_RESOLUTION;
            self.reload_if_needed(&mut state, now());
            if is_stable && state.failed_at.is_none() {
                state.changed_at = None;
            }
        }
        state.value.clone()
    }

    /// Loads the files if their contents have changed. A failed load is also repeated, because its
    /// cause, such as running out of descriptors, can disappear without a change to the files.
    fn reload_if_needed(&self, state: &mut State<T>, now: Instant) {
        let new_hash = content_hash(&self.paths);
        let is_retry_due = state.failed_at.is_some_and(|at| now >= at + RETRY_INTERVAL);
        if new_hash == state.content_hash && !is_retry_due {
            return;
        }

        let had_failed = state.failed_at.is_some();
        let result = (self.load)();
        state.content_hash = new_hash;
        state.failed_at = result.is_err().then_some(now);
        match result {
            Ok(value) => {
                state.value = value;
                let paths: Vec<_> = self.paths.iter().map(|path| path.to_string_lossy()).collect();
                log_message(Level::Info, format_args!("reloaded {}", paths.join(", ")));
            }
            // Log only the first of consecutive failures.
            Err(_) if had_failed => {}
            Err(error) => {
                // The reason already names the file. Omit the setting's name, which may differ from
                // the configuration key.
                let reason = match error {
                    Error::InvalidSetting { reason, .. } => reason,
                    other => other.to_string(),
                };
                let message = format!("reload failed: {reason}; the previous contents stay in use");
                log_message(Level::Warn, message);
            }
        }
    }
}

impl<T> std::fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Reloading").field(&self.paths).finish()
    }
}

/// The parts of a file's metadata that change when the file is written or replaced.
#[derive(PartialEq)]
struct FileVersion {
    length: u64,
    modified: Option<SystemTime>,
    // A copy of a file can preserve the modification time, but not the following values.
    #[cfg(unix)]
    device_and_inode: (u64, u64),
    #[cfg(unix)]
    ctime_secs_and_nanos: (i64, i64),
    #[cfg(not(unix))]
    created: Option<SystemTime>,
}

impl FileVersion {
    /// Returns the version of the regular file at `path`, if there is one. Follows symbolic links,
    /// so that pointing a link at another file changes the version.
    fn from_path(path: &Path) -> Option<FileVersion> {
        #[cfg(unix)]
        use std::os::unix::fs::MetadataExt as _;
        let file = path.metadata().ok().filter(|file| file.is_file())?;
        Some(FileVersion {
            length: file.len(),
            modified: file.modified().ok(),
            #[cfg(unix)]
            device_and_inode: (file.dev(), file.ino()),
            #[cfg(unix)]
            ctime_secs_and_nanos: (file.ctime(), file.ctime_nsec()),
            #[cfg(not(unix))]
            created: file.created().ok(),
        })
    }
}

fn versions(paths: &[PathBuf]) -> Vec<Option<FileVersion>> {
    paths.iter().map(|path| FileVersion::from_path(path)).collect()
}

/// Hashes the contents of the files.
fn content_hash(paths: &[PathBuf]) -> u64 {
    let mut hasher = DefaultHasher::new();
    // Skip anything but regular files, because a pipe can be read only once.
    for path in paths.iter().filter(|path| path.is_file()) {
        read_file(path, MAX_PEM_BYTES).ok().hash(&mut hasher);
    }
    hasher.finish()
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::secret::Credential;
    use std::fs;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use test_support::process::isolated_stderr;

    /// A new directory that contains the file `token`, and a value that reloads from that file.
    fn token_file(name: &str) -> (PathBuf, Reloading<String>) {
        let directory = std::env::temp_dir().join(format!("reload-{name}-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("token"), "one").unwrap();
        let credential = Credential::File(directory.join("token"));
        (directory, credential.reloading("bearer_token", |text| Ok(text.to_owned())).unwrap())
    }

    /// Simulates that the metadata has been stable for longer than `TIMESTAMP_RESOLUTION`.
    fn mark_stable(value: &Reloading<String>) {
        value.get();
        value.get_with(versions(&value.paths), || Instant::now() + 2 * TIMESTAMP_RESOLUTION);
        assert_eq!(value.state.lock().changed_at, None);
    }

    #[test]
    fn contents_are_not_read_again_once_the_metadata_is_stable() {
        let (directory, value) = token_file("settled");
        let start = value.state.lock().changed_at.unwrap();
        // Simulates a write that leaves the metadata unchanged.
        let rewrite = |text: &str, now: Instant| {
            fs::write(directory.join("token"), text).unwrap();
            value.state.lock().versions = versions(&value.paths);
            value.get_with(versions(&value.paths), || now)
        };
        assert_eq!(rewrite("two", start), "two");
        assert_eq!(rewrite("six", start + 2 * TIMESTAMP_RESOLUTION), "six");
        assert_eq!(rewrite("ten", start + 2 * TIMESTAMP_RESOLUTION), "six");
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn a_failed_load_is_retried_although_the_file_is_unchanged() {
        let (directory, _) = token_file("retry");
        let loads = AtomicUsize::new(0);
        let fail_second_load = move |text: &str| match loads.fetch_add(1, Ordering::Relaxed) {
            1 => Err("too many open files".to_owned()),
            _ => Ok(text.to_owned()),
        };
        let credential = Credential::File(directory.join("token"));
        let value = credential.reloading("bearer_token", fail_second_load).unwrap();
        fs::write(directory.join("token"), "two").unwrap();
        let start = Instant::now();
        let get_after = |delay| value.get_with(versions(&value.paths), || start + delay);
        assert_eq!(get_after(Duration::ZERO), "one");
        assert_eq!(get_after(RETRY_INTERVAL / 2), "one");
        assert_eq!(get_after(RETRY_INTERVAL), "two");
        fs::remove_dir_all(directory).unwrap();
    }

    /// In Kubernetes, `token` is a link to `data/token`, and `data` is a link to a directory. A
    /// secret is rotated by pointing `data` at a new directory.
    #[test]
    fn a_swapped_link_is_followed_even_if_size_and_time_are_equal() {
        let (directory, value) = token_file("link");
        let swap = |text: &str| {
            let file = directory.join(text).join("token");
            fs::create_dir(directory.join(text)).unwrap();
            fs::write(&file, text).unwrap();
            fs::File::open(file).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
            std::os::unix::fs::symlink(text, directory.join("next")).unwrap();
            fs::rename(directory.join("next"), directory.join("data")).unwrap();
        };
        fs::remove_file(directory.join("token")).unwrap();
        std::os::unix::fs::symlink("data/token", directory.join("token")).unwrap();
        for text in ["two", "six", "ten"] {
            swap(text);
            assert_eq!(value.get(), text);
            mark_stable(&value);
        }
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn each_rotation_and_the_first_failure_are_logged() {
        let Some(log) = isolated_stderr(|| {
            let (directory, value) = token_file("log");
            mark_stable(&value);
            for (text, expected) in
                [("second", "second"), ("", "second"), (" ", "second"), ("third", "third")]
            {
                fs::write(directory.join("token"), text).unwrap();
                assert_eq!([value.get(), value.get()], [expected; 2]);
            }
            fs::remove_dir_all(directory).unwrap();
        }) else {
            return;
        };
        let count = |text: &str| log.matches(text).count();
        assert_eq!((count("reloaded /"), count("reload failed: /")), (2, 1), "{log}");
        assert!(
            log.contains("token: the file is empty; the previous contents stay in use"),
            "{log}"
        );
    }
}
