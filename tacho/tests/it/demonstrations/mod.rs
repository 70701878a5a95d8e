//! Each demonstration, with each of its faults, agrees with its clients and shows its fault in a
//! post-mortem.

mod child;
mod clients;
mod run;

use std::sync::{Mutex, PoisonError};
use std::thread;

use crate::common::scrape::get_json;
use child::become_demonstration_if_asked;
use clients::{HOTSTUFF, Overview, RAFT, assert_agreement};
use run::{Remains, Run, STATUS_LINE, has_cause};

/// The clients are few, so that a fault puts them behind their schedule.
const ONE_GROUP: &str = "raft --log memory --clients 2 --rate 50";
const GROUPS: &str = "raft --log memory --clients 2 --rate 50 --groups 3";
const SHARED_GROUPS: &str = "raft --log memory --clients 2 --rate 50 --groups 3 --shared-series";
/// A probe samples from about 300 writes per second on.
const SAMPLED: &str = "raft --log memory --clients 8 --rate 400 --sampled-timing";
const CHAIN: &str = "hotstuff --clients 4 --rate 4";

/// A flag that injects a fault.
struct Fault {
    flag: &'static str,
    /// The cause that the diagnosis finds, unless the flag does no harm.
    cause: Option<&'static str>,
    /// A line of the output, and how often it has appeared once the clients have been through the
    /// fault and the recovery.
    cycle: (usize, &'static str),
}

const NO_FAULT: Fault = Fault { flag: "", cause: None, cycle: (10, STATUS_LINE) };
const KILLS: Fault =
    Fault { flag: "--kill-leader-every 4s", cause: Some("restarts"), cycle: (3, "was restarted") };
const DISK_STALLS: Fault =
    Fault { flag: "--stall disk", cause: Some("disk"), cycle: (4, "stalls its next") };
const APPLY_STALLS: Fault =
    Fault { flag: "--stall apply", cause: Some("state_machine"), cycle: (4, "stalls its next") };
const SLOW_FOLLOWER: Fault =
    Fault { flag: "--slow-follower", cause: Some("network"), cycle: (10, STATUS_LINE) };

const RAFT_FAULTS: [Fault; 7] = [
    NO_FAULT,
    KILLS,
    DISK_STALLS,
    APPLY_STALLS,
    Fault { flag: "--isolate-follower", cause: Some("network"), cycle: (2, "was cut off") },
    Fault { flag: "--snapshot-every 2s", cause: None, cycle: (10, STATUS_LINE) },
    SLOW_FOLLOWER,
];

// Each replica has threads that busy-poll, so only a few chains can run at once.
const HOTSTUFF_OUTAGES: [Fault; 4] = [
    Fault {
        flag: "--isolate-replica 30s",
        cause: Some("network"),
        cycle: (2, "s  replica 4 was cut off"),
    },
    Fault { flag: "--halt-commits", cause: Some("absent"), cycle: (2, "are dropped") },
    Fault {
        flag: "--slow-network 30s",
        cause: Some("network"),
        cycle: (2, "s  the network is slow"),
    },
    Fault { flag: "--stop-replica 30s", cause: Some("down"), cycle: (2, "was stopped") },
];
const OTHER_HOTSTUFF_FAULTS: [Fault; 3] = [
    NO_FAULT,
    Fault { flag: "--crowd-storage 5m", cause: Some("disk"), cycle: (10, STATUS_LINE) },
    Fault { flag: "--byzantine-replica", cause: Some("byzantine"), cycle: (2, "never proposed") },
];

/// Asserts that `tacho diagnose` and `tacho open` show `cause`, and that the ending is `how`.
fn assert_post_mortem(remains: &Remains, how: &str, cause: Option<&str>) {
    let result = remains.diagnose();
    assert_eq!(result["endings"][0]["how"], how, "{result}");
    let (_open, address) = remains.open();
    let health = get_json(address, "/health");
    for found in [&result["faults"], &health["diagnoses"]] {
        // A busy machine can starve the nodes at any time, which hides other causes. But only the
        // ending takes a node down.
        let is_one_node_down = found.as_array().is_some_and(
            |all| matches!(&all[..], [one] if one["cause"] == "down" && one["node"].is_string()),
        );
        let is_right = match cause {
            // The process may end between the kill of a leader and its restart.
            Some("restarts") if is_one_node_down => true,
            Some(cause) => has_cause(found, cause) || has_cause(found, "cpu"),
            None => !has_cause(found, "down"),
        };
        assert!(is_right, "{how}: expected {cause:?} in {found}; {result}");
    }
}

/// Checks all three endings and the agreement with the clients in one run.
fn check_fault(test: &str, arguments: &str, fault: &Fault, overview: &Overview) {
    let run = Run::start(test, arguments);
    let [killed, panicked] = run.remains_during(fault.cause);
    run.wait_for_lines(fault.cycle.0, fault.cycle.1);
    run.wait_for_diagnosis(fault.cause);
    let stopped = run.stop();
    assert_agreement(&stopped, overview);
    assert_post_mortem(&killed, "killed_or_running", fault.cause);
    assert_post_mortem(&panicked, "panicked", fault.cause);
    assert_post_mortem(&stopped, "stopped", fault.cause);
}

/// Checks a panic that unwinds the run, and so takes its nodes down.
fn check_unwinding(test: &str, demonstration: &str, fault: &Fault) {
    let run = Run::start(test, &format!("{demonstration} {}", fault.flag));
    run.wait_for_diagnosis(fault.cause);
    assert_post_mortem(&run.panic(), "panicked", fault.cause);
}

/// Begins a test that starts demonstrations, and returns its name.
fn begin() -> String {
    become_demonstration_if_asked();
    thread::current().name().expect("the thread of a test has its name").to_owned()
}

/// Checks each fault, and unwinding with the last one. The runs mostly wait, so they run at once, each
/// in a thread that is named after it.
fn check(demonstration: &str, faults: &[Fault], overview: &Overview) {
    // More runs than those of one call would starve each other of CPU time.
    static TURN: Mutex<()> = Mutex::new(());
    let test = &begin();
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    thread::scope(|scope| {
        for fault in faults {
            let arguments = format!("{demonstration} {}", fault.flag);
            thread::Builder::new()
                .name(arguments.clone())
                .spawn_scoped(scope, move || check_fault(test, &arguments, fault, overview))
                .expect("a thread");
        }
        check_unwinding(test, demonstration, faults.last().expect("a fault"));
    });
}

#[test]
fn groups_whose_leader_is_killed_agree_with_their_clients() {
    let run = Run::start(&begin(), &format!("{GROUPS} --kill-leader-every 2s"));
    run.wait_for_lines(2, "was restarted");
    assert_agreement(&run.stop(), &RAFT);
}

#[test]
#[ignore = "slow"]
fn a_slow_follower_shows_after_a_kill_and_a_panic() {
    let run = Run::start(&begin(), &format!("{ONE_GROUP} {}", SLOW_FOLLOWER.flag));
    run.wait_for_diagnosis(SLOW_FOLLOWER.cause);
    let (killed, panicked) = (run.remains_of_a_kill(), run.panic());
    assert_post_mortem(&killed, "killed_or_running", SLOW_FOLLOWER.cause);
    assert_post_mortem(&panicked, "panicked", SLOW_FOLLOWER.cause);
}

#[test]
#[ignore = "needs minutes; ./check demonstrations runs it"]
fn each_demonstration_of_one_raft_group_tells_the_truth() {
    check(ONE_GROUP, &RAFT_FAULTS, &RAFT);
}

#[test]
#[ignore = "needs minutes; ./check demonstrations runs it"]
fn each_demonstration_of_many_groups_tells_the_truth() {
    check(GROUPS, &RAFT_FAULTS, &RAFT);
}

#[test]
#[ignore = "needs minutes; ./check demonstrations runs it"]
fn each_demonstration_of_shared_series_tells_the_truth() {
    check(SHARED_GROUPS, &RAFT_FAULTS, &RAFT);
}

#[test]
#[ignore = "needs minutes; ./check demonstrations runs it"]
fn each_demonstration_of_sampled_timing_tells_the_truth() {
    // The other faults delay no write.
    check(SAMPLED, &[KILLS, APPLY_STALLS, DISK_STALLS], &RAFT);
}

#[test]
#[ignore = "needs minutes; ./check demonstrations runs it"]
fn each_demonstration_of_a_hotstuff_outage_tells_the_truth() {
    check(CHAIN, &HOTSTUFF_OUTAGES, &HOTSTUFF);
}

#[test]
#[ignore = "needs minutes; ./check demonstrations runs it"]
fn each_demonstration_of_a_running_chain_tells_the_truth() {
    check(CHAIN, &OTHER_HOTSTUFF_FAULTS, &HOTSTUFF);
}
