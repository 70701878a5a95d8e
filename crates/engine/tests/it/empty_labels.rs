//! A label with an empty value and a missing label identify the same series.

use std::time::Duration;
use tachometer::{
    Counter, Engine, EnumFamily, Error, FamilyOf, Gauge, Histogram, ManualClock, Registry,
};
use test_support::{manual_engine, render_text};

tachometer::labels! {
    enum User("user") { Anonymous = "", Root = "root" }
}

/// Returns the sample lines of a scrape response, without the comments.
fn lines(engine: &Engine) -> Vec<String> {
    render_text(engine).lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

#[test]
fn builders_scopes_and_families_record_into_one_series() {
    // Each recorder adds a different power of two, so the total is 63 only if all of them count.
    let recorders: [fn(&Registry); 6] = [
        |registry| registry.counter("calls_total", "Calls.").unwrap().add(1),
        |registry| {
            registry.metric("calls_total", "Calls.").label("user", "").counter().unwrap().add(2);
        },
        |registry| {
            registry.metric("calls_total", "Calls.").label("zone", "").counter().unwrap().add(4);
        },
        |registry| {
            registry
                .scope([("zone", "")])
                .unwrap()
                .counter("calls_total", "Calls.")
                .unwrap()
                .add(8);
        },
        |registry| {
            let family =
                registry.metric("calls_total", "Calls.").keys(["user", "zone"]).family_of();
            let family: FamilyOf<Counter, [String; 2]> = family.unwrap();
            family.at(["", ""]).add(16);
        },
        |registry| {
            let family = registry.metric("calls_total", "Calls.").label("host", "");
            family
                .keys(["user", "zone"])
                .family_of::<Counter, [String; 2]>()
                .unwrap()
                .handle(["", ""])
                .add(32);
        },
    ];
    for first in 0..recorders.len() {
        let registry = Registry::new();
        for recorder in recorders.iter().cycle().skip(first).take(recorders.len()) {
            recorder(&registry);
        }
        assert_eq!(
            lines(&manual_engine(&registry)),
            ["calls_total 63"],
            "starting with recorder {first}"
        );
    }
}

#[test]
fn lookups_match_an_empty_value_against_a_missing_label() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let before = engine.refresh();
    let calls: EnumFamily<Counter, User> =
        registry.metric("calls_total", "Calls.").enum_family().unwrap();
    calls.at(User::Anonymous).add(1);
    calls.at(User::Root).add(2);
    registry.counter("calls_total", "Calls.").unwrap().add(4);
    assert_eq!(lines(&engine), ["calls_total 5", "calls_total{user=\"root\"} 2"]);
    registry.histogram("size", "Sizes.").unwrap().record(10);
    let sizes: FamilyOf<Histogram, [String; 1]> =
        registry.metric("size", "Sizes.").keys(["user"]).family_of().unwrap();
    sizes.at([""]).record(20);
    sizes.at(["root"]).record(40);
    let now = engine.refresh();
    let anonymous = [("user", "")];
    assert_eq!(now.counter_with("calls_total", &anonymous), Ok(5));
    assert_eq!(now.since(&before).counter_with("calls_total", &anonymous), Ok(5));
    assert_eq!(now.select("size", &anonymous).count(), 1);
    assert_eq!(now.since(&before).histogram_with("size", &anonymous).unwrap().sum(), 30);
}

#[test]
fn an_enum_family_that_overlaps_an_existing_series_is_rejected() {
    let registry = Registry::new();
    registry.counter("calls_total", "Calls.").unwrap().inc();
    let family = registry.metric("calls_total", "Calls.").enum_family::<Counter, User>();
    assert!(matches!(family, Err(Error::Conflict { .. })), "{family:?}");
    assert_eq!(lines(&manual_engine(&registry)), ["calls_total 1"]);
}

#[test]
fn a_gauge_family_shares_an_existing_gauge_and_leaves_its_neighbours_alone() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let level = registry.gauge("level", "Level.").unwrap();
    // This counter is stored next to the gauge, so a misplaced write would change it.
    registry.counter("next_total", "Next.").unwrap();
    let family = registry.metric("level", "Level.").limit(1).expire_after(Duration::from_secs(1));
    let family: FamilyOf<Gauge, [String; 1]> = family.keys(["tank"]).family_of().unwrap();
    level.set(1.5);
    // The first update adds the existing gauge to the family, and the second looks it up there.
    for _ in 0..2 {
        family.at([""]).add(2.0);
    }
    family.at(["other"]).set(9.0);
    std::thread::scope(|scope| drop(scope.spawn(|| family.at([""]).add(2.0))));
    family.handle([""]).add(0.25);
    drop(level);
    for _ in 0..5 {
        clock.advance(Duration::from_secs(1));
        assert_eq!(lines(&engine), ["level 7.75", "next_total 0"]);
    }
}

#[test]
fn a_callback_gauge_does_not_make_a_family_full() {
    let registry = Registry::new();
    registry.metric("level", "Level.").gauge_from(|| 1.0).unwrap();
    let family: FamilyOf<Gauge, [String; 1]> =
        registry.metric("level", "Level.").keys(["tank"]).family_of().unwrap();
    // The callback gauge already has the empty label set and cannot be set, so this update is
    // dropped.
    family.at([""]).set(2.0);
    family.at(["a"]).set(3.0);
    let expected = ["level 1", "level{tank=\"a\"} 3"];
    assert_eq!(lines(&manual_engine(&registry)), expected);
}

#[test]
fn a_constant_label_replaces_an_empty_label_and_is_omitted_if_empty_itself() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    registry.metric("calls_total", "Calls.").label("node", "").counter().unwrap().inc();
    let engine = Engine::builder().registry(&registry).manual(&clock);
    let engine = engine.label("node", "n1").label("zone", "").start().unwrap();
    assert_eq!(lines(&engine), ["calls_total{node=\"n1\"} 1"]);
}

#[test]
fn a_family_that_is_registered_for_each_update_stays_within_its_limit() {
    let registry = Registry::new();
    for call in 0..100 {
        let family = registry.metric("calls_total", "Calls.").limit(2).keys(["user"]).family_of();
        let family: FamilyOf<Counter, [String; 1]> = family.unwrap();
        family.at([["", "root"][call % 2]]).inc();
    }
    assert_eq!(
        lines(&manual_engine(&registry)),
        ["calls_total 50", "calls_total{user=\"root\"} 50"]
    );
}
