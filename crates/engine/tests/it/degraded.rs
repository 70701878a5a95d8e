//! Degraded monitoring: a problem is logged when it starts and when it ends, and is listed while it
//! lasts.
//!
//! Problems are reported through a *condition*, which is created with the message to log when its
//! problem ends.

use std::time::Duration;
use tachometer::limits::{DEGRADATION_QUIET, DEGRADATION_RELAPSE};
use tachometer::{Counter, Engine, FamilyOf, ManualClock, Metrics, Registry, Summary};
use tachometer_engine::diagnostics::{Level, Part, registry_condition};
use tachometer_engine::runtime::EngineExt as _;
use test_support::process::isolated_stderr;
use test_support::{manual_engine_with_clock, run_isolated};

const SECOND: Duration = Duration::from_secs(1);

fn start_engine() -> (Engine, ManualClock) {
    let clock = ManualClock::at(Duration::from_secs(1_000));
    (manual_engine_with_clock(&Registry::new(), &clock), clock)
}

/// Returns the descriptions of the engine's current problems.
pub fn problems(engine: &Engine) -> Vec<String> {
    engine.handle().degradations().into_iter().map(|degradation| degradation.what).collect()
}

/// Runs `body` in a child process, and returns the messages that it logs. Returns `None` in the
/// child itself.
fn log_lines_of(body: impl FnOnce()) -> Option<Vec<String>> {
    let text = isolated_stderr(body)?;
    Some(
        text.lines().filter_map(|line| line.strip_prefix("tachometer: ")).map(Into::into).collect(),
    )
}

#[test]
fn details_are_only_logged_and_again_once_the_description_has_changed() {
    let lines = log_lines_of(|| {
        let (engine, clock) = start_engine();
        let source = engine.handle().condition(Part::Source, "recovered");
        source.raise_with_log(Level::Warn, "exit 1", "exit 1: first");
        source.raise_with_log(Level::Warn, "exit 2", "exit 2: too soon");
        clock.advance(DEGRADATION_QUIET);
        source.raise_with_log(Level::Warn, "exit 1", "exit 1: as before");
        source.raise_with_log(Level::Warn, "exit 3", "exit 3: changed");
        assert_eq!(problems(&engine), ["exit 3"]);
    });
    let Some(lines) = lines else { return };
    assert_eq!(lines, ["exit 1: first", "exit 3: changed"]);
}

#[test]
fn a_problem_is_logged_at_its_start_and_end_and_listed_in_between() {
    let lines = log_lines_of(|| {
        let (engine, clock) = start_engine();
        let (other, _) = start_engine();
        let disk = engine.handle().condition(Part::History, "written again");
        disk.clear();
        for attempt in 1..=100 {
            disk.raise(Level::Warn, format_args!("attempt {attempt} failed"));
            clock.advance(SECOND);
        }
        let [problem] = &engine.handle().degradations()[..] else { panic!("one problem") };
        assert_eq!((problem.part, &*problem.what), (Part::History, "attempt 100 failed"));
        assert_eq!(problem.since.unix, Duration::from_secs(1_000));
        assert_eq!(problems(&other), [""; 0]);
        for _ in 0..2 {
            disk.clear();
        }
        assert_eq!(problems(&engine), [""; 0]);
    });
    let Some(lines) = lines else { return };
    assert_eq!(lines, ["attempt 1 failed", "written again"]);
}

#[test]
fn a_flapping_problem_stays_listed_until_a_quiet_period_has_passed() {
    let lines = log_lines_of(|| {
        let (engine, clock) = start_engine();
        let target = engine.handle().condition(Part::Push, "up");
        for round in 0..1_000 {
            target.raise(Level::Warn, "down");
            clock.advance(SECOND);
            target.clear();
            // The first time, the problem ends at once. After it has returned, it stays listed.
            assert_eq!(problems(&engine).len(), usize::from(round > 0));
            clock.advance(SECOND);
        }
        // The problem ends `2 * DEGRADATION_QUIET` after the last `clear`, which was a second ago.
        clock.advance(2 * DEGRADATION_QUIET - 2 * SECOND);
        assert_eq!(problems(&engine), ["down"]);
        clock.advance(SECOND);
        assert_eq!(problems(&engine), [""; 0]);
        // A problem that returns much later counts as new, so `clear` ends it immediately.
        clock.advance(DEGRADATION_RELAPSE);
        target.raise(Level::Warn, "down");
        target.clear();
        assert_eq!(problems(&engine), [""; 0]);
    });
    let Some(lines) = lines else { return };
    assert_eq!(lines, ["down", "up"].repeat(3));
}

