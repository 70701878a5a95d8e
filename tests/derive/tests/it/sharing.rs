//! Label values share a series if, and only if, they have the same text.

use crate::{assert_logs, samples};
use renamed::{Counter, Engine, FamilyOf, Gauge, Labels, ManualClock, Metrics, Registry, Timing};
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::net::Ipv4Addr;
use std::time::Duration;
use test_support::counting::allocations;
use test_support::random::Random;
use test_support::{manual_engine, manual_engine_with_clock};

const EXPIRY: Duration = Duration::from_secs(60);

/// A registry with an engine whose clock the test controls.
struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
}

impl Fixture {
    fn new() -> Fixture {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = manual_engine_with_clock(&registry, &clock);
        Fixture { registry, clock, engine }
    }

    /// Takes enough snapshots to finish a removal, with `pause` before each.
    fn settle(&self, pause: Duration) {
        for _ in 0..5 {
            self.clock.advance(pause);
            self.engine.refresh();
        }
    }
}

/// Registers the family `events_total` with the label `key` of the type `$labels`.
macro_rules! events {
    ($registry:expr, $labels:ty, limit = $limit:expr) => {{
        #[derive(Metrics)]
        struct Events {
            #[metrics(labels = ["key"], limit = $limit, expire_after = EXPIRY)]
            events: FamilyOf<Counter, $labels>,
        }
        Events::register($registry).unwrap().events
    }};
}

/// One call of a `Hasher`.
#[derive(Clone, Debug)]
enum Field {
    Byte(u8),
    Word(u64),
    Wide(u128),
    /// A string that repeats one byte. Overlapping loads read such strings alike.
    Run(u8, usize),
}

/// A value of a generated type: it hashes as a struct with these fields would.
#[derive(Clone, Debug)]
struct Record(Vec<Field>);

impl Record {
    fn random(random: &mut Random) -> Record {
        let count = random.below(4);
        let fields = (0..count).map(|_| match (random.below(6), random.below(2)) {
            (0, bit) => Field::Byte(bit as u8),
            (1 | 2, bit) => Field::Word(bit),
            (3, bit) => Field::Wide(bit.into()),
            (4, 0) => Field::Run(0, 0),
            (_, bit) => Field::Run(bit as u8, [1, 2, 3, 17, 18][random.below(5) as usize]),
        });
        Record(fields.collect())
    }
}

impl Hash for Record {
    fn hash<H: Hasher>(&self, state: &mut H) {
        for field in &self.0 {
            match *field {
                Field::Byte(number) => number.hash(state),
                Field::Word(number) => number.hash(state),
                Field::Wide(number) => number.hash(state),
                Field::Run(byte, len) => char::from(byte).to_string().repeat(len).hash(state),
            }
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

/// Declares a type that is one label, hashes like `$inner`, and is displayed as `$text`.
macro_rules! label {
    ($name:ident($value:ident: $inner:ty) => $text:expr) => {
        #[derive(Labels, Hash, Clone)]
        struct $name($inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let $value = &self.0;
                f.write_str(&$text)
            }
        }
    };
}
label!(Plain(record: Record) => record.to_string());
label!(Prefixed(record: Record) => format!("p{record}"));
label!(Peer(id: u64) => id.to_string());
label!(Volume(id: u64) => format!("volume-{id}"));
label!(Status(code: u16) => format!("{}xx", code / 100));

#[derive(Labels, Clone, Copy)]
enum Disk {
    Full,
    Slow,
}

#[derive(Labels, Clone, Copy)]
enum Net {
    Refused,
    Slow,
}

/// The field's type does not derive `Labels`.
#[derive(Labels, Clone)]
struct Foreign {
    key: Record,
}

#[derive(Labels, Clone)]
struct MaybeForeign<'a> {
    key: Option<&'a Record>,
}

#[derive(Clone, Copy)]
enum Action {
    Add,
    AddThroughHandle,
    Remove,
    Forget,
}

/// Applies `action` to the series of `labels`, and to the `expected` counts by text.
fn apply<'a, L: Labels>(
    family: &'a FamilyOf<Counter, L>,
    labels: L::Values<'a>,
    text: String,
    action: Action,
    expected: &mut BTreeMap<String, u64>,
) {
    match action {
        Action::Add => family.at(labels).inc(),
        Action::AddThroughHandle => family.handle(labels).inc(),
        Action::Remove => assert_eq!(family.remove(labels), expected.contains_key(&text), "{text}"),
        Action::Forget => family.forget("key", &text),
    }
    match action {
        Action::Add | Action::AddThroughHandle => *expected.entry(text).or_default() += 1,
        Action::Remove | Action::Forget => drop(expected.remove(&text)),
    }
}

