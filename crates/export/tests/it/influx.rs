//! The InfluxDB line protocol, and its ingestion by a real InfluxDB and VictoriaMetrics.

use serde_json::Value as Json;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::process::Command;
use std::time::Duration;
use tachometer::{
    Encoder, HistogramSnapshot, InfluxEncoder, ManualClock, Registry, Snapshot, Value, limits,
};
use test_support::servers;
use test_support::servers::{Server, edge_case_registry, percent_encoded, wait_for};
use test_support::{manual_engine, manual_engine_with_clock};

fn text(encoder: &mut InfluxEncoder, snapshot: &Snapshot) -> String {
    String::from_utf8(encoder.to_vec(snapshot)).unwrap()
}

#[test]
fn lines_are_typed_and_escaped() {
    let engine = manual_engine(&edge_case_registry());
    let body = text(&mut InfluxEncoder::new().with_buckets(true), &engine.refresh());
    let time = " 1700000000000000000";
    // The values are those that `edge_case_registry` records.
    for line in [
        "odd_total value=201i",
        "odd_total,odd=plain value=1i",
        r"odd_total,odd=a\,b\=c\ d value=3i",
        r"odd_total,odd=ends\ in\ \_ value=4i",
        r#"odd_total,odd=back\slash\,\ \_\,\ \_\ \_\=\ and\ "quotes" value=5i"#,
        r"odd_total,odd=a\nline value=6i",
        r"reserved_total,name=n,time_=t,value=v value=7i",
        "large_total value=9223372036854775807i",
        "huge_total value=18446744073709551615",
        "low value=-9223372036854775808i",
        "negative value=-17i",
        "spent_seconds_total value=2.500000001",
        "vast value=1.5e300",
        "empty count=0i,sum=0,le_1=0i,le_2=0i,le_5=0i,le_10=0i,le_20=0i,le_50=0i,le_100=0i,\
         le_200=0i,le_500=0i,le_1000=0i,le_2000=0i,le_5000=0i,le_10000=0i,le_20000=0i,\
         le_50000=0i,le_100000=0i,le_300000=0i,le_1000000=0i,le_3000000=0i,le_10000000=0i,\
         le_30000000=0i,le_100000000=0i,le_300000000=0i,le_1000000000=0i,le_3000000000=0i,\
         le_10000000000=0i,le_30000000000=0i,le_100000000000=0i,le_300000000000=0i,\
         le_1000000000000=0i",
        "size count=7i,sum=18446745173221179418,min=0,max=18446744073709551615,p50=10,\
         p90=18446744073709551615,p99=18446744073709551615,p999=18446744073709551615,\
         le_1=2i,le_10=4i,le_1000000=5i",
    ] {
        assert!(body.contains(&format!("{line}{time}\n")), "{line}\n{body}");
    }
    assert!(!body.contains("nan") && !body.contains("infinite"), "{body}");
    let keys: Vec<_> = body.lines().map(|line| line.split(" value=").next().unwrap()).collect();
    assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), keys.len(), "duplicate keys");
}

#[test]
fn quantiles_are_configurable() {
    let registry = Registry::new();
    let histogram = registry.histogram("size", "Sizes.").unwrap();
    for value in 1..=100 {
        histogram.record(value);
    }
    let engine = manual_engine(&registry);
    let mut encoder = InfluxEncoder::new().quantiles(&[0.05, 1.0]).unwrap();
    let body = text(&mut encoder, &engine.refresh());
    assert_eq!(body, "size count=100i,sum=5050,min=1,max=100,p05=5,p100=100 1700000000000000000\n");
    let error = InfluxEncoder::new().quantiles(&[99.0]).unwrap_err().to_string();
    assert_eq!(error, "setting quantiles: 99 is outside the range 0 to 1; the median is 0.5");
    assert!(InfluxEncoder::new().quantiles(&[f64::NAN]).is_err());
    let many: Vec<f64> = (0..=limits::MAX_QUANTILES).map(|at| at as f64 / 100.0).collect();
    let error = InfluxEncoder::new().quantiles(&many).unwrap_err().to_string();
    assert!(error.contains("the limit is"), "{error}");
    assert!(InfluxEncoder::new().quantiles(&many[1..]).is_ok());
}

