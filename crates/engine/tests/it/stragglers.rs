//! A *straggler* is a thread that delays snapshots by staying inside an update or a group. It is
//! named in the snapshot, in the self-monitoring metrics and in the log.
#![cfg(target_os = "linux")]

use std::sync::mpsc::{Sender, channel};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;
use tachometer::{Engine, ManualClock, Registry, Snapshot, group};
use test_support::forked::{ChildExit, run_forked};
use test_support::process::isolated_stderr;
use test_support::run_isolated;

const SECOND: Duration = Duration::from_secs(1);

/// Returns an engine with a manual clock and self-monitoring metrics.
fn engine(clock: &ManualClock) -> Engine {
    let engine = Engine::builder().registry(&Registry::new()).manual(clock).own_metrics(true);
    engine.cut_timeout(Duration::from_millis(5)).start().unwrap()
}

/// A thread that keeps a group open until `end` is called.
struct Straggler {
    thread: JoinHandle<()>,
    id: u32,
    /// Dropping this sender lets the thread close its group and exit.
    end: Sender<()>,
}

impl Straggler {
    fn begin(name: &str) -> Straggler {
        let ((end, ended), (id_sender, id_receiver)) = (channel(), channel());
        let run = move || {
            let _group = group();
            id_sender.send(thread_id()).unwrap();
            ended.recv().unwrap_err();
        };
        let thread = Builder::new().name(name.to_owned()).spawn(run).unwrap();
        Straggler { thread, id: id_receiver.recv().unwrap(), end }
    }

    fn end(self) {
        drop(self.end);
        self.thread.join().unwrap();
    }
}

/// Returns the calling thread's OS thread ID.
fn thread_id() -> u32 {
    // SAFETY: `gettid` has no preconditions.
    unsafe { libc::gettid() as u32 }
}

fn names(now: &Snapshot) -> Vec<&str> {
    now.stragglers().iter().map(|straggler| straggler.name.as_str()).collect()
}

/// Returns how long threads called `name` have delayed snapshots, in seconds.
fn delay(now: &Snapshot, name: &str) -> f64 {
    now.gauge_with("tachometer_straggler_seconds", &[("thread", name)]).unwrap()
}

