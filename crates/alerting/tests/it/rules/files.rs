//! Valid and invalid rule files. The tests compare with `promtool check rules` from Prometheus 2,
//! which gives the same verdicts except for files that only Prometheus 3 accepts.

use super::oracle;
use tachometer::rules::{Rule, RuleFile};

const VALID: &[&str] = &[
    "",
    "groups: [{name: g, rules: [{alert: A, expr: up, keep_firing_for: 5m}]}]",
    "groups:",
    "groups: []",
    "# nothing\n",
    "groups: [{name: g}]",
    "groups: [{name: g, rules: }]",
    "groups: [{name: g, interval: 5s, limit: 10, rules: [{record: a:b, expr: up}]}]",
    "groups: [{name: g, rules: [{alert: 'any name, really', expr: up == 0, for: 1h30m}]}]",
    "groups: [{name: g, rules: [{alert: A, expr: up, for: 0, labels: {severity: 1, on: true, x: null}}]}]",
    "groups: [{name: g, rules: [{alert: A, expr: '1'}, {alert: A, expr: '1', labels: {a: b}}]}]",
    "groups:\n- name: g\n  rules:\n  - alert: A\n    expr: |\n      up\n        == 0\n    annotations:\n      text: >-\n        {{ $labels.x }} is\n        down\n",
    "groups:\n- name: g\n  rules:\n  - &rule\n    record: a\n    expr: up\n  - *rule\n",
    "groups: [{name: g, rules: [{record: a, expr: up, labels: {l: '{{ not a template'}}]}]",
    "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ range $i, $v := query \"up\" }}{{ $v.Value }}{{ end }}'}}]}]",
    "groups: [{name: a, rules: []}, {name: b, rules: []}]",
    "{\"groups\": [{\"name\": \"g\", \"rules\": [{\"record\": \"a\", \"expr\": \"up\"}]}]}",
    "groups: [{name: g, limit: -1, interval: 0s, rules: [{record: a, expr: 1}]}]",
    "groups: [{name: a, limit: 3.0}, {name: b, limit: 1e2}, {name: c, limit: +3}]",
    // A byte order mark, CRLF line endings, and document markers.
    "\u{feff}groups:\r\n- name: g\r\n  rules:\r\n  - {record: a, expr: up}\r\n",
    "%YAML 1.1\n---\ngroups: [{name: g, rules: [{record: a, expr: up}]}]\n...\n",
    "groups:\n- name: g\n  rules:\n  - {record: \"a:b\", expr: up}\n---\n",
    "groups: []\n---\ngroups: [{name: g, rules: [{alert: A, expr: up}]}]",
    // Tabs are valid anywhere except in indentation.
    "groups:\n- name: g\n  rules:\n  - record:\t\"a:b\"\n    expr: up\t# x\n",
    "{\n\t\"groups\": [\n\t\t{\n\t\t\t\"name\": \"g\"\n\t\t}\n\t]\n}\n",
    "groups:\n- name: g\n  rules:\n  - record: \"a:b\"\n    expr: \"up\n     \t+ 1\"\n",
    "groups:\n- name: g\n  rules:\n  - record: \"a:b\"\n    expr: |\n      up\n      \t+ 1\n",
    // Anchors and merge keys.
    "groups:\n- name: g\n  rules:\n  - {alert: A, expr: up == 0, labels: &team {severity: page}}\n  - alert: B\n    expr: up == 1\n    labels:\n      <<: *team\n      zone: b\n",
    "groups: [{name: g, rules: [&r {alert: A, expr: up, for: 5m}, {<<: *r, alert: B}, {alert: C, <<: {<<: *r}}]}]",
    "groups: [{name: g, rules: [{alert: &a A, expr: up, labels: {*a : b}, annotations: {x: *a}}]}]",
];

