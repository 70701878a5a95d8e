//! A thread that holds snapshots up: `metrics` says which, since when, and that it is over.

use crate::stand::{BEGIN, of, state_of, whats};
use std::sync::mpsc::channel;
use std::thread::Builder;
use std::time::Duration;
use tachometer::health::HealthState::{Healthy, Warning};
use tachometer::{Engine, Health, ManualClock, Registry, group};
use test_support::own_process;

#[test]
fn a_thread_that_holds_snapshots_up_is_a_warning_with_its_name() {
    // All engines of a process wait for the thread.
    own_process(|| {
        let clock = ManualClock::at(Duration::from_secs(BEGIN as u64));
        let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
        let health = Health::builder().start(&engine).unwrap();
        engine.refresh();
        let ((end, ended), (opened, is_open)) = (channel::<()>(), channel());
        let applier = Builder::new().name("applier".to_owned()).spawn(move || {
            let _group = group();
            opened.send(()).unwrap();
            ended.recv().unwrap_err();
        });
        is_open.recv().unwrap();
        let after_a_second = || {
            clock.advance(Duration::from_secs(1));
            engine.refresh();
            health.report()
        };
        assert_eq!(after_a_second().status, Healthy, "a busy machine does that, too");
        let report = after_a_second();
        assert_eq!((report.status, report.ready), (Warning, true));
        assert_eq!(report.why.as_deref(), Some("metrics is warning"));
        let [what] = whats(&report, "metrics")[..] else { panic!("{report:?}") };
        let why = "snapshots are incomplete because these threads have not finished an update or closed a group: \"applier\" (";
        assert!(what.starts_with(why), "{what}");
        assert_eq!(of(&report, "metrics").issues[0].since_ms, (BEGIN + 2) * 1_000);
        assert_eq!(state_of(&after_a_second(), "metrics"), (Warning, 2));
        drop(end);
        applier.unwrap().join().unwrap();
        assert_eq!(state_of(&after_a_second(), "metrics"), (Healthy, 4));
    });
}
