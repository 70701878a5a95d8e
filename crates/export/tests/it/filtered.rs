//! Encoding of filtered snapshots.

use std::time::Duration;
use tachometer_engine::{Engine, ManualClock, Registry, Snapshot};
use tachometer_export::{Encoder as _, OpenMetricsEncoder, TextEncoder};

#[test]
fn a_filtered_snapshot_encodes_to_a_subset_of_the_full_output() {
    let registry = Registry::new();
    for peer in ["a", "b", "c"] {
        let metric_for_peer = |name| registry.metric(name, "Help.").label("peer", peer);
        metric_for_peer("events_total").counter().unwrap().add(u64::from(peer.as_bytes()[0]));
        metric_for_peer("wait_seconds").histogram().unwrap().record(u64::from(peer.as_bytes()[0]));
        metric_for_peer("level").gauge().unwrap().set(0.5);
    }
    let wait = registry.metric("wait_seconds", "Help.").label("peer", "a").histogram().unwrap();
    wait.record_with_exemplar(5, [1; 16], [2; 8]);
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let unfiltered = engine.refresh();
    let encode_text = |snapshot: &Snapshot| {
        let mut body = Vec::new();
        TextEncoder::new().encode(snapshot, &mut body);
        String::from_utf8(body).unwrap()
    };
    let full_text = encode_text(&unfiltered);
    let subset = unfiltered
        .filtered(|name, labels| name != "level" && labels.iter().all(|(_, peer)| peer != "b"));
    // Two metrics remain, each with the peers `a` and `c`.
    assert_eq!((subset.len(), subset.generation()), (4, unfiltered.generation()));
    let is_kept = |line: &&str| !line.contains("level") && !line.contains("\"b\"");
    let expected: String =
        full_text.lines().filter(is_kept).flat_map(|line| [line, "\n"]).collect();
    assert_eq!(encode_text(&subset), expected);
    assert_eq!(encode_text(&unfiltered.filtered(|_, _| true)), full_text);
    assert!(unfiltered.filtered(|_, _| false).is_empty());
    let exemplar_counts =
        || subset.select("wait_seconds", &[]).map(|series| series.exemplars().len());
    assert_eq!(Vec::from_iter(exemplar_counts()), [1, 0]);
    let body = OpenMetricsEncoder::new().to_vec(&subset);
    assert!(String::from_utf8(body).unwrap().contains("trace_id"));
    assert_eq!(subset.counter("events_total"), Ok(u64::from(b'a' + b'c')));
}

#[test]
fn filtering_preserves_exemplars() {
    let registry = Registry::new();
    for peer in ["a", "b"] {
        let wait = registry.metric("wait_seconds", "Help.").label("peer", peer);
        wait.histogram().unwrap().record_with_exemplar(7, [peer.as_bytes()[0]; 16], [1; 8]);
    }
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let subset = engine.refresh().filtered(|_, labels| labels.iter().any(|label| label.1 == "b"));
    let series = subset.series().next().unwrap();
    assert_eq!(series.exemplars()[0].trace_id, [b'b'; 16]);
    let body = OpenMetricsEncoder::new().to_vec(&subset);
    // 62 is the byte `b` in hexadecimal.
    assert!(String::from_utf8(body).unwrap().contains(&"62".repeat(16)));
}
