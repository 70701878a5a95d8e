//! Resolves the file paths and wildcard patterns in a configuration.

use std::path::{Path, PathBuf};

/// Returns the existing files that match `path`, sorted. The components of `path` may contain `*`
/// and `?`.
pub(super) fn matching_files(path: &Path) -> Vec<PathBuf> {
    let is_pattern = |part: &str| part.contains(['*', '?']);
    let mut found = vec![PathBuf::new()];
    for part in path.components().map(|part| part.as_os_str()) {
        found = match part.to_str().filter(|part| is_pattern(part)) {
            // A file whose name really contains a wildcard takes precedence.
            Some(pattern) if !path.exists() => {
                found.iter().flat_map(|directory| matching_entries(directory, pattern)).collect()
            }
            _ => found.into_iter().map(|directory| directory.join(part)).collect(),
        };
    }
    found.retain(|path| path.exists());
    found.sort();
    found
}

/// Returns the entries of `directory` that match `pattern`.
fn matching_entries(directory: &Path, pattern: &str) -> Vec<PathBuf> {
    let readable_path = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
    let entries = std::fs::read_dir(readable_path).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| matches_pattern(pattern, name)).map(|name| directory.join(name)).collect()
}

fn matches_pattern(pattern: &str, name: &str) -> bool {
    let mut pattern_rest = pattern.chars();
    match pattern_rest.next() {
        None => name.is_empty(),
        Some('*') => {
            let mut suffixes = name.char_indices().map(|(at, _)| &name[at..]).chain([""]);
            suffixes.any(|suffix| matches_pattern(pattern_rest.as_str(), suffix))
        }
        Some(first) => {
            let mut name_rest = name.chars();
            let is_same = name_rest.next().is_some_and(|c| first == '?' || first == c);
            is_same && matches_pattern(pattern_rest.as_str(), name_rest.as_str())
        }
    }
}

/// Resolves `path` against the configuration file's `directory`. Returns `None` if nothing exists
/// there. The caller then leaves the path relative to the working directory.
pub(super) fn resolve_relative(directory: &Path, path: &str) -> Option<String> {
    let joined = directory.join(path);
    (!matching_files(&joined).is_empty()).then(|| joined.to_string_lossy().into_owned())
}
