//! Limits on short rule files that expand to a large size, for example through YAML aliases.

use tachometer::limits::{MAX_RULE_FILE_EXPANDED_BYTES, MAX_RULE_FILE_REGEX_BYTES};
use tachometer::rules::RuleFile;

const HEAD: &str = "groups:\n- name: g\n  rules:\n";

fn last_error(text: &str) -> String {
    RuleFile::parse("f", text).map(drop).unwrap_err().0.pop().unwrap().reason
}

#[test]
#[ignore = "slow"]
fn every_way_to_repeat_text_is_bounded() {
    let long = "x".repeat(500_000);
    let rule = format!("{HEAD}  - &r {{alert: A, expr: up, annotations: {{s: {long}}}}}\n");
    let plain = "  - {alert: A, expr: up}\n".repeat(8_000);
    let labels: String = (0..5_000).map(|at| format!("l{at}: v, ")).collect();
    let list = |name: &str| format!("*{name}, ").repeat(9);
    let sum = ["up"; 40].join(" + ");
    for (what, text) in [
        ("aliases", format!("{rule}{}", "  - *r\n".repeat(8_000))),
        ("merge keys", format!("{rule}{}", "  - {<<: *r}\n".repeat(8_000))),
        ("nested aliases", format!("a: &a {long}\nb: &b [{}]\nc: [{}]\n", list("a"), list("b"))),
        ("a long group label", format!("{HEAD}{plain}  labels: {{l: {long}}}\n")),
        ("many group labels", format!("{HEAD}{plain}  labels: {{{labels}}}\n")),
        (
            "a name in each error",
            format!("groups:\n- name: {long}\n  rules: [{}]\n", "1, ".repeat(9_000)),
        ),
        (
            "expressions",
            format!("{HEAD}  - &r {{record: a, expr: {sum}}}\n{}", "  - *r\n".repeat(15_000)),
        ),
    ] {
        let error = last_error(&text);
        let expected =
            format!("the file expands to more than {MAX_RULE_FILE_EXPANDED_BYTES} bytes");
        assert!(error.starts_with(&expected), "{what}: {error:.200}");
    }
}

#[test]
fn regular_expressions_are_bounded_for_the_whole_file() {
    // 200 rules have 100 regular expressions each. At 16 KiB or more apiece, they exceed 256 MiB.
    let rule = format!("  - {{record: a, expr: 'up{{{}}}'}}\n", "a=~\"b\",".repeat(100));
    let error = last_error(&format!("{HEAD}{}", rule.repeat(200)));
    let expected = format!("regular expressions take more than {MAX_RULE_FILE_REGEX_BYTES} bytes");
    assert!(error.contains(&expected), "{error}");
}

#[test]
fn thousands_of_rules_can_share_annotations() {
    let runbook = "Look at {{ $labels.instance }}. ".repeat(60);
    let first =
        format!("  - {{alert: A, expr: up == 0, annotations: &a {{runbook: '{runbook}'}}}}\n");
    let others = "  - {alert: B, expr: up == 0, annotations: *a}\n".repeat(4_999);
    let file = RuleFile::parse("f", &format!("{HEAD}{first}{others}")).unwrap();
    assert_eq!(file.groups()[0].rules().len(), 5_000);
}
