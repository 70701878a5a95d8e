//! Helpers that run the `tacho` binary.

use std::borrow::BorrowMut;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Output, Stdio};

/// Builds a command from whitespace-separated arguments.
pub fn tacho(line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
    command.args(line.split_whitespace());
    command
}

/// Runs a command, and returns its result with its standard output and error as text.
pub fn output(mut command: impl BorrowMut<Command>) -> (Output, String, String) {
    let output = command.borrow_mut().output().expect("the command runs");
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    (output, out, err)
}

/// Like [`output`], but interrupts the command once `should_stop` returns `true` for the standard
/// error read so far. The command must have its own deadline, in case it is never interrupted.
pub fn output_until(
    command: &mut Command,
    mut should_stop: impl FnMut(&str) -> bool,
) -> (Output, String, String) {
    let mut child =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the command runs");
    let (mut err, mut is_interrupted) = (String::new(), false);
    for line in BufReader::new(child.stderr.take().expect("a pipe")).lines() {
        err.extend([&line.expect("text"), "\n"]);
        if !is_interrupted && should_stop(&err) {
            is_interrupted = true;
            interrupt(&child);
        }
    }
    let output = child.wait_with_output().expect("the process exits");
    assert!(is_interrupted, "the command exited before it was interrupted: {err}");
    let out = String::from_utf8(output.stdout.clone()).expect("text");
    (output, out, err)
}

/// Returns whether `text` contains `parts` in this order.
pub fn has_in_order(text: &str, parts: &[&str]) -> bool {
    let mut rest = text;
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    true
}

/// Returns the progress output of `--compare` from the last repeated round onwards, or all of the
/// output if no round was repeated. A round is repeated if it stalls.
pub fn last_round(progress: &str) -> &str {
    progress.rsplit_once("repeating this round").map_or(progress, |(_, rest)| rest)
}

/// Sends SIGINT, as Ctrl-C does.
pub fn interrupt(child: &Child) {
    test_support::process::signal(child, libc::SIGINT);
}
