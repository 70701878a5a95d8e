//! Families with typed labels.

use std::time::Duration;
use tachometer::{
    Counter, Displayed, Engine, Error, FamilyOf, Gauge, Histogram, LabelEnum, Labels, ManualClock,
    Registry, Unit, bundle, group, labels,
};
use test_support::counting::allocations;
use test_support::{manual_engine, manual_engine_with_clock, render_text, run_isolated};

labels! { enum Kind("kind") { Vote = "vote", Append = "append" } }

/// An enum that is declared outside `labels!`, and whose discriminants are not its label indices.
#[derive(Clone, Copy)]
enum ExternalEnum {
    Low = 7,
    High = 3,
}
labels! { impl ExternalEnum("level") { High = "high", Low = "low" } }

fn counters<L: Labels>(registry: &Registry, keys: &[&str]) -> FamilyOf<Counter, L> {
    registry.metric("sent_total", "Messages.").keys(keys).family_of().unwrap()
}

/// Takes a snapshot, and returns its sample lines in the text format.
fn lines(engine: &Engine) -> Vec<String> {
    render_text(engine).lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

#[test]
fn each_type_is_exported_as_its_text() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    type AllLabelTypes = (u64, i8, bool, Kind, ExternalEnum, &'static str);
    let sent = counters::<AllLabelTypes>(&registry, &["a", "b", "c", "d", "e", "f"]);
    let long = String::from("a value of more than 15 bytes");
    for _ in 0..2 {
        sent.at((u64::MAX, i8::MIN, true, Kind::Append, ExternalEnum::Low, &long)).inc();
        sent.at((0, 5, false, Kind::Vote, ExternalEnum::High, "")).add(10);
    }
    assert_eq!(
        lines(&engine),
        [
            r#"sent_total{a="0",b="5",c="false",d="vote",e="high"} 20"#,
            r#"sent_total{a="18446744073709551615",b="-128",c="true",d="append",e="low",f="a value of more than 15 bytes"} 2"#,
        ]
    );
}

#[test]
fn updating_an_existing_series_does_not_allocate() {
    run_isolated(|| {
        static LATENCY: FamilyOf<Histogram, (u64, Kind, &str)> =
            FamilyOf::new("latency_seconds", "Latency.")
                .keys(&["peer", "kind", "zone"])
                .unit(Unit::Nanoseconds);
        let engine = manual_engine(Registry::global());
        drop(LATENCY.handle((2, Kind::Vote, "north")));
        tachometer::prepare_thread().unwrap();
        for _ in 0..2 {
            let series = || LATENCY.at((2, Kind::Vote, "north"));
            let record = || {
                series().record(5);
                series().time(|| ());
                let _group = group();
                series().record(7);
            };
            assert_eq!(allocations(record), 0);
            engine.refresh();
        }
        assert_eq!(engine.refresh().histogram("latency_seconds").unwrap().count(), 6);
    });
}

#[test]
fn series_are_removed_by_value_by_text_and_by_expiry() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let engine = manual_engine_with_clock(&registry, &clock);
    let metric = registry.metric("sent_total", "Messages.").expire_after(Duration::from_secs(60));
    let sent: FamilyOf<Counter, (i32, Kind)> = metric.keys(["peer", "kind"]).family_of().unwrap();
    let lines_after_removals = || {
        for _ in 0..5 {
            drop(engine.refresh());
        }
        lines(&engine)
    };
    for values in [(-1, Kind::Vote), (1, Kind::Vote), (2, Kind::Append), (3, Kind::Vote)] {
        sent.at(values).inc();
    }
    drop(sent.member((4, Kind::Vote)));
    assert!(sent.remove((3, Kind::Vote)) && !sent.remove((1, Kind::Append)));
    // `forget` compares the exported text, so "+1" and the variant index "0" match nothing.
    for (label, value) in [("peer", "-1"), ("kind", "append"), ("peer", "+1"), ("kind", "0")] {
        sent.forget(label, value);
    }
    assert_eq!(lines_after_removals(), [r#"sent_total{kind="vote",peer="1"} 1"#]);
    clock.advance(Duration::from_secs(61));
    assert_eq!(lines_after_removals(), [""; 0]);
}

#[test]
fn a_series_that_was_registered_by_its_text_is_shared_until_it_ends() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let plain = registry.metric("sent_total", "Messages.").label("peer", "7").counter().unwrap();
    let sent = counters::<u16>(&registry, &["peer"]);
    plain.inc();
    sent.at(7).add(2);
    assert_eq!(lines(&engine), [r#"sent_total{peer="7"} 3"#]);
    plain.unregister();
    engine.refresh();
    sent.at(7).add(4);
    assert_eq!(lines(&engine), [r#"sent_total{peer="7"} 4"#]);
}

/// A label with an unchecked index. Unless `DISTINCT` is set, both its values have the same text.
#[derive(Clone, Copy)]
struct Index<const DISTINCT: bool>(usize);

impl<const DISTINCT: bool> LabelEnum for Index<DISTINCT> {
    const NAME: &'static str = "index";
    const VALUES: &'static [&'static str] = &["a", if DISTINCT { "b" } else { "a" }];
    const ALL: &'static [Self] = &[Index(0), Index(1)];
    fn index(self) -> usize {
        self.0
    }
}

#[test]
fn excess_or_invalid_values_go_to_the_overflow_series() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let metric = registry.metric("sent_total", "Messages.").limit(1);
    let sent: FamilyOf<Counter, Index<true>> = metric.keys(["index"]).family_of().unwrap();
    // Index 2 is out of range, index 1 takes the only series, and index 0 exceeds the limit.
    for (index, n) in [(2, 1), (1, 2), (0, 4)] {
        sent.at(Index(index)).add(n);
    }
    assert_eq!(
        lines(&engine),
        [
            r#"sent_total{index="a",overflow="true"} 4"#,
            r#"sent_total{index="b"} 2"#,
            r#"sent_total{overflow="true"} 1"#
        ]
    );
}

#[test]
fn ambiguous_or_conflicting_types_are_refused() {
    let registry = Registry::new();
    let metric = || registry.metric("sent_total", "Messages.");
    let error = metric().keys(["peer"]).family_of::<Counter, Index<false>>().unwrap_err();
    assert!(error.to_string().contains(r#"two variants of the label "peer" are called "a""#));

    counters::<u64>(&registry, &["peer"]).at(1).inc();
    counters::<u8>(&registry, &["peer"]).at(1).inc();
    let signed = metric().keys(["peer"]).family_of::<Counter, i64>();
    assert!(matches!(signed, Err(Error::Conflict { .. })));
    assert!(matches!(
        metric().keys(["peer"]).family_of::<Counter, [String; 1]>(),
        Err(Error::Conflict { .. })
    ));
    assert_eq!(lines(&manual_engine(&registry)), [r#"sent_total{peer="1"} 2"#]);
}

#[test]
fn a_bundle_can_have_a_typed_family() {
    bundle! {
        struct Peers("peer_") {
            /// Entries that a peer lacks.
            lag: FamilyOf<Gauge, (u64, bool)> = "lag", keys(["peer", "voter"]);
        }
    }
    let registry = Registry::new();
    let (engine, peers) = (manual_engine(&registry), Peers::register(&registry).unwrap());
    peers.lag.at((1, true)).set(3.0);
    peers.lag.at((2, false)).set(4.0);
    peers.forget("voter", "false");
    for _ in 0..5 {
        drop(engine.refresh());
    }
    assert_eq!(lines(&engine), [r#"peer_lag{peer="1",voter="true"} 3"#]);
}

#[test]
fn each_form_of_string_labels_selects_the_same_series() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let keys = &["peer", "kind"];
    let by_array = counters::<[&str; 2]>(&registry, keys);
    let by_tuple = counters::<(String, &str)>(&registry, keys);
    let by_slice = counters::<Vec<String>>(&registry, keys);
    for len in 1..60 {
        let peer = "p".repeat(len);
        by_array.at([&peer, "vote"]).inc();
        by_tuple.at((&peer, "vote")).add(2);
        by_slice.at(&[&peer, "vote"]).add(4);
        by_slice.handle(&[&peer, "vote"]).add(8);
        let labels = [("peer", &*peer), ("kind", "vote")];
        assert_eq!(engine.refresh().counter_with("sent_total", &labels), Ok(15));
    }
}

#[test]
fn the_number_of_labels_can_come_from_run_time() {
    for count in [0, 1, 8, 9, 20] {
        let registry = Registry::new();
        let names = Vec::from_iter((0..count).map(|index| format!("label_{index}")));
        let values = Vec::from_iter(names.iter().map(|name| &name[6..]));
        let sent: FamilyOf<Counter, Vec<String>> =
            registry.metric("sent_total", "Messages.").keys(&names).family_of().unwrap();
        sent.at(&values).inc();
        if count <= 8 {
            assert_eq!(allocations(|| sent.at(&values).add(2)), 0);
        } else {
            sent.at(&values).add(2);
        }
        sent.at(&[&values[..], &["one too many"]].concat()).add(4);

        let now = manual_engine(&registry).refresh();
        let labels = Vec::from_iter(names.iter().map(String::as_str).zip(values.iter().copied()));
        assert_eq!((now.len(), sent.at(&values).value()), (2, 3), "{count} labels");
        assert_eq!(now.counter_with("sent_total", &[("overflow", "true")]), Ok(4));
        assert!(count == 0 || now.counter_with("sent_total", &labels) == Ok(3));
    }
}

#[test]
fn an_array_needs_one_name_for_each_label() {
    let registry = Registry::new();
    let metric = || registry.metric("sent_total", "Messages.").keys(["peer"]);
    let error = metric().family_of::<Counter, [String; 2]>().unwrap_err().to_string();
    assert!(error.contains("sent_total has 2 labels, not 1"), "{error}");
    assert!(metric().family_of::<Counter, [String; 0]>().is_err());
}

#[test]
fn any_type_with_hash_and_display_is_a_label_alone_or_in_a_tuple() {
    #[derive(Hash)]
    struct PeerId(Vec<u8>);

    impl std::fmt::Display for PeerId {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(f, "peer-{}", self.0[0])
        }
    }

    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let sent = counters::<Displayed<PeerId>>(&registry, &["peer"]);
    let lost: FamilyOf<Counter, (Displayed<PeerId>, Kind, &str)> =
        registry.metric("lost_total", "Lost.").keys(["peer", "kind", "why"]).family_of().unwrap();
    let (first, second) = (PeerId(vec![1]), PeerId(vec![2]));
    sent.at(&first).inc();
    sent.at(&second).add(2);
    lost.at((&second, Kind::Vote, &String::from("late"))).add(4);
    assert_eq!(allocations(|| sent.at(&second).inc()), 0);
    assert!(sent.remove(&first));
    engine.refresh();
    assert_eq!(
        lines(&engine),
        [r#"lost_total{kind="vote",peer="peer-2",why="late"} 4"#, r#"sent_total{peer="peer-2"} 3"#]
    );
}

/// `fork` waits for busy threads, so it would wait for whatever the `Display` waits for.
#[test]
fn a_label_is_formatted_while_the_thread_is_not_busy() {
    #[derive(Hash)]
    struct Peer(u8);
    impl std::fmt::Display for Peer {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            assert!(tachometer_kernel::sync::reentrancy::Busy::begin().is_some());
            self.0.fmt(f)
        }
    }
    let registry = Registry::new();
    let calls: FamilyOf<tachometer::Timing, tachometer::Displayed<Peer>> =
        registry.metric("calls", "Calls.").keys(["peer"]).family_of().unwrap();
    calls.at(&Peer(1)).record(std::time::Duration::ZERO);
    calls.at(&Peer(2)).start().stop();
    calls.at(&Peer(3)).start_owned().stop();
    drop(calls.handle(&Peer(4)));
    assert_eq!((calls.at(&Peer(5)).count(), manual_engine(&registry).refresh().len()), (0, 4));
}
