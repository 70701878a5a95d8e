//! Mistakes that the derive makes impossible are logged for what they are in the other forms.

use crate::{assert_has, assert_logs};
use renamed::{Buckets, Counter, FamilyOf, FloatCounter, Registry, Unit};
use std::time::Duration;
use test_support::manual_engine;

renamed::labels! {
    enum Kind("kind") { Vote = "vote" }
    enum Outcome("result") { Failed = "failed" }
}

#[test]
fn bounds_in_seconds_without_a_unit_are_logged() {
    let expected = [r#""fractions" has the bound 0.1"#, "counted 5s as nanoseconds"];
    assert_logs(&expected, || {
        let registry = Registry::new();
        let histogram = |name, unit, bounds| {
            let metric = registry.metric(name, "Help.").unit(unit);
            metric.buckets(Buckets::Fixed(bounds)).histogram().unwrap()
        };
        histogram("fractions", Unit::None, &[0.1, 1.0]);
        histogram("fractions", Unit::None, &[0.1, 1.0]);
        let second = Duration::from_secs(1);
        histogram("with_unit", Unit::Nanoseconds, &[0.1]).record_duration(second);
        histogram("named_seconds", Unit::None, &[0.1]).record_duration(second);
        histogram("large", Unit::None, &[1e9]).record_duration(second);
        let whole = histogram("whole", Unit::None, &[1.0, 60.0]);
        whole.record(7);
        whole.record_duration(Duration::from_nanos(50));
        whole.record_duration(5 * second);
        assert_has(&manual_engine(&registry), &["whole_sum 5000000057"]);
    });
}

#[test]
fn enums_whose_names_are_exchanged_are_exported_under_their_own() {
    let expected = [r#"write ["peer", "kind", "result"]"#, "check that they are in the order"];
    assert_logs(&expected, || {
        let registry = Registry::new();
        let metric = |name| registry.metric(name, "Help.");
        let exchanged: FamilyOf<Counter, (u64, Kind, Outcome)> =
            metric("exchanged").keys(["peer", "result", "kind"]).family_of().unwrap();
        exchanged.at((2, Kind::Vote, Outcome::Failed)).inc();
        let doubtful: FamilyOf<Counter, (&str, Kind)> =
            metric("doubtful").keys(["kind", "subkind"]).family_of().unwrap();
        doubtful.at(("raft", Kind::Vote)).inc();
        let twice: FamilyOf<Counter, (Kind, Kind)> =
            metric("twice").keys(["earlier", "kind"]).family_of().unwrap();
        twice.at((Kind::Vote, Kind::Vote)).inc();
        let expected = [
            r#"exchanged{kind="vote",peer="2",result="failed"} 1"#,
            r#"doubtful{kind="raft",subkind="vote"} 1"#,
            r#"twice{earlier="vote",kind="vote"} 1"#,
        ];
        assert_has(&manual_engine(&registry), &expected);
    });
}

#[test]
fn a_missing_label_value_is_not_logged_as_a_limit() {
    assert_logs(&[r#"has the labels ["shop", "day"], but a lookup gave the values ["a"]"#], || {
        let registry = Registry::new();
        let spent = registry
            .metric("spent", "Help.")
            .keys(["shop", "day"])
            .family_of::<FloatCounter, Vec<String>>();
        let (spent, engine) = (spent.unwrap(), manual_engine(&registry));
        for _ in 0..2 {
            spent.at(&["a"]).add(1.0);
            engine.refresh();
        }
        assert_has(&engine, &[r#"spent{overflow="true"} 2"#]);
    });
}

#[test]
fn bundles_with_the_same_name_and_prefix_are_both_listed() {
    let registry = Registry::new();
    {
        renamed::bundle! {
            /// The network.
            struct Errors("app_") {
                /// Errors.
                net: Counter = "net_total";
            }
        }
        Errors::register(&registry).unwrap().net.inc();
    }
    renamed::bundle! {
        /// The disk.
        struct Errors("app_") {
            /// Errors.
            disk: Counter = "disk_total";
        }
    }
    Errors::register(&registry).unwrap().disk.inc();
    let ids = Vec::from_iter(registry.bundles().iter().map(|bundle| bundle.id()));
    assert_eq!(ids, ["app", "app_2"]);
}
