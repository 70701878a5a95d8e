//! A `static` handle cannot return an error on first use. If the registry rejects it, its updates
//! are counted in `tachometer_rejected_records_total`, and `Registry::rejected` lists the reason.
//! Other metrics are unaffected, however many handles are rejected.

use tachometer::limits::MAX_REJECTED;
use tachometer::{
    Counter, EnumFamily, Error, FamilyOf, Gauge, Histogram, Registry, Unit, UpDownCounter,
};
use test_support::run_isolated;
use test_support::{manual_engine_with_own_metrics, render_text, text_format};

tachometer::labels! {
    /// A label with fixed values.
    enum Color("color") { Red = "red", Blue = "blue" }
}

fn leaked(text: String) -> &'static str {
    Box::leak(text.into_boxed_str())
}

static GOOD: Counter = Counter::new("good_total", "A definition.");
static BAD_KIND: UpDownCounter = UpDownCounter::new("good_total", "Another definition.");
static BAD_NAME: Histogram = Histogram::new("9-bad", "Its name is wrong.");
static BAD_UNIT: UpDownCounter = UpDownCounter::new("bad_unit", "No suffix.").unit(Unit::Bytes);
static BAD_GAUGE: Gauge = Gauge::new("bad gauge", "A space.");
static BAD_ENUM: EnumFamily<Counter, Color> = EnumFamily::new("bad-enum", "A dash.");
static BAD_FAMILY: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("bad-family", "A dash.").keys(&["peer"]);
static BAD_LEVELS: FamilyOf<Gauge, [String; 1]> =
    FamilyOf::new("bad-levels", "A dash.").keys(&["peer"]);
static BY_PEER: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("by_peer_total", "By peer.").keys(&["peer"]);
static BY_NODE: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("by_peer_total", "By peer.").keys(&["node"]);

#[test]
fn a_rejected_static_handle_is_listed_and_its_updates_are_counted() {
    run_isolated(|| {
        let registry = Registry::global();
        let engine = manual_engine_with_own_metrics(registry);
        GOOD.add(1);
        BAD_KIND.add(20);
        BAD_KIND.clone().add(1);
        for value in 0..5 {
            BAD_NAME.record(value);
        }
        BAD_UNIT.add(4);
        BAD_GAUGE.set(8.0);
        BAD_ENUM.at(Color::Red).add(6);
        BAD_ENUM.at(Color::Blue).add(7);
        BAD_ENUM.handle(Color::Blue).add(1);
        BAD_FAMILY.at(["a"]).add(8);
        BAD_FAMILY.at(["b"]).add(9);
        BAD_FAMILY.handle(["c"]).add(1);
        BAD_LEVELS.at(["a"]).set(1.0);
        BY_PEER.at(["a"]).add(2);
        BY_NODE.at(["a"]).add(3);
        for error in [BAD_KIND.register().unwrap_err(), BY_NODE.register().unwrap_err()] {
            assert!(matches!(error, Error::Conflict { .. }), "register() gives the error itself");
        }
        let rejected = registry.rejected();
        let reason = |name: &str| {
            let rejection = rejected.iter().find(|r| r.name == name);
            rejection.unwrap_or_else(|| panic!("{name} is not in {rejected:?}")).error.to_string()
        };
        assert!(reason("good_total").contains("Another definition."));
        assert!(reason("9-bad").contains("'9' at byte 0"));
        assert!(reason("bad_unit").contains("_bytes"));
        assert!(reason("bad gauge").contains("' ' at byte 3"));
        assert!(reason("bad-enum").contains("'-' at byte 3"));
        assert!(reason("bad-family").contains("'-' at byte 3"));
        assert!(reason("by_peer_total").contains("[\"node\"]"));
        assert_eq!(rejected.len(), 8);
        engine.refresh();
        let now = engine.refresh();
        assert_eq!(now.counter("good_total").unwrap(), 1, "only its own");
        let missing = now.counter("9-bad").unwrap_err().to_string();
        assert!(missing.contains("refused") && missing.contains("'9' at byte 0"), "{missing}");
        assert_eq!(now.counter("by_peer_total").unwrap(), 2, "only its own");
        assert_eq!(now.gauge("tachometer_rejected_registrations").unwrap(), 8.0);
        let samples = text_format::parse(&render_text(&engine));
        // A counter reports the sum of its increments, and a histogram its number of values. An
        // up-down counter always reports 0.
        for (name, count) in [
            ("good_total", "0"),
            ("9-bad", "5"),
            ("bad_unit", "0"),
            ("bad-enum", "14"),
            ("bad-family", "18"),
            ("by_peer_total", "3"),
        ] {
            let labels = [("metric", name)];
            let reported =
                text_format::value(&samples, "tachometer_rejected_records_total", &labels);
            assert_eq!(reported, Some(count), "{name}");
            let reported = now.rejected_records().iter().find(|(n, _)| n == name).unwrap().1;
            assert_eq!(reported.to_string(), count, "{name}");
        }
    });
}

