//! The `metrics` component reports a thread that delays snapshots, and recovers when that thread
//! closes its group of updates.

use super::fixture::{START, component_of, issue_texts, state_of};
use std::sync::mpsc::channel;
use std::thread::Builder;
use std::time::Duration;
use tachometer::health::HealthState::{Healthy, Warning};
use tachometer::{Engine, Health, ManualClock, Registry, group};
use test_support::run_isolated;

#[test]
fn thread_that_delays_snapshots_is_named_in_a_warning() {
    // Use a separate process, because the blocked thread would delay the engines of other tests.
    run_isolated(|| {
        let clock = ManualClock::at(Duration::from_secs(START as u64));
        let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
        let health = Health::builder().start(&engine).unwrap();
        engine.refresh();
        let (stop_sender, stop_receiver) = channel::<()>();
        let (opened_sender, opened_receiver) = channel();
        let applier = Builder::new().name("applier".to_owned()).spawn(move || {
            let _group = group();
            opened_sender.send(()).unwrap();
            stop_receiver.recv().unwrap_err();
        });
        opened_receiver.recv().unwrap();
        let after_a_second = || {
            clock.advance(Duration::from_secs(1));
            engine.refresh();
            health.report()
        };
        assert_eq!(after_a_second().status, Healthy, "one incomplete snapshot is tolerated");
        let report = after_a_second();
        assert_eq!((report.status, report.ready), (Warning, true));
        assert_eq!(report.why.as_deref(), Some("metrics has a warning"));
        let [what] = issue_texts(&report, "metrics")[..] else { panic!("{report:?}") };
        let why = "snapshots are incomplete because these threads have not finished an update or closed a group: \"applier\" (";
        assert!(what.starts_with(why), "{what}");
        assert_eq!(component_of(&report, "metrics").issues[0].since_ms, (START + 2) * 1_000);
        assert_eq!(state_of(&after_a_second(), "metrics"), (Warning, 2));
        drop(stop_sender);
        applier.unwrap().join().unwrap();
        assert_eq!(state_of(&after_a_second(), "metrics"), (Healthy, 4));
    });
}
