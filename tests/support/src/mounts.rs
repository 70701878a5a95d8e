//! Private file systems that a test can fill or make read-only.

use crate::process::{current_test_command, run_isolated_with};
use std::process::Command;

/// Runs `body` in a child process with new user and mount namespaces. `body` receives a function
/// that runs `mount` with the given arguments.
///
/// Returns what the child wrote to standard error, or `None` in the child itself.
pub fn with_mount_namespace(body: impl FnOnce(&dyn Fn(&[&str]))) -> Option<String> {
    let mount = |arguments: &[&str]| {
        let output = Command::new("mount").args(arguments).output().expect("there is `mount`");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    let test = current_test_command();
    let mut unshare = Command::new("unshare");
    // `-U` and `-m` create the namespaces. `-r` makes the user root there, as `mount` requires.
    unshare.arg("-Urm").arg(test.get_program()).args(test.get_args());
    run_isolated_with(unshare, || body(&mount))
}
