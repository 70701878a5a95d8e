//! The overview of a chain.

use tachometer::Registry;
use tachometer::facade::consensus::{Reply, Validator};
use tachometer::rules::RuleFile;

use crate::browser::driver::Browser;
use crate::browser::{save_screenshot, wait_for_texts};
use crate::common::broker::Process;

const FAILED: &str = "#overview [data-metric=raft_requests_total]";

#[test]
#[ignore = "needs Chromium"]
fn a_stopped_validator_is_shown_as_stopped_before_its_peers_miss_it() {
    let registry = Registry::new();
    let start = |replica: &'static str, name: &str| {
        let scope = registry.scope([("replica", replica)]).expect("a scope");
        let mut validator = Validator::register(&scope, name).expect("a validator");
        validator.set_validators([("a", 1), ("b", 1)]);
        validator.tick();
        validator
    };
    let _running = start("1", "a");
    let stopping = [start("2", "b"), start("3", "observer")];
    let rules = RuleFile::parse("rules.yml", "groups: []").expect("rules");
    let mut process = Process::start(&registry, rules, false);
    process.advance(1);
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    let cells = "#validators tbody th, #validators .badge";
    wait_for_texts(&browser, cells, &["a", "active", "b", "active"]);
    // No request is reported, so nothing may claim that none fails.
    assert_eq!(browser.count(FAILED), 0);

    drop(stopping);
    process.advance(1);
    process.advance(1);
    wait_for_texts(&browser, cells, &["b", "stopped", "a", "active"]);
}

#[test]
#[ignore = "needs Chromium"]
fn the_overview_shows_the_requests_that_fail_or_are_given_up() {
    let registry = Registry::new();
    let mut validator = Validator::register(&registry, "a").expect("a validator");
    validator.set_validators([("a", 1)]);
    let requests = validator.requests();
    let rules = RuleFile::parse("rules.yml", "groups: []").expect("rules");
    let mut process = Process::start(&registry, rules, false);
    for _ in 0..20 {
        validator.tick();
        for reply in [Reply::Served, Reply::Failed, Reply::Failed, Reply::Cancelled] {
            requests.start_write().reply(reply);
        }
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    wait_for_texts(&browser, &format!("{FAILED} .figure"), &["total 3/s"]);
    save_screenshot(&browser, "failed-requests.png");
}
