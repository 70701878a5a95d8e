//! Runs a program in a pseudo-terminal and reads its screen.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::num::NonZeroU16;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};
use vt100::{Parser, Screen};

/// The timeout for waiting on a condition. An idle machine needs a few seconds at most.
const TIMEOUT: Duration = Duration::from_secs(60);

pub const RIGHT: &str = "\x1b[C";
pub const ENTER: &str = "\r";

/// A program that runs in a pseudo-terminal. The program is killed on drop.
pub struct Terminal {
    child: Child,
    /// The test's side of the terminal. Key presses are written to it, and output is read from it.
    controller: File,
    parser: Arc<Mutex<Parser>>,
}

impl Terminal {
    /// Starts `program` with a new controlling terminal of the given size.
    pub fn start(program: &str, arguments: &[&str], (columns, rows): (u16, u16)) -> Terminal {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let controller = openpt(flags).expect("a pseudo-terminal");
        grantpt(&controller)
            .and_then(|()| unlockpt(&controller))
            .expect("the terminal is unlocked");
        tcsetwinsize(&controller, size(columns, rows)).expect("the size is set");
        let name = ptsname(&controller, Vec::new()).expect("the terminal has a name");
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let program_side = File::from(
            rustix::fs::open(&*name, flags, Mode::empty()).expect("the program's side opens"),
        );
        let copy = || Stdio::from(program_side.try_clone().expect("a copy"));
        // Use a new session, so that the program cannot reach the test's own terminal.
        let mut command = Command::new(program);
        let take_terminal = || {
            rustix::process::setsid()?;
            Ok(rustix::process::ioctl_tiocsctty(rustix::stdio::stdin())?)
        };
        // SAFETY: the closure makes two system calls, and neither allocates nor locks.
        unsafe { command.pre_exec(take_terminal) };
        command.args(arguments).env("TERM", "xterm-256color");
        command.env_remove("NO_COLOR").env_remove("TACHO_TOKEN");
        let child =
            command.stdin(copy()).stdout(copy()).stderr(copy()).spawn().expect("the command runs");
        let controller = File::from(controller);
        let (rows, columns) = (non_zero(rows), non_zero(columns));
        let parser = Arc::new(Mutex::new(Parser::new(rows, columns, 0)));
        let (mut output, shared_parser) = (controller.try_clone().expect("a copy"), parser.clone());
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            // Reading fails once the program has closed the other side.
            while let Ok(read @ 1..) = output.read(&mut bytes) {
                shared_parser.lock().expect("no panic").process(&bytes[..read]);
            }
        });
        Terminal { child, controller, parser }
    }

    fn parser(&self) -> MutexGuard<'_, Parser> {
        self.parser.lock().expect("no panic")
    }

    /// Sends key presses, given as terminal input bytes.
    pub fn press(&mut self, keys: &str) {
        self.controller.write_all(keys.as_bytes()).expect("the keys are written");
    }

    pub fn resize(&self, columns: u16, rows: u16) {
        self.parser().screen_mut().set_size(non_zero(rows), non_zero(columns));
        tcsetwinsize(&self.controller, size(columns, rows)).expect("the size is set");
    }

    /// Polls the screen until `probe` returns a value.
    pub fn wait<T>(&self, what: &str, mut probe: impl FnMut(&Screen) -> Option<T>) -> T {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(found) = probe(self.parser().screen()) {
                return found;
            }
            let screen_text = || self.parser().screen().contents();
            assert!(Instant::now() < deadline, "timed out waiting for {what}:\n{}", screen_text());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits until a row of the screen has all of `parts`, and returns it.
    pub fn wait_for_row(&self, parts: &[&str]) -> String {
        self.wait(&format!("{parts:?}"), |screen| row_with(screen, parts))
    }

    /// Waits until no row has `text`.
    pub fn wait_without(&self, text: &str) {
        self.wait(&format!("the end of {text:?}"), |screen| {
            row_with(screen, &[text]).is_none().then_some(())
        });
    }

    /// Waits until the program has ended by itself.
    pub fn wait_for_end(&mut self) -> ExitStatus {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = self.child.try_wait().expect("the child can be polled") {
                return status;
            }
            assert!(Instant::now() < deadline, "the program does not end");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Returns whether the terminal is in canonical mode with echo, as a shell expects.
    pub fn is_cooked(&self) -> bool {
        let modes = tcgetattr(&self.controller).expect("the terminal has attributes").local_modes;
        modes.contains(LocalModes::ICANON | LocalModes::ECHO)
    }

    /// Returns a copy of the current screen.
    pub fn screen(&self) -> Screen {
        self.parser().screen().clone()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the rows of the screen, without trailing blanks.
pub fn rows(screen: &Screen) -> Vec<String> {
    screen.rows(0, screen.size().1.get()).collect()
}

/// The first row that has all of `parts`.
pub fn row_with(screen: &Screen, parts: &[&str]) -> Option<String> {
    rows(screen).into_iter().find(|row| parts.iter().all(|part| row.contains(part)))
}

fn size(columns: u16, rows: u16) -> Winsize {
    Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 }
}

fn non_zero(size: u16) -> NonZeroU16 {
    NonZeroU16::new(size).expect("a terminal has rows and columns")
}