/// Records through `count` rejected handles of each type, and through two valid ones.
fn record_through_rejected_handles(count: usize) {
    let registry = Registry::global();
    let good = registry.counter("beside_total", "Beside them.").unwrap();
    let values = registry.histogram("beside", "Beside them.").unwrap();
    for index in 0..count {
        let name = |kind: &str| leaked(format!("refused {kind} {index}"));
        let counter = Counter::new(name("counter"), "Refused.");
        let gauge = Gauge::new(name("gauge"), "Refused.");
        let histogram = Histogram::new(name("histogram"), "Refused.");
        let colors: EnumFamily<Counter, Color> = EnumFamily::new(name("enum"), "Refused.");
        let sizes: EnumFamily<Histogram, Color> = EnumFamily::new(name("sizes"), "Refused.");
        let peers: FamilyOf<Counter, [String; 1]> =
            FamilyOf::new(name("family"), "Refused.").keys(&["peer"]);
        for round in 0..4 {
            counter.inc();
            gauge.set(1.0);
            histogram.record(1 << (round * 15));
            histogram.record(u64::MAX);
            colors.at(Color::Blue).inc();
            colors.handle(Color::Blue).inc();
            sizes.at(Color::Blue).record(5);
            sizes.handle(Color::Red).record(5);
            peers.at(["a"]).inc();
            peers.handle(["b"]).inc();
            let group = tachometer::group();
            group.add(&counter, 1);
            group.record(&histogram, 3);
            drop(group);
            histogram.start_sampled(std::num::NonZeroU32::MIN).stop();
            good.inc();
            values.record(100);
        }
        let copy = counter.clone();
        copy.inc();
    }
}

#[test]
fn rejections_beyond_the_listing_limit_are_still_counted() {
    run_isolated(|| {
        let engine = manual_engine_with_own_metrics(Registry::global());
        let handles = MAX_REJECTED as u64;
        record_through_rejected_handles(MAX_REJECTED);
        let now = engine.refresh();
        assert!(now.is_complete());
        assert_eq!(now.counter("beside_total").unwrap(), 4 * handles);
        let values = now.histogram("beside").unwrap();
        assert_eq!((values.count(), values.sum()), (4 * handles, u128::from(400 * handles)));
        assert_eq!((values.min(), values.max()), (Some(100), Some(100)));
        let listed = Registry::global().rejected().len();
        assert!((MAX_REJECTED..MAX_REJECTED + 4).contains(&listed), "{listed} are listed");
        // Every update is counted somewhere. For each set of handles, the counter has 9 updates,
        // the histogram has 16, the two enum families have 16 together, and the family has 8.
        // Updates of gauges are not counted.
        let counted: u64 = now.rejected_records().iter().map(|(_, count)| count).sum();
        assert_eq!(counted, (9 + 16 + 16 + 8) * handles);
        text_format::parse(&render_text(&engine));
        // Beyond the listing limit, rejected handles share their storage. A rejected gauge must not
        // store its value there, because that would corrupt the counts.
        let level: Gauge = Gauge::new("refused level", "Refused.");
        let levels: FamilyOf<Gauge, [String; 1]> =
            FamilyOf::new("refused levels", "Refused.").keys(&["peer"]);
        level.set(1e300);
        level.add(1.0);
        levels.at(["a"]).set(1e300);
        let now = engine.refresh();
        let after: u64 = now.rejected_records().iter().map(|(_, count)| count).sum();
        assert!((counted..=counted + 1).contains(&after), "{after} after {counted}");
        assert_eq!(now.counter("beside_total").unwrap(), 4 * handles);
    });
}

#[test]
fn registering_a_static_with_an_invalid_name_returns_the_error() {
    static COUNTER: Counter = Counter::new("bad-counter", "A dash.");
    static NAMELESS: Counter = Counter::new("", "No name.");
    static TYPED: FamilyOf<Counter, (u64, bool)> =
        FamilyOf::new("bad-typed", "A dash.").keys(&["peer", "ok"]);
    static BAD_LABEL: FamilyOf<Counter, [String; 1]> =
        FamilyOf::new("label_total", "A dash.").keys(&["bad-label"]);
    run_isolated(|| {
        for (name, result) in [
            ("bad-counter", COUNTER.register()),
            ("", NAMELESS.register()),
            ("9-bad", BAD_NAME.register()),
            ("bad_unit", BAD_UNIT.register()),
            ("bad gauge", BAD_GAUGE.register()),
            ("bad-enum", BAD_ENUM.register()),
            ("bad-family", BAD_FAMILY.register()),
            ("bad-typed", TYPED.register()),
            ("bad-label", BAD_LABEL.register()),
        ] {
            let is_named = matches!(
                &result,
                Err(Error::InvalidName { name: reported_name, .. }) if reported_name == name
            );
            assert!(is_named, "{name}: {result:?}");
        }
    });
}
