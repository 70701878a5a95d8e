//! Tests health checks that return, time out, hang or panic, and the metrics about those checks.
//! A check runs either on its own thread or when the test calls `run_checks`.

use super::fixture::{component_of, issue_texts};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::health::HealthState::{Critical, Failing, Healthy, Warning};
use tachometer::health::{CheckOutcome, HealthReport};
use tachometer::{Engine, Health, ManualClock, Registry};
use test_support::forked::{ChildExit, run_forked};
use test_support::loopback::{wait, wait_until};
use test_support::{manual_engine_with_clock, manual_engine_with_own_metrics};

const SHORT_INTERVAL: Duration = Duration::from_millis(5);
const SHORT_TIMEOUT: Duration = Duration::from_millis(50);
/// Longer than any test runs.
const NEVER: Duration = Duration::from_secs(3_600);

fn running_engine() -> (Registry, Engine) {
    let registry = Registry::new();
    // A busy machine must not make the engine look late.
    let interval = Duration::from_secs(30);
    let engine = Engine::builder().registry(&registry).interval(interval).start().unwrap();
    engine.refresh();
    (registry, engine)
}

/// Returns a check that blocks until it is sent an outcome.
fn blocking_check() -> (Sender<CheckOutcome>, impl FnMut() -> CheckOutcome + Send) {
    let (send, receive): (_, Receiver<CheckOutcome>) = channel();
    (send, move || receive.recv().unwrap_or_else(|_| CheckOutcome::healthy()))
}

fn wait_for_report(health: &Health, expected: impl Fn(&HealthReport) -> bool) -> HealthReport {
    wait(|| {
        let report = health.report();
        if expected(&report) { Ok(report) } else { Err(format!("{report:?}")) }
    })
}

#[test]
fn hung_check_does_not_delay_others() {
    let (_registry, engine) = running_engine();
    let (sender, hanging_check) = blocking_check();
    let calls = Arc::new(AtomicU64::new(0));
    let count = calls.clone();
    let counting = move || {
        count.fetch_add(1, Ordering::Relaxed);
        CheckOutcome::warning("above the threshold").value(0.5).threshold(">", 0.25)
    };
    let health = Health::builder()
        .check("storage", "hangs", NEVER, SHORT_TIMEOUT, hanging_check)
        .check("ledger", "counts", SHORT_INTERVAL, NEVER, counting)
        .start(&engine)
        .unwrap();
    // The state changes from "starting" to "running" once each check has returned or timed out.
    let report = wait_for_report(&health, |report| report.engine == "running");
    assert_eq!(
        (component_of(&report, "storage").state, component_of(&report, "ledger").state),
        (Failing, Warning)
    );
    assert_eq!(issue_texts(&report, "storage"), ["the check has not returned for more than 50ms"]);
    let since_ms = component_of(&report, "storage").issues[0].since_ms;
    let issue = &component_of(&report, "ledger").issues[0];
    assert_eq!((issue.check.as_deref(), issue.value), (Some("counts"), Some(0.5)));
    // The other check keeps running.
    let earlier_calls = calls.load(Ordering::Relaxed);
    wait_until("more calls", || calls.load(Ordering::Relaxed) > earlier_calls + 5);
    let report = health.report();
    assert_eq!(
        component_of(&report, "storage").checks[0].timeouts,
        1,
        "one call times out only once"
    );
    assert_eq!(component_of(&report, "storage").issues[0].since_ms, since_ms);
    // A late result is discarded.
    sender.send(CheckOutcome::healthy()).unwrap();
    let has_late_result =
        |report: &HealthReport| issue_texts(report, "storage")[0].starts_with("the check took");
    let report = wait_for_report(&health, has_late_result);
    assert_eq!(component_of(&report, "storage").issues[0].since_ms, since_ms);
    assert_eq!(
        component_of(&report, "storage").checks[0].timeouts,
        1,
        "the late result is not counted again"
    );
}

#[test]
fn node_is_not_ready_until_every_check_has_returned() {
    let (_registry, engine) = running_engine();
    let (sender, slow) = blocking_check();
    let health = Health::builder()
        .check("ledger", "at once", NEVER, NEVER, CheckOutcome::healthy)
        .check("ledger", "slow", NEVER, NEVER, slow)
        .start(&engine)
        .unwrap();
    let reason = "the check \"slow\" of \"ledger\" has not returned yet";
    let report = wait_for_report(&health, |report| report.why.as_deref() == Some(reason));
    assert_eq!((report.status, report.engine, report.ready), (Failing, "starting", false));
    assert_eq!(component_of(&report, "ledger").checks[1].state, None);
    sender.send(CheckOutcome::healthy()).unwrap();
    let report = wait_for_report(&health, |report| report.ready);
    assert_eq!((report.status, report.engine), (Healthy, "running"));
    assert!(component_of(&report, "ledger").checks.iter().all(|check| check.runs == 1));
}

