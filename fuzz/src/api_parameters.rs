//! Fuzzes the parameters of the query API. Every request must get a JSON response with a status.
//! Parameters must get the same response in a posted form as in a query string. A timestamp must
//! mean the same in seconds and in RFC 3339.

use arbitrary::Arbitrary;
use serde_json::Value;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer::query::{STALE, Settings};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::serve::Responder;
use tachometer::{Engine, History, Listener, ManualClock, Registry};
use test_support::promql::memory::MemorySource;

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Input {
    /// An index into `PATHS`.
    endpoint: u8,
    /// The name of each parameter, as an index into `NAMES`, and its value.
    parameters: Vec<(u8, Text)>,
    /// Appended to the parameters without encoding.
    raw: String,
    timestamp: Timestamp,
}

/// A parameter's value.
#[derive(Arbitrary, Debug)]
enum Text {
    Raw(String),
    /// An index into `COMMON_VALUES`.
    Common(u8),
    Seconds(f64),
    /// A duration such as `1h30m`: two numbers, each followed by an index into `UNITS`.
    Units(u16, u8, u16, u8),
}

/// A timestamp in the years 1 to 9999.
#[derive(Arbitrary, Debug)]
struct Timestamp {
    /// The number of days since 0002-01-01.
    days: u32,
    /// The time of day in UTC.
    milliseconds: u32,
    /// The offset of the time zone in which the RFC 3339 form is written.
    offset_minutes: i16,
}

/// The current time and the end of the test data, in Unix seconds.
const END_SECONDS: i64 = 1_700_000_600;
const PATHS: [&str; 10] = [
    "/api/v1/query",
    "/api/v1/query_range",
    "/api/v1/series",
    "/api/v1/labels",
    "/api/v1/label/x/values",
    "/api/v1/metadata",
    "/api/v1/status/buildinfo",
    "/metrics/aggregated",
    "/api/v1/rules",
    "/api/v1/alerts",
];
/// The parameter names.
const NAMES: [&str; 16] = [
    "query",
    "time",
    "timeout",
    "start",
    "end",
    "step",
    "match[]",
    "limit",
    "lookback_delta",
    "metric",
    "window",
    "by",
    "type",
    "rule_name[]",
    "rule_group[]",
    "file[]",
];
const COMMON_VALUES: [&str; 14] = [
    "a",
    "{x=\"1\"}",
    "rate(a[1m])",
    "1700000000",
    "1700000600",
    "15s",
    "x",
    "0",
    "2023-11-14T22:20:00Z",
    "sum(a) by (y)",
    "alert",
    "record",
    "A",
    "rules.yml",
];
/// The name of each rule in `RULE_FILE`, and whether it is an alerting rule.
const RULES: [(&str, bool); 3] = [("A", true), ("x", false), ("0", true)];
const RULE_FILE: &str = "groups: [{name: a, rules: [{alert: A, expr: vector(1)}, {record: x, expr: vector(1)}]}, {name: x, rules: [{alert: '0', expr: vector(0) > 1}]}]";
const UNITS: [&str; 8] = ["ms", "s", "m", "h", "d", "w", "y", ""];

/// Returns the responder that all inputs share, with the engine and the rules that it serves.
fn responder() -> &'static (Engine, Responder, RuleManager) {
    static RESPONDER: OnceLock<(Engine, Responder, RuleManager)> = OnceLock::new();
    RESPONDER.get_or_init(|| {
        let clock = ManualClock::at(Duration::from_secs(END_SECONDS as u64));
        let engine =
            Engine::builder().registry(&Registry::new()).manual(&clock).start().expect("an engine");
        let history = History::builder().start(&engine).expect("a history");
        let file = RuleFile::parse("rules.yml", RULE_FILE).expect("a rule file");
        let manager = RuleManager::builder().file(file).start(&engine, &history);
        let manager = manager.expect("rules");
        engine.refresh();
        // Returns 40 samples, 15 seconds apart. The sample at `stale_index`, if there is one, is a
        // staleness marker.
        let samples_stale_at = |stale_index: i64| -> Vec<(i64, f64)> {
            let value = |i| if i == stale_index { STALE } else { i as f64 / 3.0 };
            (0..40).map(|i| ((END_SECONDS - 600 + i * 15) * 1_000, value(i))).collect()
        };
        let memory = MemorySource::default()
            .with(&[("__name__", "a"), ("x", "1"), ("y", "p")], &samples_stale_at(7))
            .with(&[("__name__", "a"), ("x", "2 \"\\\n ü")], &samples_stale_at(39))
            .with(&[("__name__", "b_total"), ("x", "1")], &samples_stale_at(-1));
        let settings = Settings {
            time_limit: Duration::from_secs(2),
            max_samples: 200_000,
            max_points: 50_000,
            clock: Arc::new(clock),
            ..Settings::default()
        };
        let builder = Listener::builder().query(Arc::new(memory), settings).rules(&manager);
        let responder =
            builder.responder(&engine).expect("a responder").for_peer([127, 0, 0, 1].into());
        (engine, responder, manager)
    })
}

