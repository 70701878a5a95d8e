//! Every form of `global!`, and what it exports before and after the first use.
//!
//! This is a binary of its own, because each `global!` adds series to the process's global registry.

#![forbid(unsafe_code)]

use renamed::{
    Counter, Engine, Error, FamilyOf, Global, IntGauge, Labels, ManualClock, Metrics, Registry,
    Stopwatch, Timing, global,
};
use std::ops::Deref;
use std::time::Duration;

#[derive(Labels, Clone, Copy)]
enum Outcome {
    Done,
    Failed,
}

#[derive(Metrics, Clone, Debug)]
#[metrics(prefix = "jobs")]
struct Jobs {
    started: Counter,
    ended: FamilyOf<Counter, Outcome>,
    queued: IntGauge,
    run: Timing,
    #[metrics(skip)]
    plain: u8,
}

/// `Global` hides none of the struct's methods.
impl Jobs {
    fn get(&self) -> u8 {
        self.plain
    }
    fn register(&self) -> u8 {
        self.plain
    }
}

global!(static JOBS: Jobs);

#[derive(Metrics)]
struct Early {
    early: Counter,
}

#[derive(Metrics)]
struct Unused {
    unused: Counter,
}

renamed::global! {
    /// Nothing refers to this.
    #[allow(dead_code)]
    static UNUSED: Unused;
}

global!(
    #[cfg(any())]
    static ABSENT: NoSuchType;
);

mod inner {
    ::renamed::global!(pub(crate) static EARLY: super::Early);
    // A second `static` of a struct has the same series.
    renamed::global![
        pub(super) static SAME: super::Jobs;
    ];
}

macro_rules! declare {
    ($name:ident: $type:ty) => {
        renamed::global!(static $name: $type);
    };
}

fn in_a_function() -> &'static Counter {
    #[derive(Metrics)]
    struct Local {
        local: Counter,
    }
    declare!(LOCAL: Local);
    &LOCAL.local
}

static REFERENCE: &Global<Jobs> = &JOBS;

fn any<T: Metrics>(global: &'static Global<T>) -> &'static T {
    global.deref()
}

fn start() -> Stopwatch<&'static Timing> {
    JOBS.run.start()
}

#[test]
fn each_form_is_exported_before_and_after_its_first_use() -> Result<(), Error> {
    inner::EARLY.early.add(4);
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let other = Engine::builder().registry(&Registry::new()).manual(&clock).start()?;
    assert!(other.refresh().counter("unused_total").is_err());

    let engine = Engine::builder().manual(&clock).start()?;
    let first = engine.refresh();
    assert_eq!(first.counter("early_total")?, 4);
    for name in ["jobs_started_total", "unused_total", "local_total"] {
        assert_eq!(first.counter(name)?, 0);
    }
    assert_eq!(first.counter_with("jobs_ended_total", &[("outcome", "failed")])?, 0);
    assert_eq!(first.histogram("jobs_run_seconds")?.count(), 0);

    let jobs: &'static Jobs = &JOBS;
    for jobs in [jobs, &*JOBS, &inner::SAME, REFERENCE, any(&JOBS), &JOBS.clone()] {
        jobs.started.inc();
    }
    <Jobs as Metrics>::register(Registry::global())?.started.inc();
    JOBS.ended.at(Outcome::Done).inc();
    JOBS.queued.set(3);
    let stopwatch = start();
    std::thread::spawn(move || stopwatch.stop()).join().unwrap();
    in_a_function().inc();
    assert_eq!((JOBS.get(), JOBS.register()), (0, 0));
    assert!(format!("{JOBS:?}").contains("Jobs"));

    let now = engine.refresh();
    assert_eq!([now.counter("jobs_started_total")?, now.counter("local_total")?], [7, 1]);
    assert_eq!(now.counter_with("jobs_ended_total", &[("outcome", "done")])?, 1);
    assert_eq!(now.gauge("jobs_queued")?, 3.0);
    assert_eq!(now.histogram("jobs_run_seconds")?.count(), 1);
    Ok(())
}
