//! A fleet with as many targets as it may have.

use std::fs;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;

use tacho::fleet::{Fleet, FleetArgs};
use test_support::loopback::{NEVER, free_address, wait_until};

use super::fixtures::args;

/// Replaces `file` by a configuration with a target at `address` for each of `ids`.
fn configure(file: &Path, ids: Range<usize>, address: SocketAddr) {
    let mut text = String::new();
    for id in ids {
        text += &format!("[sources.n{id}]\ntype = 'page'\nurl = 'http://{address}/metrics'\n");
    }
    let staged = file.with_extension("new");
    fs::write(&staged, text).expect("the file is written");
    fs::rename(&staged, file).expect("the file is replaced");
}

#[test]
fn targets_that_replace_others_have_their_own_state() {
    let folder = tempfile::tempdir().expect("a folder");
    let (file, dead) = (folder.path().join("fleet.toml"), free_address());
    configure(&file, 0..600, dead);
    let args = FleetArgs { config: Some(file.clone()), interval: NEVER, ..args(&[]) };
    let fleet = Fleet::start(&args).expect("the fleet starts");
    let all_are_down = |mut ids: Range<usize>| {
        let snapshot = fleet.engine().refresh();
        ids.all(|id| {
            let name = format!("n{id}");
            snapshot.gauge_with("fleet_target_up", &[("instance", name.as_str())]) == Ok(0.0)
        })
    };
    wait_until("the first targets are down", || all_are_down(0..600));
    configure(&file, 600..1_200, dead);
    // No snapshot may end the old series before the new ones exist.
    wait_until("the new targets have been scraped", || {
        let status = fleet.sources().status();
        status.iter().all(|target| target.polls > 0) && status.iter().any(|it| it.name == "n1199")
    });
    wait_until("the new targets are down", || all_are_down(600..1_200));
    fleet.stop();
}
