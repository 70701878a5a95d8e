//! Registry defaults for histogram precision and family limits, which must be set before they are
//! first needed.

use std::time::Duration;
use tachometer::{
    Counter, Engine, EnumFamily, Error, FamilyOf, Histogram, ManualClock, Precision, Registry,
    RegistrySettings, Snapshot,
};
use test_support::run_isolated;

tachometer::labels! { enum Side("side") { Left = "left", Right = "right" } }

static PLAIN: Histogram = Histogram::new("settings_plain", "Default precision.");
static EXPLICIT: Histogram =
    Histogram::new("settings_own", "Explicit precision.").precision(Precision::Three);
static OVERRIDDEN: Histogram =
    Histogram::new("settings_named", "Is overruled.").precision(Precision::Three);
static SIDES: EnumFamily<Histogram, Side> = EnumFamily::new("settings_sides", "By side.");
static PEERS: FamilyOf<Histogram, [String; 1]> =
    FamilyOf::new("settings_peers", "By peer.").keys(&["peer"]);
static DEFAULT_LIMIT: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("settings_few_total", "By peer.").keys(&["peer"]);
static EXPLICIT_LIMIT: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("settings_some_total", "By peer.").keys(&["peer"]).limit(3);

fn snapshot(registry: &Registry) -> std::sync::Arc<Snapshot> {
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(registry).own_metrics(false).manual(&clock);
    engine.start().unwrap().refresh()
}

/// Uses the global registry, whose settings are process-wide.
#[test]
fn statics_use_the_settings_of_the_global_registry() {
    run_isolated(|| {
        let settings = RegistrySettings::new()
            .precision(Precision::One)
            .precision_of("settings_named", Precision::Two)
            .family_limit(2);
        Registry::global().configure(settings.clone()).unwrap();
        // Any of these threads may register the metrics. The values are spread widely enough to
        // distinguish the precisions.
        std::thread::scope(|scope| {
            for thread in 0..8_u64 {
                scope.spawn(move || {
                    for value in (1..2_000).map(|at| at * 37 + thread) {
                        PLAIN.record(value);
                        EXPLICIT.record_n(value, 2);
                        OVERRIDDEN.clone().record(value);
                        SIDES.at(Side::Left).record(value);
                        SIDES.handle(Side::Right).record(value);
                        PEERS.at(["one"]).record(value);
                        PEERS.handle(["two"]).record(value);
                    }
                });
            }
        });
        for peer in ["a", "b", "c", "d"] {
            DEFAULT_LIMIT.at([peer]).inc();
            EXPLICIT_LIMIT.at([peer]).inc();
        }
        let snapshot = snapshot(Registry::global());
        // Each histogram's name, its expected precision, and how many times it got each value.
        let precisions = [
            ("settings_plain", Precision::One, 1),
            ("settings_own", Precision::Three, 2),
            ("settings_named", Precision::Two, 1),
            ("settings_sides", Precision::One, 2),
            ("settings_peers", Precision::One, 2),
        ];
        let sum: u64 = (0..8).flat_map(|thread| (1..2_000).map(move |at| at * 37 + thread)).sum();
        for (name, precision, times) in precisions {
            let histogram = snapshot.histogram(name).unwrap();
            assert_eq!(histogram.precision(), precision, "{name}");
            assert_eq!(
                (histogram.count(), histogram.sum()),
                (8 * 1_999 * times, u128::from(sum * times)),
                "{name}"
            );
            let exact_median = f64::from(1_000_u32 * 37);
            let error =
                (histogram.quantile(0.5).unwrap() as f64 - exact_median).abs() / exact_median;
            // The relative width of a bucket at one, two and three significant figures.
            let width = [0.0625, 0.008, 0.001][usize::from(precision.figures()) - 1];
            assert!(error <= width + 0.002, "{name}: {error}");
        }
        for (name, limit) in [("settings_few_total", 2), ("settings_some_total", 3)] {
            let series = snapshot.series().filter(|s| s.definition.name == name);
            assert_eq!(series.count(), limit + 1, "{name}: the limit plus the overflow series");
        }
        assert!(Registry::global().rejected().is_empty());

        // Repeating the same settings is allowed. Changing them fails, with an error that names a
        // registered metric.
        Registry::global().configure(settings.clone()).unwrap();
        let error = Registry::global().configure(settings.precision(Precision::Two)).unwrap_err();
        let Error::InvalidSetting { reason, .. } = &error else { panic!("{error}") };
        assert!(
            reason.contains("is already registered") && reason.contains("settings_"),
            "{error}"
        );
    });
}

#[test]
fn settings_apply_to_a_registry_and_its_scopes() {
    let registry = Registry::new();
    let settings =
        RegistrySettings::new().precision(Precision::Three).precision_of("raft_*", Precision::One);
    let view = registry.scope([("group", "g")]).unwrap();
    // A counter does not depend on the settings, so registering one does not prevent `configure`.
    registry.counter("events_total", "Events.").unwrap();
    view.configure(settings).unwrap();
    view.histogram("raft_batch", "Batches.").unwrap().record(1_000_003);
    registry.histogram("size", "Sizes.").unwrap().record(1_000_003);
    let family =
        view.metric("wait", "Waits.").keys(["peer"]).family_of::<Histogram, [String; 1]>().unwrap();
    family.clone().at(["p"]).record(1_000_003);
    let sides = registry.metric("raft_sides", "By side.").enum_family::<Histogram, Side>().unwrap();
    sides.clone().at(Side::Right).record(7);
    let snapshot = snapshot(&registry);
    let precision = |name: &str| snapshot.histogram(name).unwrap().precision();
    assert_eq!(
        (precision("raft_batch"), precision("raft_sides")),
        (Precision::One, Precision::One)
    );
    assert_eq!((precision("size"), precision("wait")), (Precision::Three, Precision::Three));
    assert_eq!(snapshot.histogram("wait").unwrap().max(), Some(1_000_003));
    // An identical definition gives the same series, whether its precision is explicit or the
    // default.
    let again = registry.metric("size", "Sizes.").precision(Precision::Three).histogram();
    again.unwrap().record(1);
}

#[test]
fn settings_are_rejected_after_start_or_if_invalid() {
    let registry = Registry::new();
    let _engine = Engine::builder().registry(&registry).start().unwrap();
    let error = registry.configure(RegistrySettings::new().family_limit(7)).unwrap_err();
    assert!(error.to_string().contains("before starting its engine"), "{error}");
    for wrong in [0, tachometer::limits::MAX_FAMILY_LIMIT + 1] {
        let error =
            Registry::new().configure(RegistrySettings::new().family_limit(wrong)).unwrap_err();
        assert!(error.to_string().contains("family_limit"), "{error}");
    }
    let bad = RegistrySettings::new().precision_of("a*b", Precision::One);
    assert!(Registry::new().configure(bad).unwrap_err().to_string().contains("\"a*b\""));
}
