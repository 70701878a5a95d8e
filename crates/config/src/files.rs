//! Resolves the file paths and wildcard patterns in a configuration.

use super::schema::Shape;
use std::path::{Component, Path, PathBuf};
use toml::de::{DeTable, DeValue};

fn is_pattern(part: &str) -> bool {
    part.contains(['*', '?'])
}

/// Returns the directory that precedes the first wildcard in `path`, or `None` if there is no
/// wildcard.
pub(super) fn wildcard_directory(path: &Path) -> Option<PathBuf> {
    let has_wildcard = |part: Component<'_>| part.as_os_str().to_str().is_some_and(is_pattern);
    let depth = path.components().position(has_wildcard)?;
    Some(path.components().take(depth).collect())
}

/// Returns the existing files that match `path`, sorted. The components of `path` may contain `*`
/// and `?`.
pub(super) fn matching_files(path: &Path) -> Vec<PathBuf> {
    let mut paths = vec![PathBuf::new()];
    for part in path.components().map(|part| part.as_os_str()) {
        paths = match part.to_str().filter(|part| is_pattern(part)) {
            // If `path` exists as written, its `*` and `?` are ordinary characters.
            Some(pattern) if !path.exists() => {
                paths.iter().flat_map(|directory| matching_entries(directory, pattern)).collect()
            }
            _ => paths.into_iter().map(|directory| directory.join(part)).collect(),
        };
    }
    paths.retain(|path| path.exists());
    paths.sort();
    paths
}

/// Returns the entries of `directory` that match `pattern`.
fn matching_entries(directory: &Path, pattern: &str) -> Vec<PathBuf> {
    // An empty `directory` stands for the working directory. Prefix it with `.`, because an empty
    // path cannot be opened.
    let entries = Path::new(".").join(directory).read_dir().into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| matches_pattern(pattern, name)).map(|name| directory.join(name)).collect()
}

/// Returns whether `pattern` matches all of `name`. `*` matches any number of characters, and `?`
/// matches exactly one.
fn matches_pattern(pattern: &str, name: &str) -> bool {
    let mut pattern_rest = pattern.chars();
    match pattern_rest.next() {
        None => name.is_empty(),
        Some('*') => {
            let mut suffixes = name.char_indices().map(|(index, _)| &name[index..]).chain([""]);
            suffixes.any(|suffix| matches_pattern(pattern_rest.as_str(), suffix))
        }
        Some(first) => {
            let mut name_rest = name.chars();
            let is_same = name_rest.next().is_some_and(|c| first == '?' || first == c);
            is_same && matches_pattern(pattern_rest.as_str(), name_rest.as_str())
        }
    }
}

/// Resolves the paths of the input files in `table` against the configuration file's `directory`.
/// `shape` identifies the keys that hold such paths. If a path matches nothing in `directory`, it
/// is left unchanged, and so stays relative to the working directory. A wildcard that matches
/// nothing in either place goes to `directory`, unless only the working directory has its fixed
/// part.
pub(super) fn resolve_paths(directory: &Path, shape: Shape, table: &mut DeTable<'_>) {
    for (key, value) in table.iter_mut() {
        if let Some(shape) = shape.get(key.get_ref()) {
            resolve_value(directory, shape, value.get_mut());
        }
    }
}

fn resolve_value(directory: &Path, shape: Shape, value: &mut DeValue<'_>) {
    match (value, shape) {
        (DeValue::Table(table), _) => resolve_paths(directory, shape, table),
        (DeValue::Array(items), _) => {
            for item in items.iter_mut() {
                resolve_value(directory, shape, item.get_mut());
            }
        }
        (DeValue::String(path), Shape::InputFile) => {
            let joined = directory.join(&**path);
            let expects_files = |fixed: PathBuf| {
                matching_files(Path::new(&**path)).is_empty()
                    && (directory.join(&fixed).exists() || !fixed.exists())
            };
            if !matching_files(&joined).is_empty()
                || wildcard_directory(Path::new(&**path)).is_some_and(expects_files)
            {
                *path = joined.to_string_lossy().into_owned().into();
            }
        }
        _ => {}
    }
}
