//! A fleet with as many targets as it may have.

use std::fs;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;

use tacho::fleet::{Fleet, FleetArgs};
use tachometer::limits::MAX_SOURCES;
use test_support::loopback::{NEVER, free_address, wait, wait_until};

use super::fixtures::{args, get_json};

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
#[ignore = "slow"]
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

#[test]
fn too_many_targets_show_in_health_until_the_file_is_mended() {
    let log = test_support::process::isolated_stderr(|| {
        let folder = tempfile::tempdir().expect("a folder");
        let (file, dead) = (folder.path().join("fleet.toml"), free_address());
        configure(&file, 0..0, dead);
        let address = super::target("work 1\n".to_owned());
        let args = FleetArgs { config: Some(file.clone()), ..args(&[format!("fixed={address}")]) };
        let fleet = Fleet::start(&args).expect("the fleet starts");
        let shows = |text: &str| get_json(&fleet, "/health").1.to_string().contains(text);

        // The file alone has too many, and then only together with the command line.
        for count in [MAX_SOURCES + 1, MAX_SOURCES] {
            configure(&file, 0..count, dead);
            wait_until("health shows the refusal", || {
                shows("configuration was refused; see the log")
            });
            assert_ne!(get_json(&fleet, "/health").1["status"], "healthy");
            assert_eq!(fleet.sources().names(), ["fixed"]);
            if count > MAX_SOURCES {
                configure(&file, 0..0, dead);
                wait_until("the refusal has ended", || !shows("was refused"));
            }
        }
        fleet.stop();
    });
    let Some(log) = log else { return };
    assert!(log.contains("fleet --backend") && log.contains("pass --backend"), "{log}");
}

#[test]
#[ignore = "slow"]
fn many_dead_targets_are_one_page() {
    let dead = free_address();
    let targets: Vec<_> = (0..30).map(|id| format!("n{id}={dead}")).collect();
    let fleet = Fleet::start(&args(&targets)).expect("the fleet starts");
    wait(|| {
        let (_, response) = get_json(&fleet, "/api/v1/alerts");
        let alerts = response["data"]["alerts"].as_array().expect("a list");
        let count =
            |name: &str| alerts.iter().filter(|alert| alert["labels"]["alertname"] == name).count();
        match ["FleetOutage", "FleetTargetStale", "FleetTargetDown"].map(count) {
            [1, 0, 30] => Ok(()),
            counts => Err(format!("{counts:?}")),
        }
    });
    fleet.stop();
}