#[test]
fn an_overlong_key_uses_a_hash_instead_of_labels() {
    let registry = Registry::new();
    let mut metric = registry.metric("long_total", "Long labels.");
    for index in 0..20 {
        metric = metric.label(format!("l{index}"), "x,".repeat(limits::MAX_LABEL_VALUE_BYTES / 2));
    }
    metric.counter().unwrap().add(3);
    let body = text(&mut InfluxEncoder::new(), &manual_engine(&registry).refresh());
    let hash = body.strip_prefix("long_total,collision=").unwrap();
    // The hash has 16 digits.
    assert_eq!(&hash[16..], " value=3i 1700000000000000000\n");
}

#[test]
fn a_series_added_after_the_first_encoding_is_written() {
    let registry = Registry::new();
    registry.counter("a_total", "A.").unwrap().add(1);
    let engine = manual_engine(&registry);
    let mut encoder = InfluxEncoder::new();
    assert_eq!(text(&mut encoder, &engine.refresh()).lines().count(), 1);
    registry.counter("b_total", "B.").unwrap().add(2);
    let body = text(&mut encoder, &engine.refresh());
    assert!(body.contains("b_total value=2i") && body.lines().count() == 2, "{body}");
}

/// Stored fields, by measurement and tags.
type StoredFields = BTreeMap<(String, BTreeMap<String, String>), BTreeMap<String, Json>>;

/// Returns the expected tag value for a label value of [`edge_case_registry`].
fn expected_tag_value(value: &str) -> String {
    let mut out = String::new();
    let mut rest = value.chars().peekable();
    while let Some(c) = rest.next() {
        match c {
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            '\\' if rest.peek().is_none_or(|next| ",= ".contains(*next)) => out.push_str("\\_"),
            c => out.push(c),
        }
    }
    out
}

