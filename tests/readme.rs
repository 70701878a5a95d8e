//! What the README and the pages under docs/ show is in examples, which are compiled and run; and what they link to is there.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

fn read(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn lines_that_are_not_compiled_are_those_of_examples() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut examples: Vec<String> =
        ["ways_in.rs", "openraft/main.rs", "other_libraries.rs", "raft/cluster.rs", "ways_out.rs"]
            .map(|name| read(root.join("examples").join(name)))
            .into();
    examples.push(read(root.join("crates/monitor/src/lib.rs")).replace("///", ""));
    let known: HashSet<&str> =
        examples.iter().flat_map(|text| text.lines()).map(str::trim).collect();
    let (mut shown, mut ignored) = (0, false);
    for (page, text) in pages(root) {
        for line in text.lines() {
            if let Some(language) = line.strip_prefix("```") {
                ignored = language == "rust,ignore";
            } else if ignored && !line.trim().is_empty() {
                let page = page.display();
                assert!(known.contains(line.trim()), "no example has this line of {page}: {line}");
                shown += 1;
            }
        }
    }
    assert!(shown > 50, "the pages show {shown} lines");
}

#[test]
fn links_lead_somewhere() {
    let (root, mut followed) = (Path::new(env!("CARGO_MANIFEST_DIR")), 0);
    for (page, text) in pages(root) {
        let folder = page.parent().expect("a page is in a folder");
        for target in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            let (path, part) = target.split_once('#').unwrap_or((target, ""));
            if path.contains("://") {
                continue;
            }
            let file = if path.is_empty() { page.clone() } else { folder.join(path) };
            assert!(file.exists(), "{} links to {target}, which is not there", page.display());
            let heading = |line: &str| {
                let words = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
                words.replace(|letter: char| !letter.is_alphanumeric() && letter != '-', "")
            };
            let found = part.is_empty() || read(&file).lines().any(|line| heading(line) == part);
            assert!(found, "{} links to {target}, a heading that is not there", page.display());
            followed += 1;
        }
    }
    assert!(followed > 40, "{followed} links");
}

/// The README and all pages under docs/, with where they are.
fn pages(root: &Path) -> Vec<(PathBuf, String)> {
    let mut pages = vec![root.join("README.md")];
    let mut folders = vec![root.join("docs")];
    while let Some(folder) = folders.pop() {
        let entries = std::fs::read_dir(&folder).expect("a folder of pages");
        for path in entries.map(|entry| entry.expect("an entry").path()) {
            match path.extension() {
                None => folders.push(path),
                Some(kind) if kind == "md" => pages.push(path),
                Some(_) => {}
            }
        }
    }
    pages.into_iter().map(|page| (page.clone(), read(&page))).collect()
}