fn text_of(value: Option<impl fmt::Display>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

#[test]
#[ignore = "slow"]
fn label_types_on_one_name_agree_with_a_map_keyed_by_text() {
    let fixture = Fixture::new();
    macro_rules! families {
        ($($name:ident: $labels:ty),+) => {
            $(let $name = events!(&fixture.registry, $labels, limit = 5_000);)+
        };
    }
    families!(plain: Plain, prefixed: Prefixed, foreign: Foreign, maybe: MaybeForeign<'static>);
    families!(peer: Peer, volume: Option<Volume>, status: Status, wide: u128, address: Ipv4Addr);
    families!(disk: Option<Disk>, net: Option<Net>, signed: Option<i64>, unsigned: Option<u64>);
    families!(string: Option<String>, nested: Option<Option<bool>>, letter: char);

    let (mut random, mut expected) = (Random::new(1), BTreeMap::new());
    for round in 0..30 {
        for _ in 0..200 {
            let action = match random.below(40) {
                0 => Action::Forget,
                1 | 2 => Action::Remove,
                3..10 => Action::AddThroughHandle,
                _ => Action::Add,
            };
            macro_rules! apply {
                ($family:ident, $labels:expr, $text:expr) => {{
                    let text = $text;
                    apply(&$family, $labels, text, action, &mut expected)
                }};
            }
            let record = Record::random(&mut random);
            let number = [0, 1, 49, 200, 204, u64::MAX][random.below(6) as usize];
            let bit = random.below(2) as usize;
            let is_some = random.below(4) > 0;
            match random.below(20) {
                0..4 => apply!(plain, Plain(record), record.to_string()),
                4 | 5 => apply!(prefixed, Prefixed(record), format!("p{record}")),
                6 => apply!(foreign, Foreign { key: record }, record.to_string()),
                7 => {
                    let key = is_some.then_some(&record);
                    apply!(maybe, MaybeForeign { key }, text_of(key));
                }
                8 => apply!(peer, Peer(number), number.to_string()),
                9 => {
                    let key = is_some.then_some(Volume(number));
                    apply!(volume, key, text_of(key.as_ref()));
                }
                10 => apply!(status, Status(number as u16), Status(number as u16).to_string()),
                11 => apply!(wide, number.into(), number.to_string()),
                12 => {
                    let key = Ipv4Addr::from(number as u32);
                    apply!(address, key, key.to_string());
                }
                13 => {
                    let text = text_of(is_some.then_some(["full", "slow"][bit]));
                    apply!(disk, is_some.then_some([Disk::Full, Disk::Slow][bit]), text);
                }
                14 => {
                    let text = text_of(is_some.then_some(["refused", "slow"][bit]));
                    apply!(net, is_some.then_some([Net::Refused, Net::Slow][bit]), text);
                }
                15 => {
                    let key = is_some.then_some(number as i64);
                    apply!(signed, key, text_of(key));
                }
                16 => {
                    let key = is_some.then_some(number);
                    apply!(unsigned, key, text_of(key));
                }
                17 => {
                    let texts = [String::new(), number.to_string()];
                    let key = is_some.then_some(texts[bit].as_str());
                    apply!(string, key, text_of(key));
                }
                18 => {
                    let key = is_some.then_some((number < 200).then_some(bit == 1));
                    apply!(nested, key, text_of(key.flatten()));
                }
                _ => apply!(letter, ['0', '1'][bit], bit.to_string()),
            }
            if matches!(action, Action::Remove | Action::Forget) {
                fixture.settle(Duration::ZERO);
            }
        }
        let mut lines = Vec::from_iter(expected.iter().map(|(text, count)| match text.as_str() {
            "" => format!("events_total {count}"),
            _ => format!("events_total{{key=\"{text}\"}} {count}"),
        }));
        lines.sort();
        assert_eq!(samples(&fixture.engine), lines, "round {round}");
        match round % 10 {
            4 => plain.clear(),
            9 => {}
            _ => continue,
        }
        fixture.settle(EXPIRY);
        expected.clear();
        assert_eq!(samples(&fixture.engine), [""; 0], "round {round}");
    }
}

#[test]
fn values_of_one_type_differ_in_the_lengths_or_the_widths_of_their_fields() {
    let registry = Registry::new();
    let events = events!(&registry, Plain, limit = 5_000);
    let mut count = 0;
    for first in 0..100 {
        let (first, run) = (Field::Run(b'a', first), |len| Field::Run(0, len));
        for rest in [
            vec![run(1), run(2)],
            vec![run(2), run(1)],
            vec![Field::Wide(1), Field::Word(2), Field::Word(0)],
            vec![Field::Word(2), Field::Word(0), Field::Wide(1)],
        ] {
            events.at(Plain(Record([vec![first.clone()], rest].concat()))).inc();
            count += 1;
        }
    }
    assert_eq!(samples(&manual_engine(&registry)).len(), count);
}

#[test]
fn two_types_with_the_same_texts_reach_all_series_of_a_full_family() {
    label!(OtherPeer(id: u64) => id.to_string());
    assert_logs(&["merged into the series overflow"], || {
        let registry = Registry::new();
        let first = events!(&registry, Peer, limit = 2);
        (0..3).for_each(|id| first.at(Peer(id)).inc());
        let second = events!(&registry, OtherPeer, limit = 2);
        for id in [3, 0, 4, 1, 5] {
            second.at(OtherPeer(id)).add(10);
        }
        assert_eq!(allocations(|| second.at(OtherPeer(1)).add(100)), 0);
        let expected = [
            r#"events_total{key="0"} 11"#,
            r#"events_total{key="1"} 111"#,
            r#"events_total{overflow="true"} 31"#,
        ];
        assert_eq!(samples(&manual_engine(&registry)), expected);
    });
}

#[test]
fn a_shared_series_expires_and_frees_its_room() {
    let fixture = Fixture::new();
    let events = events!(&fixture.registry, Status, limit = 4);
    for code in [200, 204, 403, 404, 201] {
        events.at(Status(code)).inc();
    }
    let overflow = r#"events_total{overflow="true"} 1"#;
    let handle = events.handle(Status(404));
    fixture.settle(EXPIRY);
    assert_eq!(samples(&fixture.engine), [r#"events_total{key="4xx"} 2"#, overflow]);
    drop(handle);
    fixture.settle(EXPIRY);
    for code in [500, 501, 502, 503] {
        events.at(Status(code)).inc();
    }
    assert_eq!(samples(&fixture.engine), [r#"events_total{key="5xx"} 4"#, overflow]);
}

#[derive(Metrics)]
struct Responses {
    #[metrics(expire_after = EXPIRY)]
    size: FamilyOf<Gauge, Status>,
    #[metrics(expire_after = EXPIRY)]
    wait: FamilyOf<Timing, Status>,
}

#[test]
fn a_shared_gauge_stays_while_any_of_its_values_is_set() {
    let fixture = Fixture::new();
    let size = Responses::register(&fixture.registry).unwrap().size;
    size.handle(Status(200)).set(1.0);
    size.at(Status(204)).set(2.0);
    for _ in 0..6 {
        size.at(Status(204)).add(1.0);
        fixture.clock.advance(EXPIRY);
        fixture.engine.refresh();
    }
    assert_eq!(samples(&fixture.engine), [r#"size{status="2xx"} 8"#]);
    size.at(Status(204)).set(3.0);
    size.forget("status", "2xx");
    fixture.settle(Duration::ZERO);
    assert_eq!(samples(&fixture.engine), [""; 0]);
}

#[test]
fn a_stopwatch_does_not_bring_back_a_series_that_another_value_removed() {
    let fixture = Fixture::new();
    let wait = Responses::register(&fixture.registry).unwrap().wait;
    for code in [200, 204] {
        wait.at(Status(code)).record(Duration::ZERO);
    }
    let stopwatch = wait.at(Status(204)).start();
    assert!(wait.remove(Status(200)));
    stopwatch.stop();
    fixture.settle(Duration::ZERO);
    assert_eq!(samples(&fixture.engine), [""; 0]);
}

#[test]
fn a_lookup_of_any_value_cancels_the_expiry_of_a_shared_series() {
    for code in [200, 204] {
        let fixture = Fixture::new();
        let events = events!(&fixture.registry, Status, limit = 10);
        events.at(Status(200)).inc();
        events.at(Status(204)).inc();
        // Adding zero changes no count, so only the lease shows that the series is in use.
        for _ in 0..6 {
            fixture.clock.advance(EXPIRY);
            fixture.engine.refresh();
            events.at(Status(code)).add(0);
        }
        events.at(Status(200)).inc();
        events.at(Status(204)).inc();
        assert_eq!(samples(&fixture.engine), [r#"events_total{key="2xx"} 4"#]);
    }
}