/// Accepted by Prometheus 3, but rejected by earlier versions.
const VALID_IN_PROMETHEUS_3: &[&str] = &[
    "groups: [{name: g, labels: {team: storage}, query_offset: 30s, rules: [{record: a, expr: up}]}]",
    "groups: [{name: g, labels: {service.name: '{{ $labels.job }}'}, query_offset: 0, rules: [{alert: A, expr: up}]}]",
    "groups: [{name: g, rules: [{record: a-b, expr: up}, {record: 1a, expr: up}, {record: größe, expr: up}]}]",
    "groups: [{name: g, rules: [{alert: A, expr: up, labels: {k8s.pod-name: x, 'a b': c, é: d}, annotations: {a b: c}}]}]",
];

/// Invalid files, each with a substring of the expected error.
const INVALID: &[(&str, &str)] = &[
    (
        "groups: [{name: g, rules: [{record: a, expr: up, keep_firing_for: 5m}]}]",
        "keep_firing_for is only valid in alerting rules",
    ),
    ("groups: {", "invalid YAML"),
    ("groups: 5", "rules.yml:1: groups is a scalar, but must be a list"),
    ("group: []", "unknown key \"group\" in the file"),
    ("groups: []\ngroups: []", "rules.yml:2: the key \"groups\" is already set in line 1"),
    ("groups: [{rules: []}]", "a group needs a name"),
    ("groups: [{name: g}, {name: g}]", "group \"g\", this file already has a group with this name"),
    ("groups: [{name: g, intervall: 5s}]", "unknown key \"intervall\" in a group"),
    ("groups: [{name: g, interval: 5}]", "interval: \"5\" is no duration"),
    ("groups: [{name: g, limit: many}]", "limit: expected a whole number"),
    (
        "groups:\n- name: g\n  rules:\n  - expr: up",
        "rules.yml:4: group \"g\", rule 1, \"\": one of record and alert",
    ),
    (
        "groups: [{name: g, rules: [{record: a, alert: b, expr: up}]}]",
        "only one of record and alert",
    ),
    ("groups: [{name: g, rules: [{record: a}]}]", "rule 1, \"a\": expr must be set"),
    (
        "groups:\n- name: g\n  rules:\n  - record: a\n    expr: up\n  - alert: B\n    expr: sum(\n",
        "rules.yml:7: group \"g\", rule 2, \"B\": expr: ",
    ),
    (
        "groups: [{name: g, rules: [{record: 'a{b=\"c\"}', expr: up}]}]",
        "is not a valid metric name; remove the braces",
    ),
    (
        "groups: [{name: g, rules: [{record: a, expr: up, for: 5m}]}]",
        "for is only valid in alerting rules",
    ),
    (
        "groups: [{name: g, rules: [{record: a, expr: up, annotations: {a: b}}]}]",
        "annotations is only valid in alerting rules",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, for: 5 minutes}]}]",
        "for: \"5 minutes\" is no duration",
    ),
    ("groups: [{name: g, rules: [{alert: A, expr: up, for: 1m1h}]}]", "is no duration"),
    ("groups: [{name: g, rules: [{alert: A, expr: up, for: 300y}]}]", "the maximum is 292 years"),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, fro: 5m}]}]",
        "unknown key \"fro\" in a rule",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, labels: {'': c}}]}]",
        "\"\" is not a valid label name",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, labels: {__name__: c}}]}]",
        "\"__name__\" is not a valid label name",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, labels: {<<: x}}]}]",
        "<< is a scalar, but must be a mapping or a list of mappings",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, labels: {<<: {a: b}, <<: {c: d}}}]}]",
        "the key \"<<\" is already set in line 1",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, <<: {a: b}}]}]",
        "unknown key \"a\" in a rule",
    ),
    ("groups:\n-\tname: g\n\trules:\n", "invalid YAML"),
    ("groups: [{name: g, query_offset: -5s}]", "query_offset: \"-5s\" is no duration"),
    ("groups: [{name: g, labels: {__name__: a}}]", "\"__name__\" is not a valid label name"),
    ("groups: [{name: g}]\n---\ngroups: [{name: g}]\n---\n", "already has a group with this name"),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, labels: {a: [b]}}]}]",
        "label \"a\" is a list",
    ),
    ("groups: [{name: g, rules: [{alert: A, expr: up, labels: [a]}]}]", "labels is a list"),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, labels: {a: '{{ nope }}'}}]}]",
        "function \"nope\" not defined",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ $nope }}'}}]}]",
        "undefined variable \"$nope\"",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ if true }}'}}]}]",
        "`{{end}}` is missing",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ if }}x{{ end }}'}}]}]",
        "missing value for if",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ $value'}}]}]",
        "unclosed action",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ end }}'}}]}]",
        "unexpected {{end}}",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ \"x }}'}}]}]",
        "unterminated quoted string",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ ( 1 }}'}}]}]",
        "unclosed left parenthesis",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ $value | 5 }}'}}]}]",
        "a constant cannot be a later stage",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ break }}'}}]}]",
        "break outside of a range",
    ),
    (
        "groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{ if true }}{{ $x := 1 }}{{ end }}{{ $x }}'}}]}]",
        "undefined variable \"$x\"",
    ),
];

