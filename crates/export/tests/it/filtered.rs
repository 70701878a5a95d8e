//! Pages of a part of a snapshot.

use std::time::Duration;
use tachometer_engine::{Engine, ManualClock, Registry, Snapshot};
use tachometer_export::{Encoder as _, OpenMetricsEncoder, TextEncoder};

#[test]
fn the_page_of_some_is_a_part_of_the_page_of_all() {
    let registry = Registry::new();
    for peer in ["a", "b", "c"] {
        let of = |name| registry.metric(name, "Help.").label("peer", peer);
        of("events_total").counter().unwrap().add(u64::from(peer.as_bytes()[0]));
        of("wait_seconds").histogram().unwrap().record(u64::from(peer.as_bytes()[0]));
        of("level").gauge().unwrap().set(0.5);
    }
    let wait = registry.metric("wait_seconds", "Help.").label("peer", "a").histogram().unwrap();
    wait.record_with_exemplar(5, [1; 16], [2; 8]);
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let all = engine.refresh();
    let page = |snapshot: &Snapshot| {
        let mut page = Vec::new();
        TextEncoder::new().encode(snapshot, &mut page);
        String::from_utf8(page).unwrap()
    };
    let whole = page(&all);
    let some =
        all.filtered(|name, labels| name != "level" && labels.iter().all(|(_, peer)| peer != "b"));
    assert_eq!((some.len(), some.generation()), (4, all.generation()));
    let wanted = |line: &&str| !line.contains("level") && !line.contains("\"b\"");
    let wanted: String = whole.lines().filter(wanted).flat_map(|line| [line, "\n"]).collect();
    assert_eq!(page(&some), wanted);
    assert_eq!(page(&all.filtered(|_, _| true)), whole);
    assert!(all.filtered(|_, _| false).is_empty());
    let waits = || some.select("wait_seconds", &[]).map(|series| series.exemplars().len());
    assert_eq!(Vec::from_iter(waits()), [1, 0]);
    let page = OpenMetricsEncoder::new().to_vec(&some);
    assert!(String::from_utf8(page).unwrap().contains("trace_id"));
    assert_eq!(some.counter("events_total"), Ok(u64::from(b'a' + b'c')));
}

#[test]
fn what_is_kept_has_its_exemplars() {
    let registry = Registry::new();
    for peer in ["a", "b"] {
        let wait = registry.metric("wait_seconds", "Help.").label("peer", peer);
        wait.histogram().unwrap().record_with_exemplar(7, [peer.as_bytes()[0]; 16], [1; 8]);
    }
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let some = engine.refresh().filtered(|_, labels| labels.iter().any(|label| label.1 == "b"));
    let series = some.series().next().unwrap();
    assert_eq!(series.exemplars()[0].trace_id, [b'b'; 16]);
    let page = OpenMetricsEncoder::new().to_vec(&some);
    assert!(String::from_utf8(page).unwrap().contains(&"62".repeat(16)));
}