#[test]
fn events_that_recur_slowly_become_one_problem() {
    let lines = log_lines_of(|| {
        let (engine, clock) = start_engine();
        let rows = engine.handle().condition(Part::History, "kept");
        for _ in 0..100 {
            rows.occurred(Level::Error, "dropped");
            clock.advance(Duration::from_secs(100));
            engine.refresh();
        }
    });
    let Some(lines) = lines else { return };
    // Each time the problem returns, it must be absent for longer before it ends. The third time,
    // the required absence exceeds the 100 seconds between events.
    assert_eq!(lines, ["dropped", "kept", "dropped", "kept", "dropped"]);
}

#[test]
fn dropping_a_condition_ends_its_problem_unless_it_persists() {
    let (engine, _) = start_engine();
    let condition = || engine.handle().condition(Part::Rules, "evaluated again");
    condition().raise(Level::Warn, "slow");
    assert_eq!(problems(&engine), [""; 0]);
    let persistent = condition();
    persistent.raise(Level::Warn, "stopped");
    persistent.persist();
    drop(persistent);
    assert_eq!(problems(&engine), ["stopped"]);
    // A new condition with the same part and message replaces the persisted one.
    let _next = condition();
    assert_eq!(problems(&engine), [""; 0]);
}

#[test]
fn an_engine_lists_the_problems_of_its_registry() {
    let registry = Registry::new();
    let condition =
        registry_condition(&registry.scope([("a", "b")]).unwrap(), Part::Engine, "exported again");
    condition.raise(Level::Error, "not exported");
    assert_eq!(problems(&test_support::manual_engine(&registry)), ["not exported"]);
    assert_eq!(problems(&start_engine().0), [""; 0]);
}

#[test]
fn a_full_family_degrades_only_its_own_engine() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let builder = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
    let full = builder.start().unwrap();
    let (other, _) = start_engine();
    let users: FamilyOf<Counter, [String; 1]> =
        registry.metric("logins_total", "Logins.").limit(2).keys(["user"]).family_of().unwrap();
    for user in ["a", "b"].iter() {
        users.at([user]).inc();
    }
    full.refresh();
    assert_eq!(problems(&full), [""; 0]);
    users.at(["c"]).inc();
    full.refresh();
    other.refresh();
    let [problem] = &problems(&full)[..] else { panic!("one problem") };
    assert!(problem.contains("overflow=\"true\" of logins_total:"), "{problem}");
    assert!(problem.contains("`family_limit`") && problem.contains("`expire_after`"), "{problem}");
    assert_eq!(problems(&other), [""; 0]);
    let count = || full.refresh().gauge_with("tachometer_degradations", &[("part", "engine")]);
    assert_eq!(count(), Ok(1.0));
    clock.advance(DEGRADATION_QUIET);
    full.refresh();
    assert_eq!((problems(&full).len(), count()), (0, Ok(0.0)));
}

#[test]
fn a_full_family_of_summaries_is_reported() {
    #[derive(Metrics)]
    struct Store {
        /// Rows.
        #[metrics(labels = ["shard"], limit = 1)]
        rows: FamilyOf<Summary, u8>,
    }
    // The summary is the only metric of its process.
    run_isolated(|| {
        let (engine, _) = start_engine();
        let store = Store::register(engine.registry()).unwrap();
        store.rows.at(1).record(1.0);
        store.rows.at(2).record(1.0);
        engine.refresh();
        let [problem] = &problems(&engine)[..] else { panic!("one problem") };
        assert!(problem.contains("overflow=\"true\" of rows"), "{problem}");
    });
}

#[test]
fn a_refused_static_and_a_panicking_callback_degrade_monitoring() {
    run_isolated(|| {
        static REFUSED: Counter = Counter::new("taken", "Refused.");
        let engine = test_support::manual_engine(Registry::global());
        test_support::occupy_name("taken");
        REFUSED.inc();
        engine.refresh();
        let [refused] = &problems(&engine)[..] else { panic!("one problem") };
        assert!(refused.ends_with(": taken"), "{refused}");
        Registry::global().before_snapshots(|| panic!("on purpose"));
        engine.refresh();
        assert!(problems(&engine)[1].contains("callback panicked"));
    });
}