#[test]
fn good_files_are_accepted_and_bad_ones_refused() {
    for text in VALID.iter().chain(VALID_IN_PROMETHEUS_3.iter()) {
        RuleFile::parse("rules.yml", text).unwrap_or_else(|error| panic!("{text}: {error}"));
    }
    for (text, expected) in INVALID {
        let error = RuleFile::parse("rules.yml", text).expect_err(text).to_string();
        assert!(error.contains(expected), "{text}: {error}");
        assert!(error.starts_with("rules.yml:"), "{error}");
    }
}

#[test]
#[ignore = "needs promtool"]
fn promtool_accepts_and_refuses_the_same_files() {
    for text in VALID {
        assert_eq!(oracle::check(text), Ok(()), "{text}");
    }
    // promtool reads only the first YAML document of a file.
    let bad = INVALID.iter().map(|(text, _)| text).filter(|text| !text.contains("---"));
    for text in VALID_IN_PROMETHEUS_3.iter().chain(bad) {
        assert!(oracle::check(text).is_err(), "promtool accepts {text}");
    }
}

fn labels(rule: &Rule) -> Vec<(&str, &str)> {
    rule.labels().collect()
}

#[test]
fn labels_set_on_a_rule_override_merged_and_group_labels() {
    let text = "
groups:
- name: g
  labels: {team: storage, tier: '1'}
  rules:
  - {alert: A, expr: up, labels: &own {severity: page, tier: '2'}}
  - alert: B
    expr: up
    labels:
      zone: b
      <<: [*own, {severity: info, more: x}]
  - {record: 'a:b', expr: up, labels: {team: ''}}
---
groups: [{name: h, rules: [{record: c, expr: up}]}]
";
    let file = RuleFile::parse("rules.yml", text).unwrap();
    let [g, h] = file.groups() else { panic!("{file:?}") };
    assert_eq!(g.labels().collect::<Vec<_>>(), [("team", "storage"), ("tier", "1")]);
    let rules = g.rules();
    assert_eq!(labels(&rules[0]), [("severity", "page"), ("team", "storage"), ("tier", "2")]);
    let expected_for_b =
        [("more", "x"), ("severity", "page"), ("team", "storage"), ("tier", "2"), ("zone", "b")];
    assert_eq!(labels(&rules[1]), expected_for_b);
    assert_eq!(labels(&rules[2]), [("team", ""), ("tier", "1")]);
    assert_eq!(h.rules()[0].name(), "c");
}

#[test]
fn an_error_reports_its_line_and_column() {
    let text = "groups:\n- name: g\n  rules:\n  - alert: A\n    expr: up\n    for: soon\n";
    let error = RuleFile::parse("rules.yml", text).unwrap_err();
    assert_eq!(error.0[0].line, 6);
    assert_eq!(
        error.to_string(),
        "rules.yml:6: group \"g\", rule 1, \"A\": for: \"soon\" is no duration: use a value such as 30s, 5m or 1h30m (column 10)"
    );
}

#[test]
fn all_errors_are_reported_together() {
    let text =
        "groups:\n- name: g\n  rules:\n  - alert: A\n    expr: sum(\n    for: x\n  - record: b\n";
    let errors = RuleFile::parse("rules.yml", text).unwrap_err();
    let lines: Vec<_> = errors.0.iter().map(|error| error.line).collect();
    assert_eq!(lines, [6, 5, 7], "{errors}");
}

