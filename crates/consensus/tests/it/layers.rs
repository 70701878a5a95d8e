//! The crate's modules import one way. This reads the `use` lines at the top level of each file, so it sees
//! neither inline paths nor what the files in `per_version` import from their adapter.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Adds the source of each module in `path`, whose own module is `name`. Unit tests may import anything.
fn read_modules(path: &Path, name: &str, sources: &mut BTreeMap<String, String>) {
    for entry in fs::read_dir(path).unwrap() {
        let path = entry.unwrap().path();
        let module = match path.file_stem().unwrap().to_str().unwrap() {
            "lib" | "tests" => continue,
            "mod" => name.to_owned(),
            stem => format!("{name}::{stem}"),
        };
        if path.is_dir() {
            read_modules(&path, &module, sources);
        } else {
            sources.insert(module, fs::read_to_string(path).unwrap());
        }
    }
}

/// Returns the other modules that each module imports from.
fn imports() -> BTreeMap<String, BTreeSet<String>> {
    let mut sources = BTreeMap::new();
    read_modules(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), "crate", &mut sources);
    let mut imports = BTreeMap::new();
    for (module, source) in &sources {
        let mut imported = BTreeSet::new();
        for line in source.lines().filter_map(|line| line.strip_prefix("use ")) {
            assert!(!line.starts_with("crate::{"), "{module} needs a `use` for each module");
            let mut path: Vec<&str> = module.split("::").collect();
            for segment in line.trim_end_matches(';').split("::") {
                match segment {
                    "crate" => path.truncate(1),
                    "super" => _ = path.pop(),
                    _ => path.push(segment),
                }
            }
            // Drop the names of items. The path of another crate thus ends at the module itself.
            while !path.is_empty() && !sources.contains_key(&path.join("::")) {
                path.pop();
            }
            assert!(!path.is_empty(), "{module} imports from no known module: {line}");
            imported.insert(path.join("::"));
        }
        imported.remove(module);
        imports.insert(module.clone(), imported);
    }
    imports
}

#[test]
fn each_layer_imports_only_from_the_rows_above_it_in_the_documentation() {
    let rows = include_str!("../../src/lib.rs").lines().filter(|line| line.starts_with("//! | `"));
    let layers: Vec<&str> = rows.map(|row| row.split('`').nth(1).unwrap()).collect();
    let row_of = |module: &str| {
        let row = layers.iter().position(|layer| module.split("::").nth(1) == Some(layer));
        row.unwrap_or_else(|| panic!("the table in lib.rs has no row for {module}"))
    };
    for (module, imported) in imports() {
        let row = row_of(&module);
        for other in imported {
            assert!(row_of(&other) <= row, "{module} imports from {other}");
        }
    }
}

#[test]
fn no_files_import_each_other() {
    // Remove the modules that import none of the remaining ones, until only cycles and their users are left.
    let mut remaining = imports();
    loop {
        let names: BTreeSet<String> = remaining.keys().cloned().collect();
        remaining.retain(|_, imported| {
            imported.retain(|other| names.contains(other));
            !imported.is_empty()
        });
        if remaining.len() == names.len() {
            break;
        }
    }
    assert!(remaining.is_empty(), "these imports contain a cycle: {remaining:#?}");
}
