//! JSON snapshots that expand greatly when parsed, and snapshots with a byte order mark.

use std::time::Duration;
use tachometer::limits::{MAX_DECODED_BYTES, MAX_JSON_MEMBERS};
use tachometer::{
    Encoder, Engine, JsonEncoder, JsonSnapshot, JsonValue, ManualClock, Precision, Registry,
};

/// Returns a document with `copies` of a histogram that has a value in every power-of-two range.
/// Each copy expands to about 450 KB when it is parsed.
fn document(copies: usize) -> String {
    let registry = Registry::new();
    let wide = registry.metric("wide", "Wide.").precision(Precision::Three).histogram().unwrap();
    for bit in 0..63 {
        wide.record(1_u64 << bit);
    }
    let engine = Engine::builder().registry(&registry).own_metrics(false);
    let engine = engine.manual(&ManualClock::at(Duration::ZERO)).start().unwrap();
    let document = String::from_utf8(JsonEncoder::new().to_vec(&engine.refresh())).unwrap();
    let series = document.lines().find(|line| line.starts_with("{\"labels\"")).unwrap();
    let series = series.strip_suffix("]}],").unwrap();
    document.replace(series, &vec![series; copies].join(","))
}

#[test]
fn histograms_that_expand_beyond_the_limit_are_refused() {
    let error = JsonSnapshot::parse(document(2_000).as_bytes()).map(drop).unwrap_err().to_string();
    assert!(error.contains(&format!("expand to more than {MAX_DECODED_BYTES} bytes")), "{error}");
    assert!(error.contains("$.families[0].series["), "{error}");
}

/// The 100 histograms expand to about 45 MB, which is more than the parser keeps in its first pass.
#[test]
fn a_document_that_needs_two_passes_is_read_completely() {
    let snapshot = JsonSnapshot::parse(document(100).as_bytes()).unwrap();
    assert_eq!(snapshot.families[0].series.len(), 100);
    let JsonValue::Histogram(last) = &snapshot.families[0].series[99].value else { panic!() };
    assert_eq!((last.count(), last.max()), (63, Some(1 << 62)));
}

#[test]
fn a_series_with_too_many_labels_is_refused() {
    let labels: Vec<_> = (0..=MAX_JSON_MEMBERS).map(|at| format!("\"{at}\":\"\"")).collect();
    let document =
        document(1).replace("\"labels\":{", &format!("\"labels\":{{{}", labels.join(",")));
    let error = JsonSnapshot::parse(document.as_bytes()).map(drop).unwrap_err().to_string();
    assert!(error.contains(&format!("more than {MAX_JSON_MEMBERS} members")), "{error}");
}

#[test]
fn a_byte_order_mark_crlf_and_utf16_do_not_change_the_result() {
    let document = document(1);
    let windows = format!("\u{feff}{}", document.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let expected = JsonSnapshot::parse(document.as_bytes()).unwrap();
    assert_eq!(JsonSnapshot::parse(windows.as_bytes()).unwrap(), expected);
    assert_eq!(JsonSnapshot::parse(&utf16).unwrap(), expected);
}
