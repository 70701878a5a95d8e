//! The compiler's errors for the `.txt` files. A comment `//~ TEXT @ CODE` there expects an error
//! on its line, whose message contains `TEXT` and which points at `CODE`.
//!
//! This calls `rustc` on the library that Cargo built for this test, so nothing is built again.

use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the builds of `tachometer` beside this test, the newest first. Some may lack the feature.
fn libraries(folder: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(folder.read_dir().unwrap().map(|entry| entry.unwrap().path()));
    paths.retain(|path| {
        let name = path.file_name().unwrap().to_string_lossy();
        name.starts_with("libtachometer-") && name.ends_with(".rlib")
    });
    paths.sort_by_key(|path| std::cmp::Reverse(path.metadata().unwrap().modified().unwrap()));
    paths
}

/// Returns each error's line, the code that it points at, and its text. `source` knows the library
/// as `name`.
fn errors(source: &Path, name: &str, library: &Path) -> Vec<(usize, String, String)> {
    let beside_cargo = Path::new(env!("CARGO")).with_file_name("rustc");
    let default = if beside_cargo.exists() { beside_cargo.into() } else { "rustc".into() };
    let output = Command::new(std::env::var_os("RUSTC").unwrap_or(default))
        .args(["--edition=2021", "--crate-type=lib", "--emit=metadata", "--error-format=json"])
        .args(["--crate-name=mistakes", "--out-dir", env!("CARGO_TARGET_TMPDIR")])
        .arg(format!("-Ldependency={}", library.parent().unwrap().display()))
        .arg(format!("--extern={name}={}", library.display()))
        .arg(source)
        .env_remove("CARGO_MANIFEST_DIR")
        .output()
        .unwrap();
    let mut errors = Vec::new();
    for line in String::from_utf8(output.stderr).unwrap().lines() {
        let error: Value = serde_json::from_str(line).expect(line);
        let mut spans = error["spans"].as_array().unwrap().iter();
        if let Some(span) = spans.find(|span| span["is_primary"] == true)
            && error["level"] == "error"
        {
            let number = |key: &str| span[key].as_u64().unwrap() as usize;
            let text = span["text"][0]["text"].as_str().unwrap_or_default();
            let code = text.chars().skip(number("column_start") - 1).collect();
            let message = format!("{} {} {}", error["message"], span["label"], error["children"]);
            errors.push((number("line_start"), code, message));
        }
    }
    errors
}

#[test]
#[ignore = "slow"]
fn each_mistake_is_an_error_that_points_at_it() {
    check("mistakes.txt", "tachometer");
}

#[test]
fn one_mistake_in_a_struct_of_metrics_is_one_error() {
    let mut lines = check("single_mistakes.txt", "tachometer");
    lines.sort_unstable();
    assert!(lines.is_sorted_by(|a, b| a < b), "a line has several errors: {lines:?}");
}

#[test]
fn a_mistake_in_a_static_does_not_compile() {
    check("static_mistakes.txt", "tachometer");
}

#[test]
fn a_package_without_the_library_is_told_to_name_it() {
    check("facade_mistakes.txt", "facade");
}

/// Compares the errors in `file` with its comments, and returns the line of each error.
fn check(file: &str, name: &str) -> Vec<usize> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it").join(file);
    let source = std::fs::read_to_string(&path).unwrap();
    let import_line = 1 + source.lines().position(|line| line.starts_with("use ")).unwrap();
    let libraries = libraries(std::env::current_exe().unwrap().parent().unwrap());
    let mut attempts = libraries.iter().map(|library| errors(&path, name, library));
    let errors = attempts
        .find(|errors| errors.iter().all(|error| error.0 != import_line))
        .expect("a build of the library has the derives");

    let mut failures = Vec::new();
    for (number, line) in (1..).zip(source.lines()) {
        let found = Vec::from_iter(errors.iter().filter(|error| error.0 == number));
        let is_right = match line.split_once("//~ ").map(|(_, comment)| comment) {
            None => found.is_empty(),
            Some(comment) => {
                let (text, code) = comment.split_once(" @ ").unwrap();
                found.iter().any(|error| error.1.starts_with(code) && error.2.contains(text))
            }
        };
        if !is_right {
            failures.push(format!("{number}: {line}\n{found:?}\n"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.concat());
    errors.iter().map(|error| error.0).collect()
}
