//! Template output and errors match Prometheus.

use super::oracle::{evaluate_and_verify, input};
use tachometer::query::Distribution;
use tachometer::rules::{RuleFile, RuleSettings, Rules};
use test_support::promql::memory::MemorySource;

/// Templates that are expanded over these series:
///
/// - `v{i="a.b.c:80", job="x y"} 1234567`
/// - `w{n="2"} 0.00125`
/// - `w{n="1"} -4000`
const TEMPLATES: &[&str] = &[
    "plain, {{ $value }} of {{ $labels.i }} and {{ .Labels.job }}, {{ .Value }}",
    "{{ 1e6 }} {{ 123456789.5 }} {{ 0.1 }} {{ 1e21 }} {{ 100000.0 }} {{ 0x1f }} {{ -3 }} {{ 017 }}",
    r#"{{ -0.0 }} {{ 1.5 }} {{ 1234567.0 }} {{ 1e-5 }} {{ "NaN" | humanize }} {{ "-Inf" | humanize1024 }}"#,
    r#"{{ printf "%.4g %.4g %.4g %.4g %e 100%" 1234.5678 12345.0 0.00012 100.0 12.345 }} {{ printf "%d %d" 7 }}"#,
    r#"{{ humanize "x" }}"#,
    r#"{{ humanize "12345" }} {{ 0.00001234 | humanize }} {{ 0 | humanize }} {{ -1234.5 | humanize }} {{ 1e30 | humanize }}"#,
    "{{ $value | humanize1024 }} {{ 0.5 | humanize1024 }} {{ 1e12 | humanize1024 }}",
    "{{ $value | humanizeDuration }} {{ 0.0123 | humanizeDuration }} {{ 59.99 | humanizeDuration }} {{ 3661 | humanizeDuration }} {{ -90 | humanizeDuration }} {{ 0 | humanizeDuration }} {{ 61 | humanizeDuration }}",
    "{{ 0.12345 | humanizePercentage }} {{ 1 | humanizePercentage }}",
    "{{ 1435065584.128 | humanizeTimestamp }} {{ $value | humanizeTimestamp }} {{ -1 | humanizeTimestamp }}",
    "{{ $labels.i.foo }}",
    "x\n  {{ lt $value 5 }}",
    "{{ $labels }} {{ $labels.nope }}!{{ $externalLabels }}",
    r#"{{ query "v" | first | value | humanize }} {{ with query "v" }}{{ . | first | label "i" }}{{ end }}"#,
    r#"{{ printf "%d" $value | toUpper }} {{ print 1 2 "a" 3 }} {{ len "abc" }} {{ println "x" 1 }}"#,
    r#"{{ query "nope" | first | value }}"#,
    "{{ .Nope }}",
    r#"{{ index $labels "i" }} {{ if ge $value 3.0 }}Y{{ else if true }}N{{ else }}M{{ end }}"#,
    "{{ if lt $value 3.0 }}Y{{ else if false }}N{{ else }}M{{ end }}{{ if not true }}1{{ end }}",
    "{{ humanize }}",
    r#"{{ range $i, $v := query "v" }}{{ $i }}={{ $v.Labels.i }} {{ $v.Value | humanize }}{{ end }}"#,
    r#"{{ range query "w" | sortByLabel "n" }}[{{ .Labels.n }}: {{ .Value }}]{{ else }}none{{ end }}"#,
    r#"{{ range query "nope" }}x{{ else }}none{{ end }} {{ range $k, $v := $labels }}{{ $k }}={{ $v }};{{ end }}"#,
    r#"{{ range query "w" | sortByLabel "n" }}{{ if eq .Labels.n "2" }}{{ break }}{{ end }}{{ .Labels.n }}{{ end }}"#,
    r#"{{ range query "w" | sortByLabel "n" }}{{ if eq .Labels.n "1" }}{{ continue }}{{ end }}{{ .Labels.n }}{{ end }}"#,
    r#"{{ and 1 0 }} {{ or 0 "x" }} {{ not 0 }} {{ eq 1 1 2 }} {{ eq $labels.i "a" "a.b.c:80" }} {{ ne "a" "b" }}"#,
    r#"{{ $labels.i | stripPort }} {{ $labels.i | stripDomain }} {{ "10.0.0.1:80" | stripDomain }} {{ "[::1]:80" | stripPort }} {{ "a.b" | stripDomain }}"#,
    r#"{{ slice "abcdef" 1 3 }} {{ $labels.i | reReplaceAll "a(.)b" "$1" }} {{ match "a" "bab" }} {{ title "foo bAr" }} {{ parseDuration "1h30m" }}"#,
    "{{ $x := 5 }}{{ $x }}{{ $x = 6 }}{{ $x }}{{ if true }}{{ $x := 7 }}{{ $x }}{{ $x = 8 }}{{ end }}{{ $x }}",
    " a {{- /* a comment */ -}} b {{- 1 -}}  c",
    "{{ nil }}",
    r#"{{ printf "%.2f %5.1f|%-8s|%08.3f|%+d %q %v %t %x %e %g %%" $value 2.25 "ab" 3.14159 7 "q" $labels.i true 255 12345.678 0.5 }}"#,
    r#"{{ printf "%s %d" 1.5 "x" }} {{ printf "%d" }} {{ printf "x" 1 }} {{ printf "%5d|%-5d|%05d" 42 42 -42 }}"#,
    r#"{{ "<a href=\"x\">" | html }} {{ "a b&c" | urlquery }} {{ "é\t\u00e9" }} {{ `raw "x"` }}"#,
    r#"{{ (query "v" | first).Labels.i }} {{ (index (query "v") 0).Value }}"#,
    r#"{{ graphLink "up == 1" }} {{ tableLink "a{b=\"c\"}" }}"#,
    r#"{{ index (query "v") 3 }}"#,
    r#"{{ parseDuration "1x" | len }}{{ lt "a" "b" }} {{ le 1 1 }} {{ gt 1.5 0.5 }} {{ ge "b" "a" }}"#,
    r#"{{ with $labels.nope }}there{{ else }}not there{{ end }} {{ with $y := 3 }}{{ $y }}{{ . }}{{ end }}"#,
    r#"{{ lt 1 1.5 }}"#,
    r#"{{ eq true true }} {{ lt true false }}"#,
    r#"{{ if and (gt $value 1.0) (lt $value 1e9) }}between{{ end }} {{ if or (eq $value 1.0) false }}x{{ end }}"#,
    r#"{{ $value | printf "%.1f" | printf "%10s|" }} {{ toUpper "aé" }} {{ toLower "AÉ" }} {{ len $labels }}"#,
    r#"{{ "x" | humanizeDuration }}"#,
    r#"{{ label "i" 5 }}"#,
    "{{ query $labels.i }}",
    r#"{{ args 1 "x" }}{{ "a" | safeHtml }} {{ (args 1 2).arg5 }}|{{ index (args 1 2) "arg1" }}|{{ len (args 1 2) }}"#,
    r#"{{ range $k, $v := args 1 "b" }}{{ $k }}={{ $v }};{{ end }} {{ with args 1 }}{{ .arg0 }}{{ end }}"#,
    r#"{{ define "x" }}{{ .arg0 }} {{ .arg1 }}{{ end }}{{ template "x" (args 1 "2") }}{{ template "x" args 3 4 }}"#,
    r#"{{ template "x" }}{{ define "x" }}[{{ . }}{{ $ }}]{{ end }} {{ block "z" $value }}({{ . }}){{ end }}"#,
    r#"{{ define "x" }}{{ first . }}{{ end }}{{ template "x" (query "nope") }}"#,
    r#"{{ template "y" . }}"#,
    r#"a {{ template "y" }}"#,
    r#"{{ js "a<b>&'\"=\\ \n é" }} {{ "<error" | js }} {{ js 5 "a" 6 7 }}"#,
    "{{ call 5 }}",
    "{{ call nil }}",
    "{{ call $labels.x }}",
    "{{ 1.5 | toTime }} {{ -1.5 | toTime }} {{ -0.0015 | humanizeTimestamp }} {{ $t := 1.5 | toTime }}{{ if $t }}y{{ end }}",
    r#"{{ (1435065584.128 | toTime).Format "Mon Jan _2 2006 15:04:05.000 PM MST -0700 Z07:00" }}"#,
    r#"{{ (1435065584.12 | toTime).Format "Monday, 02 January 06 03:4:5.99 pm 002 __2 1/2 Janet, 1. 3.14 .00x ,000" }}"#,
    "{{ with 86400.25 | toTime }}{{ .Year }} {{ .Month }} {{ .Day }} {{ .Weekday }} {{ .YearDay }} {{ .Hour }} {{ .Minute }} {{ .Second }} {{ .Nanosecond }} {{ .Unix }} {{ .UnixMilli }} {{ .UnixNano }}{{ end }}",
    r#"{{ $t := 5e8 | toTime }}{{ eq $t.Month 11 }} {{ printf "%d %s %v" $t.Weekday $t.Weekday $t }} {{ $t.AddDate 0 3 26 }}"#,
    "{{ ($value | toTime).Before (5 | toTime) }} {{ (5 | toTime).Sub (1.5 | toTime) }} {{ ((5 | toTime).Sub (1.5 | toTime)).Seconds }} {{ (99999 | toTime).Sub (0 | toTime) }} {{ (0.0025 | toTime).Sub (0 | toTime) }}",
    "{{ (1.5 | toTime).Nope }}",
    "{{ (1.5 | toTime).Format }}",
    "{{ (1.5 | toTime).Format 5 }}",
    "{{ (1.5 | toTime).Year 5 }}",
    r#"{{ "NaN" | toTime }}"#,
    "{{ 1e30 | toTime }}",
    "{{ 1e30 | humanizeTimestamp }}",
    "{{ 1.5 | toTime | humanize }}",
];

