//! What becomes of the processes of a command: they end with their owner, and leave no zombie.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;
use tachometer::source::{
    CommandSource, PollLimits, PollSettings, Polled, Source, SourceError, Sources, from_fn,
};
use tachometer::{Engine, Registry};
use tachometer_source::{KillSwitch, run_command};
use test_support::loopback::{NEVER, WAIT_TIMEOUT, wait_for, wait_until};
use test_support::run_isolated;

fn script(text: &str) -> CommandSource {
    CommandSource::new("script", "/bin/sh", ["-c", text]).unwrap()
}

fn limits(time: Duration) -> PollLimits {
    let mut limits = PollLimits::default();
    limits.time = time;
    limits
}

/// Returns the path of a file that does not exist yet.
fn new_file(name: &str) -> PathBuf {
    let file =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}", std::process::id()));
    let _ = fs::remove_file(&file);
    file
}

/// Waits until a script has written a process ID to `file`, and removes the file.
fn take_id(file: &Path) -> u32 {
    let read = || fs::read_to_string(file).ok()?.strip_suffix('\n')?.parse().ok();
    let id = wait_for("a process ID", read);
    fs::remove_file(file).unwrap();
    id
}

/// Returns whether a process is a zombie, and its parent.
fn status(id: u32) -> Option<(bool, u32)> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()? == "Z", fields.next()?.parse().ok()?))
}

fn is_child(id: u32) -> bool {
    status(id).is_some_and(|(_, parent)| parent == std::process::id())
}

fn is_zombie(id: u32) -> bool {
    status(id).is_some_and(|(is_zombie, _)| is_zombie)
}

/// Returns the children of this process, including zombies.
fn children() -> Vec<u32> {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    ids.filter(|&id| is_child(id)).collect()
}

/// Runs `body` in a process that inherits orphans, as process 1 does, and has children of its own.
/// `body` gets a function that counts the other children.
fn as_process_1(body: impl FnOnce(&dyn Fn() -> usize)) {
    run_isolated(|| {
        // SAFETY: this option takes no pointers.
        assert_eq!(unsafe { libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1_usize) }, 0);
        let mut exited = Command::new("setsid").args(["sh", "-c", "exit 7"]).spawn().unwrap();
        let mut running = Command::new("sleep").arg("600").spawn().unwrap();
        wait_until("the application's child to exit", || is_zombie(exited.id()));
        body(&|| children().len() - 2);
        assert_eq!(exited.wait().unwrap().code(), Some(7));
        assert_eq!(running.try_wait().unwrap(), None);
        running.kill().unwrap();
        running.wait().unwrap();
    });
}

#[test]
fn killed_processes_are_reaped() {
    as_process_1(|left| {
        let timeout = Duration::from_millis(100);
        for text in ["sleep 600 | grep -q OK", "(sh -c 'sleep 600 & wait' & wait) & wait"] {
            let mut command = script(text);
            let error = SourceError::TimedOut { limit: timeout };
            assert_eq!(run_command(&mut command, timeout, None).unwrap_err(), error);
            assert_eq!(left(), 0, "{text}");
            assert_eq!(command.poll(&limits(timeout)).unwrap_err(), error);
            assert_eq!(left(), 0, "{text}");
        }
        run_command(&mut script("sleep 600 | cat & (true &)"), NEVER, None).unwrap();
        assert_eq!(left(), 0);
    });
}

/// `su -c` starts its command in a new session and waits for it, as `setsid -w` does.
#[test]
fn a_timeout_also_ends_the_groups_and_sessions_that_a_command_has_started() {
    as_process_1(|left| {
        let timeout = Duration::from_millis(200);
        for text in [
            "exec setsid -w sleep 20",
            "setsid -w sh -c 'sleep 20 | cat'; true",
            "timeout 20 sleep 20; true",
            "exec setsid -w timeout 20 setsid -w sh -c 'sleep 20 & wait'",
        ] {
            let mut command = script(text);
            let error = SourceError::TimedOut { limit: timeout };
            assert_eq!(run_command(&mut command, timeout, None).unwrap_err(), error);
            assert_eq!(left(), 0, "{text}");
            assert_eq!(command.poll(&limits(timeout)).unwrap_err(), error);
            assert_eq!(left(), 0, "{text}");
        }
    });
}

