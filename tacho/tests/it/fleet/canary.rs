//! A fleet judges its own canaries and those of its targets.

use std::time::Duration;

use tacho::fleet::{Fleet, FleetArgs};
use tachometer::facade::canary::Canary;
use test_support::loopback::refusing_address;

use super::diagnosis::start_node;
use super::fixtures::{args, wait_for_number};

#[test]
fn the_rules_read_the_canaries_of_the_fleet_and_of_its_targets() {
    let (listener, engine, _condition) = start_node(1);
    let canary = Canary::builder("inside").interval(Duration::from_millis(50));
    let _canary = canary.start(engine.registry(), || Err::<(), _>("refused")).expect("a canary");

    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("fleet.toml");
    let urls = format!("urls = ['http://{}']", refusing_address());
    let text = format!("[canary.outside]\n{urls}\nlabels.group = '7'\n[canary.plain]\n{urls}");
    std::fs::write(&file, text).expect("the file is written");
    let args = FleetArgs { config: Some(file), ..args(&[format!("n1={}", listener.local_addr())]) };
    let fleet = Fleet::start(&args).expect("the fleet starts");
    for labels in ["canary='inside'", "canary='outside', group='7'", "canary='plain'"] {
        wait_for_number(&fleet, &format!("canary:requests_suffering:ratio15s{{{labels}}}"), 1.0);
    }
    wait_for_number(&fleet, "count(canary_request_duration_seconds)", 3.0);
    fleet.stop();
}