/// Compares every series of `snapshot` with the stored values, within the relative `tolerance`.
/// `field` looks up a stored value by measurement, tags and field name.
fn assert_stored(
    snapshot: &Snapshot,
    tolerance: f64,
    field: impl Fn(&str, &BTreeMap<String, String>, &str) -> Option<Json>,
) {
    let assert_close = |found: Option<Json>, expected: f64, description: &str| {
        let found = found.unwrap_or_else(|| panic!("{description} is missing"));
        let found: f64 = found.as_f64().unwrap_or_else(|| panic!("{description}: {found}"));
        assert!(
            (found - expected).abs() <= expected.abs() * tolerance + tolerance * 1e-300,
            "{description}: {found}, not {expected}"
        );
    };
    let mut checked = 0;
    for series in snapshot.series() {
        let name = series.definition.name.as_str();
        let labels = series.labels.iter().filter(|(_, value)| !value.is_empty());
        let unreserved_name =
            |name: &str| if name == "time" { "time_".to_owned() } else { name.to_owned() };
        let mut tags: BTreeMap<_, _> = labels
            .map(|(name, value)| (unreserved_name(name), expected_tag_value(value)))
            .collect();
        let description = format!("{name}{tags:?}");
        // A newline and the two characters `\n` are written identically. Only the second of those
        // series gets a `collision` tag, and `*` matches its hash.
        if series.label("odd") == Some("a\\nline") {
            tags.insert("collision".to_owned(), "*".to_owned());
        }
        checked += 1;
        match series.value {
            Value::Counter(count) if name == "spent_seconds_total" => {
                assert_close(field(name, &tags, "value"), count as f64 / 1e9, &description);
            }
            Value::Counter(count) => {
                assert_close(field(name, &tags, "value"), count as f64, &description);
            }
            Value::UpDownCounter(count) => {
                assert_close(field(name, &tags, "value"), count as f64, &description);
            }
            Value::Gauge(value) if value.is_finite() => {
                assert_close(field(name, &tags, "value"), value, &description);
            }
            Value::Gauge(_) => assert_eq!(field(name, &tags, "value"), None, "{description}"),
            Value::Histogram(histogram) => {
                for (key, value) in statistics(histogram) {
                    assert_close(field(name, &tags, key), value, &format!("{description} {key}"));
                }
            }
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(checked, snapshot.len());
}

/// Returns the name and the expected value of each field of a histogram.
fn statistics(histogram: &HistogramSnapshot) -> Vec<(&'static str, f64)> {
    let divisor = histogram.unit().divisor() as f64;
    let mut all = vec![("count", histogram.count() as f64), ("sum", histogram.sum_exported())];
    let quantiles = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p999", 0.999)];
    let values = quantiles.map(|(name, q)| (name, histogram.quantile(q)));
    let extremes = [("min", histogram.min()), ("max", histogram.max())];
    for (name, value) in values.into_iter().chain(extremes) {
        all.extend(value.map(|value| (name, value as f64 / divisor)));
    }
    all
}

/// Finds a field by its tags, where `*` matches any value.
fn find(
    stored: &StoredFields,
    name: &str,
    tags: &BTreeMap<String, String>,
    field: &str,
) -> Option<Json> {
    let tags_match = |found: &BTreeMap<String, String>| {
        found.len() == tags.len()
            && tags.iter().all(|(k, v)| found.get(k).is_some_and(|found| v == "*" || found == v))
    };
    let found = stored.iter().find(|((n, found), _)| n == name && tags_match(found));
    found.and_then(|(_, fields)| fields.get(field).cloned())
}

fn influxd_command(folder: &std::path::Path, ports: &[std::net::SocketAddr]) -> Command {
    let path_of = |name: &str| folder.join(name).display().to_string();
    let config = format!(
        "reporting-disabled = true\nbind-address = \"{}\"\n[meta]\ndir = \"{}\"\n[data]\n\
         dir = \"{}\"\nwal-dir = \"{}\"\n[http]\nbind-address = \"{}\"\nlog-enabled = false\n",
        ports[1],
        path_of("meta"),
        path_of("data"),
        path_of("wal"),
        ports[0]
    );
    std::fs::write(folder.join("config"), config).unwrap();
    let mut command = Command::new("influxd");
    command.arg("-config").arg(folder.join("config"));
    command
}

/// Selects everything from `measurement` in the database `test`. Returns the fields and the
/// distinct timestamps.
fn query_stored(influx: &Server, measurement: &str) -> (StoredFields, BTreeSet<i64>) {
    let query = percent_encoded(&format!("SELECT * FROM {measurement} GROUP BY *"));
    let path = format!("/query?db=test&epoch=ns&q={query}");
    let (status, body) = influx.http_request("GET", &path, "", b"");
    assert_eq!(status, 200, "{body}");
    let response: Json = serde_json::from_str(&body).unwrap();
    let (mut stored, mut times) = (StoredFields::new(), BTreeSet::new());
    let no_series = Vec::new();
    for series in response["results"][0]["series"].as_array().unwrap_or(&no_series) {
        // A tag is empty if only other series of the measurement have it.
        let tags = series["tags"].as_object().into_iter().flatten();
        let tags = tags.map(|(k, v)| (k.clone(), v.as_str().unwrap().to_owned()));
        let tags = tags.filter(|(_, value)| !value.is_empty()).collect();
        let rows = series["values"].as_array().unwrap();
        assert_eq!(rows.len(), 1, "{series}");
        let columns = series["columns"].as_array().unwrap().iter().map(|c| c.as_str().unwrap());
        let mut fields = BTreeMap::new();
        for (column, value) in columns.zip(rows[0].as_array().unwrap()) {
            match column {
                "time" => _ = times.insert(value.as_i64().unwrap()),
                _ if value.is_null() => {}
                column => _ = fields.insert(column.to_owned(), value.clone()),
            }
        }
        stored.insert((series["name"].as_str().unwrap().to_owned(), tags), fields);
    }
    (stored, times)
}

#[test]
#[ignore = "needs InfluxDB"]
fn influxdb_stores_what_was_recorded() {
    let registry = edge_case_registry();
    let snapshot = manual_engine(&registry).refresh();
    let body = InfluxEncoder::new().to_vec(&snapshot);
    let influx = Server::start("influxd", 2, influxd_command);
    let create = format!("/query?q={}", percent_encoded("CREATE DATABASE test"));
    assert_eq!(influx.http_request("POST", &create, "", b"").0, 200);
    let (status, response_body) = influx.http_request("POST", "/write?db=test", "", &body);
    assert_eq!((status, &*response_body), (204, ""), "{}", String::from_utf8_lossy(&body));
    let (first, times) = query_stored(&influx, "/.*/");
    assert_eq!(times, BTreeSet::from([1_700_000_000_000_000_000]));
    assert_stored(&snapshot, 0.0, |name, tags, field| find(&first, name, tags, field));
    // Integers are stored exactly. Query each one separately, because a query over several
    // measurements returns floats.
    let exact = |name: &str| find(&query_stored(&influx, name).0, name, &BTreeMap::new(), "value");
    assert_eq!(exact("large_total").unwrap().as_i64(), Some(i64::MAX));
    assert_eq!(exact("low").unwrap().as_i64(), Some(i64::MIN));
    let lines = String::from_utf8(body.clone()).unwrap().lines().count();
    assert_eq!(first.len(), lines, "each line is a series of its own");

    // Write again, compressed and with buckets. No field may change its type.
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&InfluxEncoder::new().with_buckets(true).to_vec(&snapshot)).unwrap();
    let compressed = gzip.finish().unwrap();
    let response =
        influx.http_request("POST", "/write?db=test", "Content-Encoding: gzip\r\n", &compressed);
    assert_eq!(response, (204, String::new()));
    let (second, _) = query_stored(&influx, "/.*/");
    assert_eq!(second.len(), first.len());
    let size = &second[&("size".to_owned(), BTreeMap::new())];
    assert_eq!(size["le_10"].as_i64(), Some(4));
    assert_eq!(size["le_1000000"].as_i64(), Some(5));
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_accepts_both_write_paths() {
    let clock = ManualClock::at(servers::unix_time());
    let engine = manual_engine_with_clock(&edge_case_registry(), &clock);
    let victoria = servers::victoria_metrics();
    for path in ["/write?db=v1", "/api/v2/write?bucket=b&org=o&db=v2"] {
        clock.advance(Duration::from_millis(1));
        let snapshot = engine.refresh();
        let mut body = InfluxEncoder::new().to_vec(&snapshot);
        // A sentinel line, whose arrival shows that all lines are stored.
        let time = snapshot.unix_time().as_nanos();
        body.extend_from_slice(format!("zz_last value=1 {time}\n").as_bytes());
        let (status, response_body) = victoria.http_request("POST", path, "", &body);
        assert_eq!(status, 204, "{response_body}");
        let db = path.rsplit('=').next().unwrap();
        let stored = wait_for("the last line", || {
            let stored = export_database(&victoria, db);
            stored.contains_key(&("zz_last".to_owned(), BTreeMap::new())).then_some(stored)
        });
        // VictoriaMetrics stores decimals rounded to twelve digits.
        assert_stored(&snapshot, 2e-12, |name, tags, field| find(&stored, name, tags, field));
    }
}

/// Returns everything that was written to `db`.
fn export_database(victoria: &Server, db: &str) -> StoredFields {
    let selector = percent_encoded(&format!("{{db=\"{db}\"}}"));
    let (_, _) = victoria.http_request("GET", "/internal/force_flush", "", b"");
    let (status, body) =
        victoria.http_request("GET", &format!("/api/v1/export?match[]={selector}"), "", b"");
    assert_eq!(status, 200, "{body}");
    let mut stored = StoredFields::new();
    for line in body.lines() {
        let series: Json = serde_json::from_str(line).unwrap();
        let mut tags = BTreeMap::new();
        for (name, value) in series["metric"].as_object().unwrap() {
            tags.insert(name.clone(), value.as_str().unwrap().to_owned());
        }
        tags.remove("db");
        let full_name = tags.remove("__name__").unwrap();
        // VictoriaMetrics names a series `MEASUREMENT_FIELD`.
        let (name, field) = full_name.rsplit_once('_').unwrap();
        let value = series["values"].as_array().unwrap().last().unwrap().clone();
        let name = name.to_owned();
        stored.entry((name, tags)).or_default().insert(field.to_owned(), value);
    }
    stored
}
