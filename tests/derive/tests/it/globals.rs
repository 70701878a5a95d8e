//! `global!`.

use crate::{assert_has, samples};
use renamed::{Counter, IntGauge, Metrics, Registry, Timing};
use test_support::process::isolated_stderr;
use test_support::{manual_engine, run_isolated};

#[derive(Metrics)]
#[metrics(prefix = "jobs")]
struct Jobs {
    done: Counter,
    queued: IntGauge,
    run: Timing,
}
renamed::global!(static JOBS: Jobs);

#[derive(Metrics)]
struct Unused {
    never: Counter,
}
renamed::global! {
    /// Nothing refers to this.
    static UNUSED: Unused;
}

#[test]
fn the_first_snapshot_has_every_series_at_zero() {
    run_isolated(|| {
        assert_eq!(samples(&manual_engine(&Registry::new())), [""; 0]);
        let engine = manual_engine(Registry::global());
        let zeros =
            ["jobs_done_total 0", "jobs_queued 0", "jobs_run_seconds_count 0", "never_total 0"];
        assert_has(&engine, &zeros);
        JOBS.done.inc();
        assert_has(&engine, &["jobs_done_total 1"]);
        assert_eq!(Registry::global().bundles().len(), 2);
    });
}

#[test]
fn updates_before_the_engine_starts_are_kept() {
    run_isolated(|| {
        JOBS.queued.set(4);
        assert_has(&manual_engine(Registry::global()), &["jobs_queued 4"]);
    });
}

#[test]
fn a_name_that_is_taken_is_logged_and_costs_only_its_field() {
    let log = isolated_stderr(|| {
        Registry::global().counter("jobs_queued", "Taken.").unwrap();
        let engine = manual_engine(Registry::global());
        JOBS.queued.set(4);
        JOBS.run.time(|| ());
        assert_has(&engine, &["jobs_queued 0", "jobs_run_seconds_count 1"]);
    });
    if let Some(log) = log {
        let message = r#"the metric "jobs_queued" of `Jobs` is not exported"#;
        assert_eq!(log.matches(message).count(), 1, "{log}");
    }
}