#[test]
fn files_over_the_size_depth_or_value_limit_are_refused() {
    use tachometer::limits::{MAX_RULE_FILE_BYTES, MAX_RULE_FILE_DEPTH, MAX_RULE_FILE_NODES};
    let assert_refused = |text: &str, expected: &str| {
        let error = RuleFile::parse("rules.yml", text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error:.300}");
    };
    assert_refused(&" ".repeat(MAX_RULE_FILE_BYTES + 1), "the file is larger than");
    assert_refused(&"[".repeat(MAX_RULE_FILE_DEPTH + 1), "nested deeper than");
    // Nine levels of ten aliases each expand to billions of values.
    let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..=9 {
        let aliases = vec![format!("*a{}", level - 1); 10].join(", ");
        text += &format!("a{level}: &a{level} [{aliases}]\n");
    }
    assert_refused(&text, &format!("more than {MAX_RULE_FILE_NODES} values"));
}

#[test]
fn a_key_of_any_length_round_trips() {
    let name = "a".repeat(2_000);
    let text = format!(
        "groups:\n- name: g\n  rules:\n  - alert: A\n    expr: up\n    labels:\n      ? {name}\n      : x\n"
    );
    let file = RuleFile::parse("f", &text).unwrap();
    let again = RuleFile::parse("f", &file.to_yaml()).unwrap();
    assert_eq!(again.groups()[0].rules()[0].labels().collect::<Vec<_>>(), [(&*name, "x")]);
}

#[test]
fn all_fields_of_a_file_are_serialized() {
    let text = "groups:
- name: 'a group'
  interval: 15s
  query_offset: 30s
  limit: 7
  labels:
    team: storage
    tier: '1'
  rules:
  - record: job:up:sum
    expr: 'sum by (job) (up)'
    labels:
      env: prod
  - alert: Down
    expr: 'job:up:sum < 1'
    for: 1m30s
    keep_firing_for: 5m
    labels:
      severity: critical
      tier: '2'
    annotations:
      summary: '{{ $labels.job }} isn''t up'
- name: empty
  rules: []
";
    let file = RuleFile::parse("f", text).unwrap();
    assert_eq!(file.to_yaml(), text);
    assert_eq!(RuleFile::parse("f", "").unwrap().to_yaml(), "groups: []\n");
}

#[test]
fn a_kubernetes_manifest_has_the_rules_of_its_spec() {
    const MANIFEST: &str = "\
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: node
  labels: {release: prometheus}
spec:
  groups:
  - name: g
    partial_response_strategy: warn
    rules:
    - {alert: Down, expr: up == 0, for: 1m}
";
    let yaml = |text: &str| RuleFile::parse("rules.yml", text).unwrap().to_yaml();
    let group =
        |name| format!("{{name: {name}, rules: [{{alert: Down, expr: up == 0, for: 1m}}]}}");
    assert_eq!(yaml(MANIFEST), yaml(&format!("groups: [{}]", group("g"))));

    let second = MANIFEST.replace("name: g", "name: h");
    let both = yaml(&format!("groups: [{}, {}]", group("g"), group("h")));
    assert_eq!(yaml(&format!("---\n{MANIFEST}---\n{second}")), both);
    let items =
        [MANIFEST, &second].map(|item| format!("- {}\n", item.trim_end().replace('\n', "\n  ")));
    assert_eq!(yaml(&format!("apiVersion: v1\nitems:\n{}kind: List\n", items.concat())), both);

    for (from, to, line, expected) in [
        ("PrometheusRule", "ConfigMap", 2, "kind is \"ConfigMap\", but must be PrometheusRule"),
        ("spec:", "specs:", 1, "needs a spec"),
        ("groups:", "group:", 7, "unknown key \"group\" in spec"),
        ("for: 1m", "for: soon", 11, "for: "),
    ] {
        let errors = RuleFile::parse("rules.yml", &MANIFEST.replace(from, to)).unwrap_err();
        assert!(errors.to_string().contains(expected), "{errors}");
        assert_eq!(errors.0[0].line, line, "{errors}");
    }
}
