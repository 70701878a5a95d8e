//! Tests the parser with which other tests read the Prometheus text format.

use test_support::text_format::{histograms, parse_scaled, read};

#[test]
fn parses_the_documented_example() {
    let body = r#"# HELP http_requests_total The total number of HTTP requests.
# TYPE http_requests_total counter
http_requests_total{method="post",code="200"} 1027 1395066363000
http_requests_total{method="post",code="400"}    3 1395066363000

# Escaping in label values:
msdos_file_access_time_seconds{path="C:\\DIR\\FILE.TXT",error="Cannot find file:\n\"FILE.TXT\""} 1.458255915e9

# Minimalistic line:
metric_without_timestamp_and_labels 12.47

# A weird metric from before the epoch:
something_weird{problem="division by zero"} +Inf -3982045

# HELP http_request_duration_seconds A histogram of the request duration.
# TYPE http_request_duration_seconds histogram
http_request_duration_seconds_bucket{le="0.05"} 24054
http_request_duration_seconds_bucket{le="1"} 133988
http_request_duration_seconds_bucket{le="+Inf"} 144320
http_request_duration_seconds_sum 53423
http_request_duration_seconds_count 144320
"#;
    let families = read(body.as_bytes()).unwrap();
    let names: Vec<_> = families.iter().map(|family| family.name.as_str()).collect();
    assert_eq!(names[0], "http_requests_total");
    assert_eq!(families[0].samples[1].value, "3");
    assert_eq!(families[1].samples[0].labels[0].1, "C:\\DIR\\FILE.TXT");
    assert_eq!(families[1].samples[0].labels[1].1, "Cannot find file:\n\"FILE.TXT\"");
    assert_eq!(histograms(&families[4]).unwrap()[0].buckets[1], (1.0, 133988));
}

#[test]
fn rejects_invalid_input() {
    for body in [
        "a 1",
        "a{b=\"\\x\"} 1\n",
        "a{b=\"1\",b=\"2\"} 1\n",
        "a{b=\"1\"c=\"2\"} 1\n",
        "a 1\na 2\n",
        "a 1\nb 1\na{x=\"\"} 1\n",
        "a x\n",
        "a inf\n",
        "1a 1\n",
        "a 1 2 3\n",
        "# TYPE a counter\n# TYPE a counter\n",
        "# TYPE a number\n",
        "a 1\n# TYPE a counter\n",
        "# HELP a \\\"\n",
        "# TYPE h histogram\nh_bucket{le=\"+Inf\"} 1\nh_sum 1\nh_count 2\n",
        "# TYPE h histogram\nh_bucket{le=\"2\"} 1\nh_bucket{le=\"1\"} 1\nh_bucket{le=\"+Inf\"} 1\nh_sum 1\nh_count 1\n",
        "# TYPE h histogram\nh_bucket{le=\"1\"} 2\nh_bucket{le=\"+Inf\"} 1\nh_sum 1\nh_count 1\n",
        "# TYPE h histogram\nh_bucket{le=\"+Inf\"} 1\nh_count 1\n",
    ] {
        assert!(read(body.as_bytes()).is_err(), "{body}");
    }
}

#[test]
fn decimals_are_parsed_exactly() {
    assert_eq!(parse_scaled("1.5", 1_000_000_000), Some(1_500_000_000));
    assert_eq!(parse_scaled("-0.000000001", 1_000_000_000), Some(-1));
    assert_eq!(parse_scaled("7", 1), Some(7));
    assert_eq!(parse_scaled("7.5", 1), None);
    assert_eq!(parse_scaled("1e5", 1), None);
}