/// Templates that need Prometheus 3, each with its expected output for `one_series`. The output is
/// derived from the source code of Prometheus, because the `promtool` in these tests is older.
const PROMETHEUS_3_CASES: &[(&str, &str)] = &[
    (
        r#"{{ title "don't host.name a:b foo-bar a_b 1st x1y é-ö 3.5a a.5b a..b CC" }}"#,
        "Don't Host.name A:b Foo-Bar A_b 1St X1y É-Ö 3.5A A.5b A..B CC",
    ),
    ("{{ now }} {{ now | humanizeTimestamp }}", "60 1970-01-01 00:01:00 +0000 UTC"),
    (
        "{{ 3661.5 | toDuration }} {{ 90 | toDuration }} {{ 0.0015 | toDuration }} {{ -2 | toDuration }} {{ 0 | toDuration }} {{ (90 | toDuration).Minutes }}",
        "1h1m1.5s 1m30s 1.5ms -2s 0s 1.5",
    ),
    ("{{ ((5 | toTime).Sub (1.5 | toTime)) | humanizeDuration }}", "3.5s"),
    (r#"{{ parseDuration "-1h30m" }} {{ urlQueryEscape "a b&c=é" }}"#, "-5400 a+b%26c%3D%C3%A9"),
    (
        "{{ range 3 }}{{ . }}{{ end }} {{ range $i := 2 }}<{{ $i }}>{{ end }} {{ range 0 }}x{{ else }}none{{ end }}",
        "012 <0><1> none",
    ),
    ("{{ with $labels.nope }}a{{ else with $labels.job }}b {{ . }}{{ else }}c{{ end }}", "b x y"),
];

/// Expands `text` as an annotation of an alert for the series `v` of `memory`.
fn expand(memory: &MemorySource, text: &str) -> String {
    let rule = serde_json::json!({"alert": "A", "expr": "v", "annotations": {"a": text}});
    let file = serde_json::json!({"groups": [{"name": "g", "rules": [rule]}]}).to_string();
    let mut rules = Rules::new([RuleFile::parse("f", &file).unwrap()], RuleSettings::default());
    let alert = rules.evaluate(60_000, memory).transitions.remove(0).alert;
    alert.annotations.get("a").unwrap().to_owned()
}

fn one_series() -> MemorySource {
    MemorySource::default().with(&[("__name__", "v"), ("job", "x y")], &[(60_000, 1.0)])
}

#[test]
fn templates_expand_as_in_prometheus_3() {
    for (text, expected) in PROMETHEUS_3_CASES {
        assert_eq!(expand(&one_series(), text), *expected, "{text}");
    }
}

#[test]
fn printf_writes_a_sign_and_a_magnitude_in_every_base() {
    let text = r#"{{ printf "%x %X %o %b %+x %05x" -255 -255 -8 -5 255 -255 }}"#;
    assert_eq!(expand(&one_series(), text), "-ff -FF -10 -101 +ff -00ff");
}

#[test]
fn invalid_arguments_of_slice_and_of_time_methods_are_errors() {
    for (text, expected) in [
        (r#"{{ slice "abc" 0 1 2 }}"#, "cannot 3-index slice a string"),
        (r#"{{ slice (query "v") 0 1 2 }}"#, "index out of range: 2"),
        (r#"{{ slice (query "v") 0 1 0 }}"#, "invalid slice index: 1 > 0"),
        ("{{ (9e9 | toTime).Add (9e9 | toDuration) }}", "the result is not between 1677 and 2262"),
        ("{{ (1 | toTime).Add (1 | toTime) }}", "expected time.Duration; got *time.Time"),
        (r#"{{ (1 | toTime).AddDate 1 2 "x" }}"#, "expected int; got string"),
    ] {
        let expanded = expand(&one_series(), text);
        assert!(expanded.ends_with(&format!("{expected}>")), "{text}: {expanded}");
    }
    let valid =
        r#"{{ len (slice (query "v") 0 1 1) }} {{ ((1 | toTime).Add (2 | toDuration)).Unix }}"#;
    assert_eq!(expand(&one_series(), valid), "1 3");
}

#[test]
fn a_histogram_shows_which_bounds_its_buckets_include() {
    let histogram = Distribution::exponential(3.0, 0.0, 0, (0.5, 1.0), [(1, 1.0)], [(1, 1.0)]);
    let memory =
        MemorySource::default().with_histograms(&[("__name__", "v")], &[(60_000, histogram)]);
    let expected = "{count:3, sum:0, [-2,-1):1, [-0.5,0.5]:1, (1,2]:1}";
    assert_eq!(expand(&memory, "{{ $value }}"), expected);
}

/// The comparison with `promtool` skips templates that contain any of these strings, because their
/// error messages are worded differently in Prometheus.
const DIFFERENT_ERRORS: &[&str] =
    &["{{ query $labels.i }}", r#"{{ label "i" 5 }}"#, r#"parseDuration "1x""#, "{{ .Nope }}"];

#[test]
#[ignore = "needs promtool"]
fn templates_expand_as_in_promtool() {
    let inputs = [
        input(&[("__name__", "v"), ("i", "a.b.c:80"), ("job", "x y")], "1234567 1234567"),
        input(&[("__name__", "w"), ("n", "2")], "0.00125 0.00125"),
        input(&[("__name__", "w"), ("n", "1")], "-4000 -4000"),
    ];
    // Use one rule per template, so that a failure identifies the template.
    let templates =
        TEMPLATES.iter().filter(|text| !DIFFERENT_ERRORS.iter().any(|other| text.contains(other)));
    let rules: Vec<_> = templates
        .enumerate()
        .map(|(index, text)| {
            serde_json::json!({
                "alert": format!("A{index}"),
                "expr": "v",
                "labels": {"l": text},
                "annotations": {"a": text},
            })
        })
        .collect();
    assert!(rules.len() > 35);
    let file = serde_json::json!({"groups": [{"name": "g", "rules": rules}]});
    let transitions = evaluate_and_verify(&file.to_string(), &inputs, 1, &[]);
    // Each alert becomes pending and then fires.
    assert_eq!(transitions.len(), 2 * rules.len());
}