fn percent_encoded(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

fn value(text: &Text) -> String {
    match text {
        Text::Raw(text) => text.clone(),
        Text::Common(index) => COMMON_VALUES[usize::from(*index) % COMMON_VALUES.len()].to_owned(),
        Text::Seconds(seconds) => seconds.to_string(),
        Text::Units(a, first, b, second) => {
            let unit = |index: &u8| UNITS[usize::from(*index) % UNITS.len()];
            format!("{a}{}{b}{}", unit(first), unit(second))
        }
    }
}

/// Sends a request and returns the status and body of the response.
fn request(method: &str, target: &str, body: Vec<u8>) -> (u16, Vec<u8>) {
    let form = [("Content-Type", &b"application/x-www-form-urlencoded"[..])];
    let response = responder().1.respond_with(method, target, form, body);
    (response.status(), response.body().to_vec())
}

/// Runs one input.
pub fn run(input: &Input) {
    let path = PATHS[usize::from(input.endpoint) % PATHS.len()];
    let pair = |(name, text): &(u8, Text)| {
        format!(
            "{}={}",
            percent_encoded(NAMES[usize::from(*name) % NAMES.len()]),
            percent_encoded(&value(text))
        )
    };
    let mut form = input.parameters.iter().map(pair).collect::<Vec<_>>().join("&");
    if !input.raw.is_empty() && !input.raw.contains(['#', '?', ' ']) {
        form = format!("{form}&{}", input.raw);
    }
    let (status, body) = request("GET", &format!("{path}?{form}"), Vec::new());
    if path.starts_with("/api") || status != 200 {
        let json: Value = serde_json::from_slice(&body).expect("JSON");
        match status {
            200 => assert!(json["status"] == "success" && json["data"] != Value::Null, "{json}"),
            400 => assert_eq!(json["errorType"], "bad_data", "{json}"),
            422 => assert_eq!(json["errorType"], "execution", "{json}"),
            503 => assert_eq!(json["errorType"], "timeout", "{json}"),
            _ => panic!("{status}: {json}"),
        }
    }
    if path.ends_with("/rules") && input.raw.is_empty() {
        check_rule_filters(input, status, &body);
    }
    // These endpoints also accept their parameters as a posted form.
    if ["query", "range", "series", "labels"].iter().any(|end| path.ends_with(end)) {
        let posted = request("POST", path, form.into_bytes());
        // Either request may time out while the other succeeds.
        let is_same = (posted.0, &posted.1) == (status, &body);
        assert!(is_same || [status, posted.0].contains(&503), "{posted:?}");
    }
    check_timestamp_formats(&input.timestamp);
}

/// Checks the returned rules against an independent implementation of the filters.
fn check_rule_filters(input: &Input, status: u16, body: &[u8]) {
    let values_of = |name: &str| -> Vec<String> {
        let has_name = |(index, _): &&(u8, Text)| NAMES[usize::from(*index) % NAMES.len()] == name;
        input.parameters.iter().filter(has_name).map(|(_, text)| value(text)).collect()
    };
    let kind = values_of("type").first().map(|kind| kind.to_ascii_lowercase()).unwrap_or_default();
    let is_valid_type = ["", "alert", "record"].contains(&kind.as_str());
    // An unknown type must get a 400. The converse does not hold, because a request can also have
    // too many parameters.
    assert!(is_valid_type || status == 400);
    if status != 200 {
        return;
    }
    let response: Value = serde_json::from_slice(body).expect("JSON");
    let groups = response["data"]["groups"].as_array().expect("groups").iter();
    let rules = groups.flat_map(|group| group["rules"].as_array().expect("rules").clone());
    let returned: Vec<_> =
        rules.map(|rule| rule["name"].as_str().expect("a name").to_owned()).collect();
    let is_selected = |filter_values: Vec<String>, candidate: &str| {
        filter_values.is_empty() || filter_values.iter().any(|a| a == candidate)
    };
    let expected = RULES.iter().filter(|(name, is_alert)| {
        // In `RULE_FILE`, the rule `0` is in the group `x`, and the other rules are in `a`.
        let group = if *name == "0" { "x" } else { "a" };
        (kind.is_empty() || (kind == "alert") == *is_alert)
            && is_selected(values_of("rule_name[]"), name)
            && is_selected(values_of("rule_group[]"), group)
            && is_selected(values_of("file[]"), "rules.yml")
    });
    let expected: Vec<_> = expected.map(|(name, _)| (*name).to_owned()).collect();
    if values_of("match[]").is_empty() {
        assert_eq!(returned, expected);
    } else {
        // `match[]` also filters by label, which this check does not model. It can only remove
        // rules from the result.
        assert!(
            returned.iter().all(|name| expected.contains(name)),
            "{returned:?} of {expected:?}"
        );
    }
}

/// Checks that `time()` is the same for a timestamp in seconds and in RFC 3339.
fn check_timestamp_formats(timestamp: &Timestamp) {
    // Start at 0002-01-01, which is 718,797 days before the Unix epoch, so that no time zone offset
    // gives a date before the year 1.
    let days = i64::from(timestamp.days % 3_650_000) - 718_797;
    let milliseconds = i64::from(timestamp.milliseconds % 86_400_000);
    let offset = i64::from(timestamp.offset_minutes) % (24 * 60);
    let unix_ms = days * 86_400_000 + milliseconds;

    // Compute the date by counting off years and months, independently of the parser.
    let local_ms = unix_ms + offset * 60_000;
    // 719,162 days lie between 0001-01-01 and 1970-01-01, and 400 years have 146,097 days.
    let mut day = local_ms.div_euclid(86_400_000) + 719_162;
    let mut year = 1 + day / 146_097 * 400;
    day %= 146_097;
    let is_leap = |year: i64| (year % 4 == 0 && year % 100 != 0) || year % 400 == 0;
    while day >= 365 + i64::from(is_leap(year)) {
        day -= 365 + i64::from(is_leap(year));
        year += 1;
    }
    let month_lengths = [31, 28 + i64::from(is_leap(year)), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let mut month = 0;
    while day >= month_lengths[month] {
        day -= month_lengths[month];
        month += 1;
    }

    let ms_of_day = local_ms.rem_euclid(86_400_000);
    let time_of_day = format!(
        "{:02}:{:02}:{:02}.{:03}",
        ms_of_day / 3_600_000,
        ms_of_day / 60_000 % 60,
        ms_of_day / 1_000 % 60,
        ms_of_day % 1_000
    );
    let sign = if offset < 0 { '-' } else { '+' };
    let zone = format!("{sign}{:02}:{:02}", offset.abs() / 60, offset.abs() % 60);
    let rfc3339 = format!("{year:04}-{:02}-{:02}T{time_of_day}{zone}", month + 1, day + 1);

    let query_time = |time: &str| {
        request(
            "GET",
            &format!("/api/v1/query?query=time()&time={}", percent_encoded(time)),
            Vec::new(),
        )
    };
    let sign = if unix_ms < 0 { "-" } else { "" };
    let seconds = format!("{sign}{}.{:03}", unix_ms.abs() / 1_000, unix_ms.abs() % 1_000);
    let (from_seconds, from_rfc3339) = (query_time(&seconds), query_time(&rfc3339));
    assert!(from_seconds.0 == 200 && from_seconds == from_rfc3339, "{seconds}, {rfc3339}");
}
