//! Checks the README and the pages under docs/. Each Rust example must be compiled, the programs of
//! the README and the tutorial must run, no example may hide a line, links must resolve, and the
//! benchmark chart must match the raw results. Also checks the rule of CONTRIBUTING.md that keeps
//! unit tests from being skipped.

#[cfg(all(feature = "openraft-0-10", feature = "raft", feature = "start"))]
mod snippets;
#[cfg(all(feature = "derive", feature = "http", feature = "testing"))]
mod tutorial;

use std::path::Path;
use test_support::manual::pages;

fn read(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the Rust blocks of a page, each with the text after its opening fence, such as
/// `rust,ignore`.
fn rust_blocks(page: &str) -> impl Iterator<Item = (&str, &str)> {
    let blocks = page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    // rustdoc also takes a block without a language for Rust.
    blocks.filter(|(language, _)| matches!(*language, "" | "rs") || language.starts_with("rust"))
}

/// Makes each replacement in `program`, which must contain the old text exactly once.
fn edited(mut program: String, edits: &[(&str, &str)]) -> String {
    for (old, new) in edits {
        assert_eq!(program.matches(old).count(), 1, "{old} in\n{program}");
        program = program.replace(old, new);
    }
    program
}

/// Puts the programs together as a reader does, and makes them end and listen on free ports. The
/// module `tutorial` runs the results.
#[test]
fn the_first_programs_are_tests() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let generate = |name: &str, page: &str, code: &str, edits: &[(&str, &str)]| {
        let header = format!("//! Generated from {page} by `the_first_programs_are_tests`.\n");
        let program = edited([&header, code].join("\n"), edits);
        test_support::generated::assert_up_to_date(&format!("tests/tutorial/{name}.rs"), &program);
    };
    let (public, free_port) = (("fn main", "pub fn main"), (":9464", ":0"));

    let text = read(root.join("README.md"));
    let (_, code) = rust_blocks(&text).next().unwrap();
    let wait = "loop {\n        std::thread::park(); // keeps serving until Ctrl-C\n    }";
    let check = "super::assert_readme_shows_the_scrape(&_listener);\n    Ok(())";
    generate("readme", "README.md", code, &[public, free_port, (wait, check)]);

    let page = "docs/start/tutorial.md";
    let text = read(root.join(page));
    let blocks = Vec::from_iter(rust_blocks(&text).map(|(_, code)| code));
    let [hot_loop, service, record, serve, scopes, test] = blocks[..] else {
        panic!("{} blocks", blocks.len())
    };

    let check = "super::assert_slow_steps_are_seen(&snapshot, p99);\n    Ok(())";
    generate("hot_loop", page, hot_loop, &[public, ("Ok(())", check)]);

    let check = "let address = socket.local_addr()?;
        tokio::spawn(async { axum::serve(socket, app).await });
        check(address, &_listener);";
    let edits = [
        ("fn main()", "pub fn main(check: super::Check)"),
        free_port,
        (":8080", ":0"),
        ("axum::serve(socket, app).await?;", check),
    ];
    generate("service", page, service, &edits);

    let scopes = String::from_iter(scopes.lines().flat_map(|line| ["    ", line, "\n"]));
    let edits = [
        public,
        free_port,
        ("    // The scopes go here.\n", scopes.as_str()),
        ("1.. {", "1..=10 {"),
        ("Ok(())", "super::assert_ten_entries_are_served(&_listener);\n    Ok(())"),
    ];
    generate("consensus", page, &[record, serve, test].join("\n"), &edits);
}

