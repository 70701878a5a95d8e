//! Registration, export and validation of info metrics and state sets.

use std::sync::atomic::{AtomicBool, Ordering};
use tachometer::{Error, Kind, MetricBuilder, Registry, Snapshot, StateSet, Unit, bundle, labels};
use test_support::run_isolated;
use test_support::{manual_engine, render_text};

labels! {
    /// The role of a node.
    enum Role("role") { Follower = "follower", Candidate = "candidate", Leader = "leader" }
}

labels! {
    /// Some of the same states, in another order.
    enum ReorderedRole("role") { Leader = "leader", Follower = "follower" }
}

/// Returns the active states of `name`, over all of its series.
fn active_states(now: &Snapshot, name: &str) -> Vec<String> {
    let active_series = now.select(name, &[]).filter(|series| match series.value {
        tachometer::Value::Gauge(value) => value == 1.0,
        _ => panic!("{series:?}"),
    });
    active_series.map(|series| series.label(name).unwrap().to_owned()).collect()
}

#[test]
fn a_state_set_has_one_state_from_the_start() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let role: StateSet<Role> = registry.state_set("raft_role", "The role.").unwrap();
    assert!(role.is(Role::Follower));
    assert_eq!(active_states(&engine.refresh(), "raft_role"), ["follower"]);
    let same = role.clone();
    for (state, name) in [
        (Role::Leader, "leader"),
        (Role::Candidate, "candidate"),
        (Role::Follower, "follower"),
        (Role::Leader, "leader"),
    ] {
        same.set(state);
        assert!(role.is(state));
        let now = engine.refresh();
        assert_eq!(active_states(&now, "raft_role"), [name]);
        assert_eq!(now.select("raft_role", &[]).count(), 3);
        assert_eq!(now.select("raft_role", &[]).next().unwrap().definition.kind, Kind::StateSet);
        assert_eq!(now.gauge("raft_role").unwrap(), 1.0);
    }
    // An identical registration returns the same state set.
    let again: StateSet<Role> = registry.state_set("raft_role", "The role.").unwrap();
    assert!(again.is(Role::Leader));
}

#[test]
fn state_sets_with_different_labels_are_independent() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let role_of_group = |group: &str| -> StateSet<Role> {
        registry.metric("raft_role", "The role.").label("group", group).state_set().unwrap()
    };
    let (first, second) = (role_of_group("1"), role_of_group("2"));
    first.set(Role::Leader);
    second.set(Role::Candidate);
    let now = engine.refresh();
    for (group, state) in [("1", "leader"), ("2", "candidate")] {
        let labels = [("group", group), ("raft_role", state)];
        assert_eq!(now.gauge_with("raft_role", &labels).unwrap(), 1.0);
        assert_eq!(
            now.gauge_with("raft_role", &labels[..1]).unwrap(),
            1.0,
            "only one state is active"
        );
    }
}

/// The state changes continuously while snapshots are taken.
#[test]
fn every_snapshot_has_exactly_one_state() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let role: StateSet<Role> = registry.state_set("raft_role", "The role.").unwrap();
        let stop = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !stop.load(Ordering::Relaxed) {
                    for state in [Role::Leader, Role::Follower, Role::Candidate] {
                        role.set(state);
                    }
                }
            });
            let counts: Vec<usize> =
                (0..2_000).map(|_| active_states(&engine.refresh(), "raft_role").len()).collect();
            stop.store(true, Ordering::Relaxed);
            assert!(counts.iter().all(|&count| count == 1), "{counts:?}");
        });
    });
}

static STATIC: StateSet<Role> = StateSet::new("static_role", "The role.");
static REFUSED: StateSet<Role> = StateSet::new("refused_role", "Its name is taken.");

