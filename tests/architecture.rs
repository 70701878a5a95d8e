//! Checks the table of crates in `docs/project/architecture.md` against the manifests.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// A member of the workspace. Its lists name other members, and include those that are optional.
#[derive(Default)]
struct Member {
    is_published: bool,
    dependencies: Vec<String>,
    test_dependencies: Vec<String>,
}

/// Returns the name of a package as the table has it.
fn short_name(package: &Value) -> String {
    let name = package["name"].as_str().unwrap();
    name.strip_prefix("tachometer-").unwrap_or(name).to_owned()
}

fn members() -> BTreeMap<String, Member> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version=1"])
        .current_dir(ROOT)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let mut members = BTreeMap::new();
    for package in metadata["packages"].as_array().unwrap() {
        // `publish = false` is an empty list of registries.
        let mut member = Member { is_published: package["publish"].is_null(), ..Member::default() };
        for dependency in package["dependencies"].as_array().unwrap() {
            if dependency["path"].is_null() {
                continue;
            }
            if dependency["kind"] == "dev" {
                member.test_dependencies.push(short_name(dependency));
            } else {
                member.dependencies.push(short_name(dependency));
            }
        }
        members.insert(short_name(package), member);
    }
    members
}

/// Returns the crates of the table, from the top down.
fn table() -> Vec<String> {
    let page =
        std::fs::read_to_string(Path::new(ROOT).join("docs/project/architecture.md")).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with("Crates")).unwrap();
    let mut crates = Vec::new();
    for line in section.lines() {
        if let Some(row) = line.strip_prefix("| `") {
            crates.push(row.split('`').next().unwrap().to_owned());
        }
    }
    crates
}

/// Returns `roots`, and every member that is built for them.
fn built_for(members: &BTreeMap<String, Member>, mut roots: Vec<String>) -> BTreeSet<String> {
    let mut built = BTreeSet::new();
    while let Some(name) = roots.pop() {
        if built.insert(name.clone()) {
            roots.extend(members[&name].dependencies.iter().cloned());
        }
    }
    built
}

#[test]
fn the_table_lists_each_published_crate_once() {
    let mut listed = table();
    listed.sort();
    let mut published = members();
    published.retain(|_, member| member.is_published);
    assert_eq!(listed, Vec::from_iter(published.into_keys()));
}

#[test]
fn each_crate_depends_only_on_crates_below_it() {
    let (members, table) = (members(), table());
    for (row, name) in table.iter().enumerate() {
        for dependency in &members[name].dependencies {
            let below = &table[row + 1..];
            assert!(below.contains(dependency), "`{name}` uses `{dependency}`, which is not below");
        }
    }
}

#[test]
fn an_edit_in_the_diagnosis_rebuilds_neither_the_probe_nor_the_tests_of_the_engine() {
    let members = members();
    let probe = built_for(&members, vec!["consensus".to_owned()]);
    assert!(probe.contains("engine") && !probe.contains("diagnosis"), "{probe:?}");
    let tests = built_for(&members, members["engine"].test_dependencies.clone());
    assert!(tests.contains("engine") && !tests.contains("diagnosis"), "{tests:?}");
}
