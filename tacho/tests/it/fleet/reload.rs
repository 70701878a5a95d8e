//! What `tacho fleet` applies and reports when a reloaded configuration has an unusable target.

use std::fs;

use tachometer::limits::MAX_SOURCE_NAME_BYTES;

use crate::common::command::tacho;
use crate::common::process::Process;
use crate::fleet::fixtures::{Node, wait_for_number};

#[test]
fn a_failed_reload_reports_whether_the_targets_changed() {
    let node = Node::start();
    let address = node.listener.local_addr();
    let source =
        |name: &str| format!("[sources.{name}]\ntype = 'page'\nurl = 'http://{address}/metrics'\n");
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("fleet.toml");
    // Replace the file atomically, so that the fleet never reads an incomplete configuration.
    let write = |text: String| {
        let staged_file = directory.path().join("staged.toml");
        fs::write(&staged_file, text).expect("the file is written");
        fs::rename(&staged_file, &file).expect("the file is replaced");
    };
    write(source("old"));
    let mut process =
        Process::spawn(tacho("fleet --interval 1s --listen 127.0.0.1:0 --config").arg(&file));
    let fleet = process.wait_for_address();

    // A source without its token cannot be created, so the old target is not replaced.
    let token =
        format!("bearer_token = {{ file = '{}' }}\n", directory.path().join("missing").display());
    write(source("a") + &source("b") + &source("locked") + &token);
    process.wait_for_line("was not applied: cannot scrape target locked");
    wait_for_number(&fleet, "fleet_configuration_reloads_total{result=\"refused\"}", 1.0);
    wait_for_number(&fleet, "fleet_target_up{instance=\"old\"}", 1.0);

    // An overlong name is rejected only when its source starts, after the other changes.
    write(source("a") + &source("b") + &source(&"x".repeat(MAX_SOURCE_NAME_BYTES + 1)));
    process.wait_for_line("was only partly applied (2 targets)");
    wait_for_number(&fleet, "sum(fleet_target_up)", 2.0);
}
