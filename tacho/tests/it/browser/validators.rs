//! The table of a chain's validators.

use tachometer::Registry;
use tachometer::facade::consensus::Validator;
use tachometer::rules::RuleFile;

use crate::browser::driver::Browser;
use crate::browser::wait_for_texts;
use crate::common::broker::Process;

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

    drop(stopping);
    process.advance(1);
    process.advance(1);
    wait_for_texts(&browser, cells, &["b", "stopped", "a", "active"]);
}
