//! Replays outages with each configuration example of the manual, none of which may silence a page.

use super::*;
use std::collections::BTreeSet;
use test_support::push::fake::FakeServer;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
/// The beginnings of the examples that are for Cargo.
const MANIFESTS: [&str; 3] = ["[patch.", "[dependencies]", "[dev-dependencies]"];
/// The seconds after the start of its fault by which each outage has paged.
const TIME_TO_PAGE: f64 = 45.0;

fn examples() -> BTreeSet<String> {
    let mut examples = BTreeSet::new();
    for (_, text) in test_support::manual::pages(Path::new(ROOT)) {
        for rest in text.split("```toml\n").skip(1) {
            let (example, _) = rest.split_once("```").unwrap();
            if !MANIFESTS.iter().any(|start| example.starts_with(start)) {
                examples.insert(example.to_owned());
            }
        }
    }
    examples
}

/// Replaces the addresses and the commands in `example`, so that it reaches nothing outside the test.
fn confined(example: &str, url: &str, folder: &Path) -> String {
    let mut text = String::new();
    for line in example.lines() {
        text += &match line.split('=').next().unwrap().trim() {
            "url" => format!("url = '{url}'\n"),
            "urls" => format!("urls = ['{url}']\n"),
            "address" => format!("address = 'unix:{}/socket'\n", folder.display()),
            "command" => "command = ['/bin/true']\n".to_owned(),
            _ => {
                assert!(!line.contains("://") && !line.contains("\"/"), "cannot confine {line}");
                format!("{line}\n")
            }
        };
    }
    text
}

/// Returns the names of the critical alerts that reach the webhook.
fn pages(recording: &str, settings: &str) -> anyhow::Result<BTreeSet<String>> {
    let bytes = fs::read(format!("{ROOT}/tests/drill/recordings/{recording}.zst"))?;
    let Recording { header, events } = Recording::decode(&bytes)?;
    let mut record = header.to_record();
    // Nobody reads the dashboard.
    record.pace.poll = header.length;
    let end = header.began + TIME_TO_PAGE;
    let mut events = events.into_iter().take_while(|event| event.at.as_secs_f64() < end);
    let start = events.next().context("the recording is empty")?;
    Fleet::start(&header, start.at, settings)?.run(events, &mut record)?;
    let alerts = record.notifications.iter().map(|(_, alert)| alert);
    Ok(alerts.filter(|it| it.is_critical() && it.is_firing()).map(|it| it.name().into()).collect())
}

fn assert_pages_with_each_example(recording: &str) {
    // An example sets the budgets of the process.
    test_support::run_isolated(|| {
        let (server, folder) = (FakeServer::always_ok("127.0.0.1:0"), tempfile::tempdir().unwrap());
        let (expected, examples) = (pages(recording, "").unwrap(), examples());
        assert!(!expected.is_empty() && !examples.is_empty());
        for example in examples {
            let settings = confined(&example, &server.url(), folder.path());
            let found = pages(recording, &settings).expect(&example);
            assert!(found.is_superset(&expected), "{found:?} lacks {expected:?} with\n{example}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_lost_quorum_pages_with_each_example() {
    assert_pages_with_each_example("kill-majority-41");
}

#[test]
#[ignore = "slow"]
fn slow_writes_page_with_each_example() {
    assert_pages_with_each_example("all-disks-slow-65");
}
