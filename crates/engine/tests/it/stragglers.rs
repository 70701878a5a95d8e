//! A thread that holds snapshots up is known by its name: in the snapshot, in the engine's own metrics and on standard error.
#![cfg(target_os = "linux")]

use std::sync::mpsc::{Sender, channel};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;
use tachometer::{Engine, ManualClock, Registry, Snapshot, group};
use test_support::forked::{End, in_child};
use test_support::own_process;
use test_support::process::stderr_of;

const SECOND: Duration = Duration::from_secs(1);

/// An engine whose time is moved by hand, and that tells of itself.
fn engine(clock: &ManualClock) -> Engine {
    let engine = Engine::builder().registry(&Registry::new()).manual(clock).own_metrics(true);
    engine.cut_timeout(Duration::from_millis(5)).start().unwrap()
}

/// A thread with a group open, until it is told to end.
struct Holder {
    thread: JoinHandle<()>,
    id: u32,
    end: Sender<()>,
}

impl Holder {
    fn begin(name: &str) -> Holder {
        let ((end, ended), (say, said)) = (channel(), channel());
        let run = move || {
            let _group = group();
            say.send(number()).unwrap();
            ended.recv().unwrap_err();
        };
        let thread = Builder::new().name(name.to_owned()).spawn(run).unwrap();
        Holder { thread, id: said.recv().unwrap(), end }
    }

    fn end(self) {
        drop(self.end);
        self.thread.join().unwrap();
    }
}

/// The number that the system gave the calling thread.
fn number() -> u32 {
    // SAFETY: it takes nothing.
    unsafe { libc::gettid() as u32 }
}

fn names(now: &Snapshot) -> Vec<&str> {
    now.stragglers().iter().map(|one| one.name.as_str()).collect()
}

/// For how long threads of this name have held snapshots up.
fn held(now: &Snapshot, name: &str) -> f64 {
    now.gauge_with("tachometer_straggler_seconds", &[("thread", name)]).unwrap()
}

#[test]
fn it_has_its_name_until_it_goes_on() {
    own_process(|| {
        let clock = ManualClock::at(Duration::ZERO);
        let engine = engine(&clock);
        assert_eq!(engine.refresh().stragglers(), []);
        let applier = Holder::begin("applier");
        clock.advance(SECOND);
        let now = engine.refresh();
        assert_eq!((now.moving_shards(), names(&now)), (1, vec!["applier"]));
        assert_eq!((now.stragglers()[0].thread, now.stragglers()[0].since), (applier.id, SECOND));
        // Another one comes later, with a name that would break a line.
        let other = Holder::begin("a \"b\"\n\\");
        clock.advance(SECOND);
        let now = engine.refresh();
        assert_eq!(names(&now), ["applier", "a \"b\"\n\\"]);
        assert!((0.005..0.5).contains(&held(&now, "applier")), "as of the snapshot before");
        clock.advance(SECOND);
        let now = engine.refresh();
        assert!((1.0..1.5).contains(&held(&now, "applier")), "{}", held(&now, "applier"));
        assert!(held(&now, "a \"b\"\n\\") < 0.5);
        let page = test_support::page_of(&engine);
        assert!(page.contains(r#"tachometer_straggler_seconds{thread="a \"b\"\n\\"} "#), "{page}");
        applier.end();
        other.end();
        assert_eq!(engine.refresh().stragglers(), []);
        let now = engine.refresh();
        assert!(now.is_complete());
        assert_eq!([held(&now, "applier"), held(&now, "a \"b\"\n\\")], [0.0, 0.0]);
        // The name goes, too, but not before somebody could see it.
        clock.advance(tachometer::limits::STRAGGLER_SERIES_IDLE - SECOND);
        engine.refresh();
        assert_eq!(held(&engine.refresh(), "applier"), 0.0);
        clock.advance(2 * SECOND);
        (0..3).for_each(|_| drop(engine.refresh()));
        assert_eq!(engine.refresh().select("tachometer_straggler_seconds", &[]).count(), 0);
    });
}

#[test]
fn one_that_ended_or_has_another_name_is_still_the_same() {
    own_process(|| {
        let clock = ManualClock::at(Duration::ZERO);
        let engine = engine(&clock);
        let ((ask, asked), (done, is_done)) = (channel::<()>(), channel());
        let thread = Builder::new().name("first".to_owned()).spawn(move || {
            // Nobody will ever close it.
            std::mem::forget(group());
            for name in [c"second", c"third"] {
                done.send(()).unwrap();
                asked.recv().unwrap();
                // SAFETY: a text with an end, which the system copies.
                unsafe { libc::prctl(libc::PR_SET_NAME, name.as_ptr()) };
            }
        });
        is_done.recv().unwrap();
        assert_eq!(names(&engine.refresh()), ["first"]);
        ask.send(()).unwrap();
        is_done.recv().unwrap();
        assert_eq!(names(&engine.refresh()), ["first"]);
        ask.send(()).unwrap();
        thread.unwrap().join().unwrap();
        assert_eq!(names(&engine.refresh()), ["first"]);
        // One that had ended before anybody asked.
        clock.advance(SECOND);
        std::thread::spawn(|| std::mem::forget(group())).join().unwrap();
        assert_eq!(names(&engine.refresh()), ["first", "unknown"]);
        // Of many, some are named.
        let many: Vec<_> = (0..10).map(|_| Holder::begin("many")).collect();
        let now = engine.refresh();
        assert_eq!((now.moving_shards(), now.stragglers().len()), (12, 8));
        many.into_iter().for_each(Holder::end);
    });
}

#[test]
fn a_forked_child_has_another_number() {
    own_process(|| {
        drop(group());
        let end = in_child(|| {
            let _group = group();
            let look = || engine(&ManualClock::at(SECOND)).refresh().stragglers().to_vec();
            let seen = std::thread::spawn(look).join().unwrap();
            assert_eq!((seen.len(), seen[0].thread), (1, number()));
        });
        assert_eq!(end, End::Well);
    });
}

#[test]
fn an_operator_is_told_when_it_lasts_and_when_it_is_over() {
    let Some(said) = stderr_of(hold_up_briefly_and_then_for_long) else { return };
    let lines: Vec<_> = said.lines().filter(|line| line.starts_with("tachometer: ")).collect();
    let [began, over] = lines[..] else { panic!("{said}") };
    let why = "tachometer: snapshots are incomplete because these threads have not finished an update or closed a group: ";
    assert!(began.starts_with(&format!("{why}\"a\\\"b\\n\" (")), "{began}");
    assert_eq!(over, "tachometer: threads no longer delay snapshots");
}

fn hold_up_briefly_and_then_for_long() {
    let clock = ManualClock::at(Duration::ZERO);
    let engine = engine(&clock);
    // A busy machine is no news.
    let short = Holder::begin("short");
    assert!(!engine.refresh().is_complete());
    short.end();
    clock.advance(SECOND);
    assert!(engine.refresh().is_complete());
    let long = Holder::begin("a\"b\n");
    for _ in 0..5 {
        assert!(!engine.refresh().is_complete());
        clock.advance(SECOND);
    }
    long.end();
    (0..2).for_each(|_| assert!(engine.refresh().is_complete()));
}