#[test]
fn a_stopped_command_ends_its_sessions_in_a_process_that_inherits_no_orphans() {
    let (switch, file) = (KillSwitch::default(), new_file("session"));
    let mut command = script(&format!("exec setsid -w sh -c 'echo $$ >{file:?}; exec sleep 600'"));
    std::thread::scope(|scope| {
        scope.spawn(|| switch.control(|| run_command(&mut command, NEVER, None)));
        let id = take_id(&file);
        KillSwitch::trip([&switch]);
        wait_until("it has ended", || status(id).is_none_or(|(is_zombie, _)| is_zombie));
    });
}

#[test]
fn a_process_that_outlives_its_run_is_reaped_by_a_later_one() {
    as_process_1(|left| {
        // A canary's process survives only outside its group, where `timeout` puts it.
        for (is_canary, wrapper) in [(false, ""), (false, "timeout 600"), (true, "timeout 600")] {
            let (file, once) = (new_file("outlives"), new_file("outlives-once"));
            let mut command = script(&format!(
                "[ -e {once:?} ] && exit; : >{once:?}
                 {wrapper} sh -c 'echo $$ >{file:?}; exec sleep 600' >/dev/null &
                 until [ -s {file:?} ]; do sleep 0.01; done"
            ));
            let mut run = || {
                if is_canary {
                    run_command(&mut command, NEVER, None).unwrap();
                } else {
                    command.poll(&limits(NEVER)).unwrap();
                }
            };
            run();
            run();
            let id = take_id(&file);
            assert_eq!((left(), is_zombie(id)), (1, false), "it keeps running");
            // SAFETY: `kill` takes no pointers.
            assert_eq!(unsafe { libc::kill(id as i32, libc::SIGKILL) }, 0);
            wait_until("it has exited", || {
                children().into_iter().filter(|&id| is_zombie(id)).count() == 2
            });
            run();
            assert_eq!(left(), 0, "{is_canary} {wrapper}");
            fs::remove_file(once).unwrap();
        }
    });
}

#[test]
fn a_process_that_outlives_its_source_is_reaped_by_another() {
    as_process_1(|left| {
        let file = new_file("abandoned");
        script(&format!("sleep 600 >/dev/null & echo $! >{file:?}")).poll(&limits(NEVER)).unwrap();
        let id = take_id(&file);
        run_command(&mut script("true"), NEVER, None).unwrap();
        assert_eq!((left(), is_zombie(id)), (1, false), "it keeps running");
        // SAFETY: `kill` takes no pointers.
        assert_eq!(unsafe { libc::kill(id as i32, libc::SIGKILL) }, 0);
        wait_until("it has exited", || is_zombie(id));
        run_command(&mut script("true"), NEVER, None).unwrap();
        assert_eq!(left(), 0);
    });
}

#[test]
fn a_command_ends_with_its_source_and_is_not_reported() {
    as_process_1(|left| {
        for how in ["remove", "drop", "shutdown"] {
            for prefix in ["", "exec >&-;"] {
                let file = new_file("ends");
                let mut command = script(&format!("{prefix} echo $$ >{file:?}; sleep 600 | cat"));
                let wrapped = from_fn("wrapped", move |limits| command.poll(limits));
                let engine = Engine::builder().registry(&Registry::new()).start().unwrap();
                let (sender, polls) = mpsc::channel();
                let sources = Sources::builder()
                    .source(wrapped, PollSettings::new().time_limit(NEVER))
                    .receiver(move |_: &Polled<'_>| sender.send(()).unwrap());
                let mut sources = Some(sources.start(&engine).unwrap());
                take_id(&file);
                match how {
                    "remove" => assert!(sources.as_ref().unwrap().remove("wrapped")),
                    "drop" => sources = None,
                    _ => assert!(engine.shutdown(WAIT_TIMEOUT)),
                }
                assert_eq!(left(), 0, "{how} {prefix}");
                drop(sources);
                assert_eq!(polls.iter().count(), 0, "{how} {prefix}");
            }
        }
    });
}

#[test]
fn a_kill_switch_ends_only_its_own_commands() {
    let (switch, file) = (KillSwitch::default(), new_file("switch"));
    let mut command = script(&format!("echo $$ >{file:?}; sleep 600"));
    std::thread::scope(|scope| {
        let run = scope.spawn(|| switch.control(|| run_command(&mut command, NEVER, None)));
        let id = take_id(&file);
        KillSwitch::trip([&switch]);
        assert!(!is_child(id));
        assert!(run.join().unwrap().is_err());
    });
    assert!(switch.control(|| run_command(&mut command, NEVER, None)).is_err());
    assert!(!file.exists(), "no further command starts");
    run_command(&mut script("true"), NEVER, None).unwrap();
}
