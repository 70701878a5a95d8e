//! Reads the manual.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the README and all pages under `docs/` of the checkout at `root`, with their paths.
pub fn pages(root: &Path) -> Vec<(PathBuf, String)> {
    let mut pages = vec![root.join("README.md")];
    let mut folders = vec![root.join("docs")];
    while let Some(folder) = folders.pop() {
        let entries = fs::read_dir(&folder).expect("a folder of pages");
        for path in entries.map(|entry| entry.expect("an entry").path()) {
            match path.extension() {
                None => folders.push(path),
                Some(kind) if kind == "md" => pages.push(path),
                Some(_) => {}
            }
        }
    }
    let read = |page: &PathBuf| fs::read_to_string(page).expect("a page in UTF-8");
    pages.iter().map(|page| (page.clone(), read(page))).collect()
}