#[test]
fn panicking_check_is_counted_and_fails_its_component() {
    let (_registry, engine) = running_engine();
    let (send, receive) = channel::<Box<dyn std::any::Any + Send>>();
    let panics = move || match receive.recv() {
        Ok(payload) => std::panic::resume_unwind(payload),
        Err(_) => CheckOutcome::healthy(),
    };
    let health = Health::builder()
        .check("ledger", "panics", SHORT_INTERVAL, NEVER, panics)
        .start(&engine)
        .unwrap();
    let payloads: [Box<dyn std::any::Any + Send>; 3] =
        [Box::new("on purpose"), Box::new("once \"again\"".to_owned()), Box::new(7)];
    for (count, payload) in (1..).zip(payloads) {
        send.send(payload).unwrap();
        // The message may contain a secret, so only the panic hook reports it.
        let report = wait_for_report(&health, |report| {
            issue_texts(report, "ledger") == ["the check panicked; see the panic message"]
                && component_of(report, "ledger").checks[0].panics == count
        });
        assert_eq!(component_of(&report, "ledger").state, Failing);
    }
    let snapshot = engine.refresh();
    let labels = [("component", "ledger"), ("check", "panics")];
    let counted = snapshot.counter_with("tachometer_health_check_panics_total", &labels).unwrap();
    assert_eq!(counted, 3);
}

#[test]
fn dropping_the_last_handle_stops_checks_without_waiting() {
    let (_registry, engine) = running_engine();
    let (entered, has_entered) = channel();
    let (_release, released) = channel::<()>();
    let released = Mutex::new(released);
    // The idle check owns a clone of `reference`, so the count shows when that check is dropped.
    let reference = Arc::new(());
    let check_reference = reference.clone();
    let health = Health::builder()
        .check("a", "idle", NEVER, NEVER, move || {
            let _captured = &check_reference;
            CheckOutcome::healthy()
        })
        .check("a", "hangs", NEVER, NEVER, move || {
            entered.send(()).unwrap();
            let _ = released.lock().unwrap().recv();
            CheckOutcome::healthy()
        })
        .start(&engine)
        .unwrap();
    has_entered.recv().unwrap();
    let last_handle = health.clone();
    drop(health);
    wait_for_report(&last_handle, |report| {
        component_of(report, "a").checks[0].state == Some(Healthy)
    });
    assert_eq!(Arc::strong_count(&reference), 2);
    // Dropping the last handle does not wait for the hung check.
    drop(last_handle);
    wait_until("the idle check to be dropped", || Arc::strong_count(&reference) == 1);
}

#[test]
fn manual_checks_run_on_demand_and_use_the_engine_clock() {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = manual_engine_with_clock(&Registry::new(), &clock);
    let mut outcomes = vec![
        CheckOutcome::healthy(),
        CheckOutcome::critical("no quorum").value(1.0).threshold("<", 2.0),
        CheckOutcome::critical("still no quorum"),
    ]
    .into_iter();
    let check_clock = clock.clone();
    let delay_seconds = Arc::new(AtomicU64::new(0));
    let check_delay = delay_seconds.clone();
    let health = Health::builder()
        .check("consensus", "quorum", NEVER, NEVER, move || {
            outcomes.next().unwrap_or_else(CheckOutcome::healthy)
        })
        .check("storage", "slow", NEVER, Duration::from_secs(2), move || {
            check_clock.advance(Duration::from_secs(check_delay.load(Ordering::Relaxed)));
            CheckOutcome::healthy()
        })
        .start(&engine)
        .unwrap();
    let step = || {
        clock.advance(Duration::from_secs(1));
        engine.refresh();
        health.run_checks();
        health.report()
    };
    // Returns a component's state, and the second of the test in which that state began.
    let state_and_since = |report: &HealthReport, name: &str| {
        let component = component_of(report, name);
        (component.state, component.since_ms / 1_000 - 1_700_000_000)
    };
    assert_eq!(step().status, Healthy);
    let report = step();
    assert_eq!(state_and_since(&report, "consensus"), (Critical, 2));
    assert_eq!(component_of(&report, "consensus").issues[0].threshold.unwrap().value, 2.0);
    let report = step();
    assert_eq!(
        state_and_since(&report, "consensus"),
        (Critical, 2),
        "a new text does not reset `since`"
    );
    assert_eq!(issue_texts(&report, "consensus"), ["still no quorum"]);
    assert_eq!(state_and_since(&step(), "consensus"), (Healthy, 4));
    delay_seconds.store(3, Ordering::Relaxed);
    let report = step();
    assert_eq!(
        issue_texts(&report, "storage"),
        ["the check took 3s, which exceeds its timeout of 2s"]
    );
    assert_eq!(component_of(&report, "storage").issues[0].since_ms / 1_000 - 1_700_000_000, 5);
    delay_seconds.store(0, Ordering::Relaxed);
    assert_eq!(step().status, Healthy);
    assert_eq!(health.report().component("storage").unwrap().checks[0].timeouts, 1);
}

