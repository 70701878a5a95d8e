//! Tests the parsing of W3C `traceparent` headers, whose format is `version-trace-span-flags`.

use tachometer::facade::TraceContext;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const SPAN: &str = "00f067aa0ba902b7";

#[test]
fn headers_are_parsed_strictly() {
    let parse = |text: &str| TraceContext::from_traceparent(text);
    let context = parse(&format!("00-{TRACE}-{SPAN}-01")).unwrap();
    assert_eq!(context.trace_id, 0x4bf92f3577b34da6a3ce929d0e0e4736_u128.to_be_bytes());
    assert!(context.sampled);
    // Only the lowest bit of the flags means "sampled".
    let unsampled = parse(&format!("00-{TRACE}-{SPAN}-fe")).unwrap();
    assert!(!unsampled.sampled);
    // A version other than 00 may have more fields, which are ignored.
    let later_version = parse(&format!("cc-{TRACE}-{SPAN}-01-what-will-be"));
    assert_eq!(later_version, Some(context));
    assert_eq!(parse(&format!("cc-{TRACE}-{SPAN}-01")), Some(context));
    let zeros = "0".repeat(32);
    for invalid in [
        String::new(),
        format!("00-{TRACE}-{SPAN}-01-"),
        format!("00-{TRACE}-{SPAN}-01-more"),
        format!("cc-{TRACE}-{SPAN}-01more"),
        format!("ff-{TRACE}-{SPAN}-01"),
        format!("0-{TRACE}-{SPAN}-001"),
        format!("00-{TRACE}-{SPAN}-1"),
        format!("00-{TRACE}-{SPAN}-0g"),
        format!("00-{TRACE}_{SPAN}-01"),
        format!("00_{TRACE}-{SPAN}-01"),
        format!("00-{TRACE}-{SPAN}_01"),
        format!(" 00-{TRACE}-{SPAN}-01"),
        format!("00-{TRACE}-{SPAN}-01 "),
        format!("00-{}-{SPAN}-01", TRACE.to_uppercase()),
        format!("00-{zeros}-{SPAN}-01"),
        format!("00-{TRACE}-{}-01", &zeros[..16]),
        format!("00-{SPAN}-{TRACE}-01"),
        format!("00-é{}-{SPAN}-01", &TRACE[2..]),
    ] {
        assert_eq!(parse(&invalid), None, "{invalid:?}");
    }
}