/// Makes each port in the guide a test of `tacho`, which compares it with the original crate.
#[test]
fn the_guides_ports_are_tests() {
    let page = read(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/start/migrating.md"));
    for library in ["`prometheus`", "`prometheus-client`", "vise", "`metrics`"] {
        let (_, section) = page.split_once(&format!("\n## From {library}\n")).expect(library);
        let (_, code) = rust_blocks(section).next().expect(library);
        let name = library.trim_matches('`').replace('-', "_");
        let header =
            "//! Generated from docs/start/migrating.md by `the_guides_ports_are_tests`.\n";
        let check = format!("    super::assert_same_series(&super::{name}_scrape(), &_listener);");
        let edits = [
            ("fn main", "#[test]\nfn main"),
            (":9464", ":0"),
            (".start()", ".own_metrics(false).start()"),
            ("    Ok(())", &format!("{check}\n    Ok(())")),
        ];
        let program = edited([header, code].join("\n"), &edits);
        let path = format!("tacho/tests/it/coming_from/from_{name}.rs");
        test_support::generated::assert_up_to_date(&path, &program);
    }
}

#[test]
fn the_manual_and_the_front_page_have_the_same_table_of_types() {
    let table_in = |file: &str| {
        let text = read(Path::new(env!("CARGO_MANIFEST_DIR")).join(file));
        // The crate's front page is a comment, and links to the types.
        let text = text.replace("//! ", "").replace("[`", "`").replace("`]", "`");
        let rows = text.lines().skip_while(|line| *line != "| To | Use |");
        Vec::from_iter(rows.take_while(|line| line.starts_with('|')).map(str::to_owned))
    };
    let table = table_in("docs/start/concepts.md");
    assert!(table.iter().any(|row| row.contains("`FamilyOf`")), "{table:#?}");
    assert_eq!(table_in("src/lib.rs"), table);
}

/// rustdoc hides a line that starts with `# `, but Markdown shows it, and it is not Rust.
#[test]
fn no_example_hides_a_line() {
    let mut hidden = Vec::new();
    for (page, text) in pages(Path::new(env!("CARGO_MANIFEST_DIR"))) {
        let lines = rust_blocks(&text).flat_map(|(_, code)| code.lines());
        let lines = lines.filter(|line| line.split_whitespace().next() == Some("#"));
        hidden.extend(lines.map(|line| format!("{}: {line}", page.display())));
    }
    assert!(hidden.is_empty(), "{hidden:#?}");
}

/// The examples are what users may rely on, so none may be left out of the build. A page is either
/// a doctest or the tutorial, and the module `snippets` has each block that rustdoc ignores.
#[test]
fn each_example_is_compiled() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let doctests = ["src/lib.rs", "crates/adapters/src/lib.rs"].map(|file| read(root.join(file)));
    let unindented =
        |code: &str| String::from_iter(code.lines().flat_map(|line| ["\n", line.trim()])) + "\n";
    let snippets = unindented(&read(root.join("tests/snippets/mod.rs")));
    let mut count = 0;
    for (page, text) in pages(root) {
        let name = page.strip_prefix(root).unwrap().display().to_string();
        let inclusion = format!("../{name}\")]");
        let mut lines = doctests.iter().flat_map(|source| source.lines());
        let is_doctest = lines
            .any(|line| line.starts_with("#[doc = include_str!") && line.ends_with(&inclusion));
        for (language, code) in rust_blocks(&text) {
            match language {
                "" | "rust" | "rust,no_run" => assert!(
                    is_doctest || name == "docs/start/tutorial.md",
                    "{name} has an example: include the page as a doctest in src/lib.rs"
                ),
                "rust,ignore" => assert!(
                    snippets.contains(&unindented(code)),
                    "tests/snippets/mod.rs lacks this snippet of {name}:\n{code}"
                ),
                _ => panic!("{name} has a block in `{language}`, which no test compiles"),
            }
            count += 1;
        }
    }
    assert!(count > 30, "{count} examples");
}

/// Whoever starts from an example and then adds an adapter would get a conflict of definitions.
#[test]
fn no_example_declares_a_metric_of_the_catalogue() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let bundles = tachometer::catalogue::declarations();
    let names = bundles.iter().flat_map(|bundle| bundle.series()).map(|series| series.full_name());
    let declarations: Vec<_> = names.map(|name| format!("(\"{name}\", \"")).collect();
    let front_page = root.join("src/lib.rs");
    for (page, text) in pages(root).into_iter().chain([(front_page.clone(), read(front_page))]) {
        let found = declarations.iter().find(|declaration| text.contains(*declaration));
        assert_eq!(found, None, "in {}", page.display());
    }
}

#[test]
fn relative_links_resolve() {
    let (root, mut link_count) = (Path::new(env!("CARGO_MANIFEST_DIR")), 0);
    for (page, text) in pages(root) {
        let folder = page.parent().expect("a page is in a folder");
        for target in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            let (path, fragment) = target.split_once('#').unwrap_or((target, ""));
            if path.contains("://") {
                continue;
            }
            let file = if path.is_empty() { page.clone() } else { folder.join(path) };
            assert!(file.exists(), "{} links to {target}, which does not exist", page.display());
            // Converts a heading to its link fragment: `## Where to add` becomes `where-to-add`.
            let anchor = |line: &str| {
                let words = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
                words.replace(|letter: char| !letter.is_alphanumeric() && letter != '-', "")
            };
            let found =
                fragment.is_empty() || read(&file).lines().any(|line| anchor(line) == fragment);
            assert!(found, "{} links to {target}, a heading that does not exist", page.display());
            link_count += 1;
        }
    }
    assert!(link_count > 40, "{link_count} links");
}