#[test]
fn health_metrics_are_current_in_each_snapshot() {
    let registry = Registry::new();
    let engine = manual_engine_with_own_metrics(&registry);
    let mut calls = 0;
    let health = Health::builder()
        .component("ledger")
        .check("storage", "disk", NEVER, NEVER, move || {
            calls += 1;
            if calls == 2 { CheckOutcome::critical("full") } else { CheckOutcome::healthy() }
        })
        .start(&engine)
        .unwrap();
    let mut states = Vec::new();
    for _ in 0..3 {
        health.run_checks();
        let snapshot = engine.refresh();
        let state =
            |name| snapshot.gauge_with("tachometer_health_state", &[("component", name)]).unwrap();
        assert!(state("ledger").is_nan(), "the component has no data");
        states.push(["storage", "metrics"].map(state));
    }
    // The gauge is 0 for healthy and 2 for critical.
    assert_eq!(states, [[0.0; 2], [2.0, 0.0], [0.0; 2]]);
    let snapshot = engine.refresh();
    let labels = [("component", "storage"), ("check", "disk")];
    let name = "tachometer_health_check_duration_seconds";
    assert_eq!(snapshot.histogram_with(name, &labels).unwrap().count(), 3);
    assert_eq!(
        snapshot.counter_with("tachometer_health_check_timeouts_total", &labels).unwrap(),
        0
    );
    assert_eq!(
        snapshot.gauge_with("tachometer_health_left_out", &[("what", "issues")]).unwrap(),
        0.0
    );
}

#[test]
fn timeout_is_counted_in_a_later_snapshot() {
    let (_registry, engine) = running_engine();
    let (_sender, hanging_check) = blocking_check();
    let health = Health::builder()
        .check("a", "hangs", NEVER, SHORT_TIMEOUT, hanging_check)
        .start(&engine)
        .unwrap();
    wait(|| {
        let snapshot = engine.refresh();
        let labels = [("component", "a"), ("check", "hangs")];
        let timeouts =
            snapshot.counter_with("tachometer_health_check_timeouts_total", &labels).unwrap();
        let state = snapshot.gauge_with("tachometer_health_state", &[("component", "a")]).unwrap();
        // The timeout may be counted one snapshot after it was detected. State 3 is failing.
        if (timeouts, state) == (1, 3.0) { Ok(()) } else { Err(format!("{timeouts}, {state}")) }
    });
    drop(health);
}

#[test]
fn forked_child_reports_failing_and_does_not_block() {
    // Run in a separate process, so that the forked child does not keep the sockets and file locks
    // of other tests open.
    test_support::run_isolated(|| {
        let (_registry, engine) = running_engine();
        let (_sender, hanging_check) = blocking_check();
        let health = Health::builder()
            .check("a", "hangs", NEVER, NEVER, hanging_check)
            .check("a", "idle", NEVER, NEVER, CheckOutcome::healthy)
            .start(&engine)
            .unwrap();
        wait_for_report(&health, |report| {
            component_of(report, "a").checks[1].state == Some(Healthy)
        });
        let mut inherited = Some((health, engine));
        let child = run_forked(|| {
            let (health, engine) = inherited.take().unwrap();
            let report = health.report();
            assert_eq!((report.status, report.engine, report.ready), (Failing, "stopped", false));
            health.run_checks();
            // Dropping must not wait for the parent's threads.
            drop((health, engine));
        });
        assert_eq!(child, ChildExit::Returned);
        let (health, _engine) = inherited.take().unwrap();
        assert_eq!(component_of(&health.report(), "a").checks[1].state, Some(Healthy));
    });
}

#[test]
fn history_records_past_health_states() {
    use tachometer::History;
    use tachometer::query::{Answer, Query, Sample, Settings};
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let builder = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
    let engine = builder.cut_timeout(NEVER).start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    let mut calls = 0;
    let health = Health::builder()
        .check("storage", "disk", NEVER, NEVER, move || {
            calls += 1;
            if calls == 3 { CheckOutcome::critical("full") } else { CheckOutcome::healthy() }
        })
        .start(&engine)
        .unwrap();
    for _ in 0..6 {
        health.run_checks();
        engine.refresh();
        clock.advance(Duration::from_secs(1));
    }
    let evaluate = |text: &str| {
        let query = Query::parse(text).unwrap();
        let result = query.instant(&history, 1_700_000_005_000, &Settings::default()).unwrap();
        let Answer::Vector(samples) = result else { panic!("{result:?}") };
        samples.iter().map(|sample| sample.value.clone()).collect::<Vec<_>>()
    };
    let number = |value: f64| vec![Sample::Float(value)];
    // The state is 0 (healthy), except at second 2, where the third call makes it 2 (critical).
    assert_eq!(evaluate("max(tachometer_health_state)"), number(0.0));
    let worst = "max_over_time(tachometer_health_state{component=\"storage\"}[1h])";
    assert_eq!(evaluate(worst), number(2.0));
    assert_eq!(
        evaluate("tachometer_health_state{component=\"storage\"} @ 1700000002"),
        number(2.0)
    );
}
