//! The `tacho` command as a user runs it.

use std::borrow::BorrowMut;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Output, Stdio};

/// The command with the arguments of `line`.
pub fn tacho(line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
    command.args(line.split_whitespace());
    command
}

/// How it ended, and what it wrote to its standard output and its standard error.
pub fn output(mut command: impl BorrowMut<Command>) -> (Output, String, String) {
    let output = command.borrow_mut().output().expect("the command runs");
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    (output, out, err)
}

/// Runs it until `is_enough` of what it has written to its standard error, then asks it to end. What it returns is that of
/// [`output`]. It is to end by itself before long, in case that it is never enough.
pub fn output_once(
    command: &mut Command,
    mut is_enough: impl FnMut(&str) -> bool,
) -> (Output, String, String) {
    let mut child =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the command runs");
    let (mut err, mut is_asked) = (String::new(), false);
    for line in BufReader::new(child.stderr.take().expect("a pipe")).lines() {
        err.extend([&line.expect("text"), "\n"]);
        if !is_asked && is_enough(&err) {
            is_asked = true;
            interrupt(&child);
        }
    }
    let output = child.wait_with_output().expect("it ends");
    assert!(is_asked, "it ended by itself: {err}");
    let out = String::from_utf8(output.stdout.clone()).expect("text");
    (output, out, err)
}

/// Whether `text` has these, one after the other.
pub fn has_in_order(text: &str, parts: &[&str]) -> bool {
    let mut rest = text;
    parts.iter().all(|part| {
        let found = rest.split_once(part);
        found.is_some_and(|(_, after)| {
            rest = after;
            true
        })
    })
}

/// Returns the progress output of `--compare` since it last had to repeat a stalled round.
pub fn last_round(progress: &str) -> &str {
    progress.rsplit_once("repeating this round").map_or(progress, |(_, rest)| rest)
}

/// Asks it to end, as Ctrl-C does.
pub fn interrupt(child: &Child) {
    test_support::process::signal(child, libc::SIGINT);
}