#[test]
fn static_state_sets_register_or_are_listed_as_rejected() {
    run_isolated(|| {
        STATIC.register().unwrap();
        STATIC.set(Role::Candidate);
        test_support::occupy_name("refused_role");
        REFUSED.set(Role::Leader);
        assert!(STATIC.is(Role::Candidate));
        assert!(REFUSED.register().is_err());
        assert!(Registry::global().rejected().iter().any(|r| r.name == "refused_role"));
        let engine = manual_engine(Registry::global());
        let now = engine.refresh();
        assert_eq!(active_states(&now, "static_role"), ["candidate"]);
        assert!(
            now.rejected_records().contains(&("refused_role".to_owned(), 0)),
            "a rejected state set counts no updates"
        );
    });
}

bundle! {
    /// A bundle with a state set.
    struct Node("node_") {
        /// The node's role.
        role: StateSet<Role> = "role";
    }
}

#[test]
fn a_state_set_can_be_a_field_of_a_bundle() {
    let registry = Registry::new();
    let node = Node::register(&registry).unwrap();
    node.role.set(Role::Leader);
    assert_eq!(active_states(&manual_engine(&registry).refresh(), "node_role"), ["leader"]);
}

/// A slot is the storage of a series. Each round may reuse the slot that the previous round freed.
#[test]
fn a_dropped_state_set_leaves_a_clean_slot() {
    for _ in 0..3 {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let role: StateSet<Role> = registry.state_set("raft_role", "The role.").unwrap();
        assert!(role.is(Role::Follower), "a reused slot starts in the first state");
        role.set(Role::Leader);
        drop((role, registry));
        for _ in 0..3 {
            engine.refresh();
        }
    }
}

#[test]
fn an_info_metric_has_one_series_per_label_set() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let labels = [("version", "1.2"), ("commit", "0a1b")];
    registry.info("build_info", "What runs.", labels).unwrap();
    registry.info("build_info", "What runs.", labels).unwrap();
    registry.metric("build_info", "What runs.").label("version", "2").info().unwrap();
    let now = engine.refresh();
    assert_eq!(now.select("build_info", &[]).count(), 2);
    assert_eq!(now.gauge_with("build_info", &labels).unwrap(), 1.0);
    assert_eq!(now.select("build_info", &[]).next().unwrap().definition.kind, Kind::Info);
    let text = render_text(&engine);
    assert!(
        text.contains("# TYPE build_info gauge\nbuild_info{commit=\"0a1b\",version=\"1.2\"} 1\n")
    );
}

#[test]
fn invalid_info_metrics_and_state_sets_are_rejected() {
    let registry = Registry::new();
    let states = |metric: MetricBuilder<'_>| metric.state_set::<Role>().err();
    let info = |metric: MetricBuilder<'_>| metric.info().err();
    let metric = |name| registry.metric(name, "Help.");
    for (error, fragment) in [
        (info(metric("build")), "must end in _info"),
        (info(metric("_info")), "must end in _info"),
        (info(metric("time_seconds_info").unit(Unit::Seconds)), "cannot have a unit"),
        (states(metric("up_seconds").unit(Unit::Seconds)), "cannot have a unit"),
        (states(metric("a:role")), "a label name may contain only"),
        (states(metric("__role")), "reserved by Prometheus"),
        (states(metric("role").label("role", "x")), "twice"),
    ] {
        let error = error.unwrap_or_else(|| panic!("expected an error containing {fragment:?}"));
        assert!(matches!(error, Error::InvalidName { .. }) && error.to_string().contains(fragment));
    }
    let _role: StateSet<Role> = registry.state_set("role", "Help.").unwrap();
    for error in [
        registry.state_set::<ReorderedRole>("role", "Help.").err(),
        registry.gauge("role", "Help.").err(),
        registry.metric("role", "Help.").label("role", "leader").gauge().err(),
    ] {
        assert!(matches!(error, Some(Error::Conflict { .. })), "{error:?}");
    }
    // Only the three states of `role` remain.
    let engine = manual_engine(&registry);
    assert_eq!(engine.refresh().len(), 3, "rejected metrics must leave no series");
}
