//! Parsing and encoding of URLs.

use tachometer_net::url::{Authority, Url, base64, percent_encode};

#[test]
fn valid_urls_round_trip() {
    for text in [
        "http://localhost:9091/metrics/job/a?x=1&y=%20",
        "http://[::1]:8428/api",
        "http://10.0.0.1:1/",
        "http://a.b-c_d:65535/?",
        "https://[::1]:8428/api",
    ] {
        let url = Url::parse(text).unwrap();
        assert_eq!(url.to_string(), text);
        assert_eq!(Url::parse(&url.to_string()), Ok(url));
    }
    assert_eq!(Url::parse("http://h").unwrap().to_string(), "http://h:80/");
    assert_eq!(Url::parse("https://h").unwrap().to_string(), "https://h:443/");
    assert_eq!(Url::parse("HTTP://h?q").unwrap().to_string(), "http://h:80/?q");
    for text in ["http://h/a?q", "https://[::443]/", "https://h:80/", "http://h:8080/"] {
        assert_eq!(Url::parse(text).unwrap().without_default_port(), text);
    }
}

#[test]
fn invalid_urls_get_specific_errors_without_secrets() {
    for (text, word) in [
        ("", "scheme"),
        ("localhost:9091", "scheme"),
        ("ftp://h/", "scheme"),
        ("http://", "host"),
        ("http://:80/", "host"),
        ("http://h:0/", "port"),
        ("http://h:65536/", "port"),
        ("http://h:+80/", "port"),
        ("http://h:/", "port"),
        ("http://::1/", "brackets"),
        ("http://[::1", "]"),
        ("http://[::1]80/", "port"),
        ("http://[x]:80/", "IPv6"),
        ("http://us\u{e9}r/", "byte 10"),
        ("http://h/a b", "percent"),
        ("http://h/a\r\nX: y", "percent"),
        ("http://h/#x", "fragment"),
        ("http://user:hunter2@h/", "credentials"),
    ] {
        let reason = Url::parse(text).unwrap_err();
        assert!(reason.contains(word) && !reason.contains("hunter2"), "{text}: {reason}");
    }
    assert!(Authority::parse("h").unwrap_err().contains("port"));
    assert!(Authority::parse("tcp://h:1").unwrap_err().contains("scheme"));
    let url = Url::parse("http://h/write?token=hunter2").unwrap();
    assert_eq!(format!("{url:?}"), "http://h:80/write?…");
}

#[test]
fn percent_and_base64_encoding_are_url_safe() {
    let mut out = String::new();
    percent_encode("a b/\u{e9}~", &mut out);
    assert_eq!(out, "a%20b%2F%C3%A9~");
    base64(&[0xFB, 0xFF], &mut out);
    assert_eq!(out, "a%20b%2F%C3%A9~-_8=");
}