#[test]
fn a_straggler_is_named_until_it_resumes() {
    run_isolated(|| {
        let clock = ManualClock::at(Duration::ZERO);
        let engine = engine(&clock);
        assert_eq!(engine.refresh().stragglers(), []);
        let applier = Straggler::begin("applier");
        clock.advance(SECOND);
        let now = engine.refresh();
        assert_eq!((now.moving_shards(), names(&now)), (1, vec!["applier"]));
        assert_eq!((now.stragglers()[0].thread, now.stragglers()[0].since), (applier.id, SECOND));
        // A second straggler, whose name needs escaping.
        let other = Straggler::begin("a \"b\"\n\\");
        clock.advance(SECOND);
        let now = engine.refresh();
        assert_eq!(names(&now), ["applier", "a \"b\"\n\\"]);
        assert!((0.005..0.5).contains(&delay(&now, "applier")), "as of the snapshot before");
        clock.advance(SECOND);
        let now = engine.refresh();
        assert!((1.0..1.5).contains(&delay(&now, "applier")), "{}", delay(&now, "applier"));
        assert!(delay(&now, "a \"b\"\n\\") < 0.5);
        let text = test_support::render_text(&engine);
        assert!(text.contains(r#"tachometer_straggler_seconds{thread="a \"b\"\n\\"} "#), "{text}");
        applier.end();
        other.end();
        assert_eq!(engine.refresh().stragglers(), []);
        let now = engine.refresh();
        assert!(now.is_complete());
        assert_eq!([delay(&now, "applier"), delay(&now, "a \"b\"\n\\")], [0.0, 0.0]);
        // The series stays at zero for `STRAGGLER_SERIES_IDLE`, and then expires.
        clock.advance(tachometer::limits::STRAGGLER_SERIES_IDLE - SECOND);
        engine.refresh();
        assert_eq!(delay(&engine.refresh(), "applier"), 0.0);
        clock.advance(2 * SECOND);
        for _ in 0..3 {
            drop(engine.refresh());
        }
        assert_eq!(engine.refresh().select("tachometer_straggler_seconds", &[]).count(), 0);
    });
}

#[test]
fn a_straggler_keeps_its_name_after_a_rename_or_exit() {
    run_isolated(|| {
        let clock = ManualClock::at(Duration::ZERO);
        let engine = engine(&clock);
        let ((resume, resumed), (done, is_done)) = (channel::<()>(), channel());
        let thread = Builder::new().name("first".to_owned()).spawn(move || {
            // The group is never closed.
            std::mem::forget(group());
            for name in [c"second", c"third"] {
                done.send(()).unwrap();
                resumed.recv().unwrap();
                // SAFETY: `name` is NUL-terminated, and the kernel copies it.
                unsafe { libc::prctl(libc::PR_SET_NAME, name.as_ptr()) };
            }
        });
        is_done.recv().unwrap();
        assert_eq!(names(&engine.refresh()), ["first"]);
        resume.send(()).unwrap();
        is_done.recv().unwrap();
        assert_eq!(names(&engine.refresh()), ["first"]);
        resume.send(()).unwrap();
        thread.unwrap().join().unwrap();
        assert_eq!(names(&engine.refresh()), ["first"]);
        // A thread that exited before its name was read.
        clock.advance(SECOND);
        std::thread::spawn(|| std::mem::forget(group())).join().unwrap();
        assert_eq!(names(&engine.refresh()), ["first", "unknown"]);
        // A snapshot counts all 12 stragglers, but names at most 8.
        let many: Vec<_> = (0..10).map(|_| Straggler::begin("many")).collect();
        let now = engine.refresh();
        assert_eq!((now.moving_shards(), now.stragglers().len()), (12, 8));
        many.into_iter().for_each(Straggler::end);
    });
}

#[test]
fn a_forked_child_reports_its_own_thread_id() {
    run_isolated(|| {
        drop(group());
        let end = run_forked(|| {
            let _group = group();
            let read_stragglers =
                || engine(&ManualClock::at(SECOND)).refresh().stragglers().to_vec();
            let reported = std::thread::spawn(read_stragglers).join().unwrap();
            assert_eq!((reported.len(), reported[0].thread), (1, thread_id()));
        });
        assert_eq!(end, ChildExit::Returned);
    });
}

#[test]
fn a_lasting_delay_is_logged_when_it_starts_and_ends() {
    let Some(log) = isolated_stderr(cause_a_brief_and_a_lasting_delay) else { return };
    let lines: Vec<_> = log.lines().filter(|line| line.starts_with("tachometer: ")).collect();
    let [start_line, end_line] = lines[..] else { panic!("{log}") };
    let prefix = "tachometer: snapshots are incomplete because these threads have not finished an update or closed a group: ";
    assert!(start_line.starts_with(&format!("{prefix}\"a\\\"b\\n\" (")), "{start_line}");
    assert_eq!(end_line, "tachometer: threads no longer delay snapshots");
}

fn cause_a_brief_and_a_lasting_delay() {
    let clock = ManualClock::at(Duration::ZERO);
    let engine = engine(&clock);
    // A brief delay is normal on a busy machine, and is not logged.
    let short = Straggler::begin("short");
    assert!(!engine.refresh().is_complete());
    short.end();
    clock.advance(SECOND);
    assert!(engine.refresh().is_complete());
    let long = Straggler::begin("a\"b\n");
    for _ in 0..5 {
        assert!(!engine.refresh().is_complete());
        clock.advance(SECOND);
    }
    long.end();
    for _ in 0..2 {
        assert!(engine.refresh().is_complete());
    }
}
