//! Which responses serve a canary's request.

use crate::server::serve;
use tachometer_net::client::{Failover, Method};
use tachometer_net::settings::Settings;
use tachometer_net::url::Url;
use test_support::loopback::WAIT_TIMEOUT;

/// Asks one server for each of `responses`, which continue after the status line of a success.
fn ask(responses: &[&[u8]], expected_text: Option<&str>) -> Result<(), String> {
    let mut urls = Vec::new();
    for response in responses {
        let address = serve([b"200 OK\r\n", *response].concat());
        urls.push(Url::parse(&format!("http://{address}")).unwrap());
    }
    let failover = Failover::new(&urls, &Settings::default(), expected_text.map(str::to_owned));
    failover.unwrap().send(&Method::GET, &[], WAIT_TIMEOUT)
}

#[test]
fn the_body_must_contain_the_expected_text() {
    let expected = Some("\"result\"");
    let (served, failed) = (b"\r\n{\"result\":1}", b"\r\n{\"error\":\"hunter2\"}");
    let chunked = b"Transfer-Encoding: chunked\r\n\r\n5\r\n\xff\"res\r\n4\r\nult\"\r\n0\r\n\r\n";
    assert_eq!(ask(&[served], expected), Ok(()));
    assert_eq!(ask(&[chunked], expected), Ok(()));
    assert_eq!(ask(&[failed], None), Ok(()));
    assert_eq!(ask(&[failed, served], expected), Ok(()));
    let error = ask(&[failed], expected).unwrap_err();
    assert!(
        error.ends_with(": status 200, but the body of 19 bytes lacks `expected_text`"),
        "{error}"
    );
    assert!(ask(&[b"X: \"result\"\r\n\r\n"], expected).is_err());
}

#[test]
fn a_failing_grpc_status_needs_no_setting() {
    assert_eq!(ask(&[b"grpc-status: 0\r\n\r\n"], None), Ok(()));
    for (header, reason) in [("Grpc-Status: 14", "14"), ("grpc-status: hunter2", "is not a number")]
    {
        let error = ask(&[format!("{header}\r\n\r\n").as_bytes()], None).unwrap_err();
        assert!(error.ends_with(&format!(": status 200, but grpc-status {reason}")), "{error}");
    }
}
