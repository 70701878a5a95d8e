//! A `static` handle cannot return an error on first use. If the registry rejects it, its updates
//! are counted in `tachometer_rejected_records_total`, and `Registry::rejected` lists the reason.
//! Other metrics are unaffected, however many handles are rejected.

use tachometer::limits::MAX_REJECTED;
use tachometer::{
    Counter, EnumFamily, Error, FamilyOf, Gauge, Histogram, Registry, Unit, UpDownCounter,
};
use test_support::{manual_engine_with_own_metrics, render_text, text_format};
use test_support::{occupy_name, run_isolated};

tachometer::labels! {
    /// A label with fixed values.
    enum Color("color") { Red = "red", Blue = "blue" }
}

fn occupied(name: String) -> &'static str {
    occupy_name(&name);
    name.leak()
}

const TAKEN: [&str; 5] = ["bad_name", "bad_gauge", "bad_enum", "bad_family", "bad_levels"];

static GOOD: Counter = Counter::new("good_total", "A definition.");
static BAD_KIND: UpDownCounter = UpDownCounter::new("good_total", "Another definition.");
static BAD_NAME: Histogram = Histogram::new("bad_name", "Taken.");
static BAD_UNIT: UpDownCounter =
    UpDownCounter::new("bad_unit", "No suffix.").unit(Unit::Nanoseconds);
static BAD_GAUGE: Gauge = Gauge::new("bad_gauge", "Taken.");
static BAD_ENUM: EnumFamily<Counter, Color> = EnumFamily::new("bad_enum", "Taken.");
static BAD_FAMILY: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("bad_family", "Taken.").keys(&["peer"]);
static BAD_LEVELS: FamilyOf<Gauge, [String; 1]> =
    FamilyOf::new("bad_levels", "Taken.").keys(&["peer"]);
static BY_PEER: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("by_peer_total", "By peer.").keys(&["peer"]);
static BY_NODE: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("by_peer_total", "By peer.").keys(&["node"]);

#[test]
fn a_rejected_static_handle_is_listed_and_its_updates_are_counted() {
    run_isolated(|| {
        let registry = Registry::global();
        let engine = manual_engine_with_own_metrics(registry);
        TAKEN.into_iter().for_each(occupy_name);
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
        assert!(reason("bad_unit").contains("_seconds"));
        for name in TAKEN {
            assert!(reason(name).contains("Occupies the name."));
        }
        assert!(reason("by_peer_total").contains("[\"node\"]"));
        assert_eq!(rejected.len(), 8);
        engine.refresh();
        let now = engine.refresh();
        assert_eq!(now.counter("good_total").unwrap(), 1, "only its own");
        let missing = now.counter("bad_name").unwrap_err().to_string();
        assert!(missing.contains("refused") && missing.contains("Occupies"), "{missing}");
        assert_eq!(now.counter("by_peer_total").unwrap(), 2, "only its own");
        assert_eq!(now.gauge("tachometer_rejected_registrations").unwrap(), 8.0);
        let samples = text_format::parse(&render_text(&engine));
        // A counter reports the sum of its increments, and a histogram its number of values. An
        // up-down counter always reports 0.
        for (name, count) in [
            ("good_total", "0"),
            ("bad_name", "5"),
            ("bad_unit", "0"),
            ("bad_enum", "14"),
            ("bad_family", "18"),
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
        let name = |kind: &str| occupied(format!("refused_{kind}_{index}"));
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
            histogram.record(1_u64 << (round * 15));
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
        let level: Gauge = Gauge::new(occupied("level".to_owned()), "Refused.");
        let levels: FamilyOf<Gauge, [String; 1]> =
            FamilyOf::new(occupied("levels".to_owned()), "Refused.").keys(&["peer"]);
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
fn a_family_without_keys_exports_its_updates_and_logs_the_mistake() {
    static JOBS: FamilyOf<Counter, (&str, u8)> = FamilyOf::new("jobs_total", "Jobs.");
    let stderr = test_support::process::isolated_stderr(|| {
        assert!(matches!(JOBS.register(), Err(Error::InvalidSetting { setting: "keys", .. })));
        JOBS.at(("mail", 7)).inc();
        let text = render_text(&manual_engine_with_own_metrics(Registry::global()));
        assert!(text.contains(r#"jobs_total{label_1="mail",label_2="7"} 1"#), "{text}");
    });
    assert!(stderr.is_none_or(|stderr| stderr.contains("does not name its labels")));
}