/// Cargo silently skips the tests of a target that has `test = false`, unless another target builds the same source.
#[test]
fn targets_without_a_test_binary_have_no_unit_tests() {
    let mut cargo = std::process::Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--offline", "--format-version=1"]);
    let output = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap().iter();
    let targets = Vec::from_iter(packages.flat_map(|it| it["targets"].as_array().unwrap()));
    let root_of = |target: &serde_json::Value| {
        Path::new(target["src_path"].as_str().unwrap()).canonicalize().unwrap()
    };
    let tested =
        Vec::from_iter(targets.iter().filter(|it| it["test"] == true).map(|it| root_of(it)));
    let mut paths = Vec::new();
    for target in targets {
        let root = root_of(target);
        // `./check` names the other test targets that have `test = false`.
        let is_exempt = matches!(target["kind"][0].as_str().unwrap(), "bench" | "example" | "test");
        if tested.contains(&root) {
            continue;
        } else if root.ends_with("src/lib.rs") || root.ends_with("it/main.rs") {
            // Their modules are beside them. The programs are single files.
            paths.push(root.parent().unwrap().to_owned());
        } else if !is_exempt {
            paths.push(root);
        }
    }
    let top_level = Path::new(env!("CARGO_MANIFEST_DIR")).join("src").canonicalize().unwrap();
    assert!(paths.contains(&top_level), "{paths:?}");
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = read(&path);
            let mut lines = text.lines().map(str::trim).zip(text.lines().skip(1));
            // A macro may declare tests for other crates.
            let has_test = lines.any(|(line, next)| {
                ["#[test]", "#[tokio::test", "#[cfg(test)]"].iter().any(|it| line.starts_with(it))
                    && !next.contains("fn $")
            });
            assert!(!has_test, "{} has a test: remove `test = false`", path.display());
        }
    }
}

/// Reads the median time of one step of the application benchmark, in nanoseconds, from its
/// raw results: first that of all rounds, and then that of each. Subtracts the row `nothing`, which
/// is the overhead of timing.
fn median_steps(scenario: &str, library: &str) -> Vec<u64> {
    let results =
        read(Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/results/application.txt"));
    let medians = |library: &str| {
        let rows = results.lines().filter_map(|line| {
            line.strip_prefix(scenario)?.trim_start().strip_prefix(&format!("{library}  "))
        });
        // The columns after the library are `first_ns` and `p50_ns`.
        Vec::from_iter(
            rows.map(|row| row.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap()),
        )
    };
    let overhead = medians("nothing")[0];
    medians(library).iter().map(|nanoseconds| nanoseconds - overhead).collect()
}

#[test]
fn the_chart_shows_the_raw_results() {
    /// For each library: the label of its bar, and its name in the results.
    const LIBRARIES: [(&str, &str); 4] = [
        ("tachometer", "tachometer"),
        ("prometheus", "prometheus"),
        ("metrics", "metrics"),
        ("OpenTelemetry", "opentelemetry_sdk, bound"),
    ];
    let scenarios = [("warm", "Warm caches"), ("cold", "Cold caches")].map(|(scenario, title)| {
        (title, LIBRARIES.map(|(name, library)| (name, median_steps(scenario, library))))
    });
    let longest = scenarios.iter().flat_map(|(_, bars)| bars).map(|bar| bar.1[0]).max().unwrap();
    let mut lines = vec![
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="680" height="296" font-family="sans-serif" font-size="14">"#.to_owned(),
        r#"<rect width="680" height="296" fill="white"/>"#.to_owned(),
    ];
    for (top, (title, bars)) in [24, 168].into_iter().zip(scenarios) {
        lines.push(format!(r#"<text x="12" y="{top}" font-weight="bold">{title}: median time per step (lower is better)</text>"#));
        for (y, (name, steps)) in (top + 12..).step_by(26).zip(bars) {
            // All positions are in pixels. Bars start at 130, and the longest is 420 wide.
            let width = steps[0] * 420 / longest;
            let (baseline, end) = (y + 15, width + 136);
            let color = if name == "tachometer" { "#1f6feb" } else { "#9aa4b1" };
            lines.push(format!(r#"<text x="120" y="{baseline}" text-anchor="end">{name}</text>"#));
            lines.push(format!(
                r#"<rect x="130" y="{y}" width="{width}" height="20" fill="{color}"/>"#
            ));
            let (least, most) = (steps.iter().min().unwrap(), steps.iter().max().unwrap());
            let time = if least == most { most.to_string() } else { format!("{least} to {most}") };
            lines.push(format!(r#"<text x="{end}" y="{baseline}">{time} ns</text>"#));
        }
    }
    test_support::generated::assert_up_to_date(
        "docs/comparison.svg",
        &(lines.join("\n") + "\n</svg>\n"),
    );
}
