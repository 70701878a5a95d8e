//! A seeded simulation of Raft clusters that compares the adapters' metrics and the shipped alerts
//! with what really happened.
//!
//! Real nodes of tikv's `raft` and of openraft 0.9 and 0.10 run on one thread, over a simulated
//! network and simulated disks, on a manual clock. An engine, a history and the rules of the Raft
//! bundles observe the nodes once per simulated second. A run is a list of *episodes*, each a
//! period of normal operation or of one fault. Each run checks that:
//!
//! 1. every series has its documented value ([`truth`], [`histograms`], [`writes`], [`links`] and
//!    [`condition`]);
//! 2. an alert fires only during a fault that explains it ([`alerts`]);
//! 3. each fault fires its alerts for the right node in time, and that they resolve ([`play`]).
//!
//! The runs of [`served`] have no episodes. They judge the pages by what the clients saw.
//!
//! `SIMULATION_SEEDS=0..1000` selects the random runs, and `SIMULATION_HOURS=24` lengthens the
//! longest run. Both need `--include-ignored`. The simulation is a separate test binary, because
//! giving one thread's timers a manual clock also disturbs the timers that are running on all other
//! threads.

mod alerts;
mod cluster;
mod condition;
mod environment;
mod episode;
mod histograms;
mod links;
mod monitor;
mod open;
mod play;
mod reads;
mod run;
mod served;
mod stages;
mod tally;
mod tikv;
mod truth;
mod writes;

use cluster::Cluster;
use environment::{Load, Setup};
use episode::Episode::{self, *};
use run::simulate;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Mutex;
use std::thread;

/// Runs one simulation, and panics with a list of all the problems that it found, if any.
fn check<C: Cluster>(setup: Setup, episodes: &[Episode], alerts: &[&str]) {
    let findings = simulate::<C>(setup, episodes, alerts);
    assert!(findings.is_empty(), "{setup:?}\n{episodes:?}\n{findings}");
}

/// Returns the seeds of the random runs: `SIMULATION_SEEDS`, or else `default`.
fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var("SIMULATION_SEEDS") else { return default };
    let range = text.split_once("..").and_then(|(a, b)| Some(a.parse().ok()?..b.parse().ok()?));
    range.filter(|range| !range.is_empty()).expect("SIMULATION_SEEDS is a range, such as 0..1000")
}

/// Returns five minutes of load followed by a slow follower. With `SIMULATION_HOURS`, a follower is
/// slow after each hour.
fn long_run() -> Vec<Episode> {
    let Ok(hours) = std::env::var("SIMULATION_HOURS") else {
        return vec![Unobserved(300), SlowFollower];
    };
    [Unobserved(3_600), SlowFollower].repeat(hours.parse().expect("SIMULATION_HOURS is a number"))
}

/// Runs a random scenario for each seed, and panics if any of them fails.
fn check_random_runs<C: Cluster>() {
    let fails = |seed: &u64| {
        let (setup, episodes) = episode::random(*seed);
        let findings = simulate::<C>(setup, &episodes, &[]);
        if !findings.is_empty() {
            println!("{} {setup:?}\n{episodes:?}\n{findings}", std::any::type_name::<C>());
        }
        !findings.is_empty()
    };
    assert_eq!(failing_seeds(seeds(0..2), fails), [0; 0], "these seeds failed");
}

/// Tries the `seeds` on all CPU cores, and returns those that fail.
fn failing_seeds(
    seeds: impl Iterator<Item = u64> + Send,
    fails: impl Fn(&u64) -> bool + Sync,
) -> Vec<u64> {
    let seeds = Mutex::new(seeds);
    let work =
        || std::iter::from_fn(|| seeds.lock().unwrap().next()).filter(&fails).collect::<Vec<_>>();
    thread::scope(|scope| {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    })
}

/// Declares one test for each of the given Raft libraries, or for all. Each test calls `$run` with
/// the library's [`Cluster`] as its type parameter, and has the attributes in the braces.
macro_rules! for_libraries {
    ([] $($call:tt)*) => { for_libraries!([raft, openraft_v0_9, openraft_v0_10] $($call)*); };
    ([$($library:ident),+] $attributes:tt $run:ident $arguments:tt) => {
        $(for_libraries!($library $attributes $run $arguments);)+
    };
    ($library:ident {$(#[$attribute:meta])*} $run:ident $arguments:tt) => {
        #[test]
        $(#[$attribute])*
        fn $library() {
            $run::<for_libraries!($library)> $arguments;
        }
    };
    (raft) => { tikv::Nodes };
    (openraft_v0_9) => { open::Nodes<open::V0_9> };
    (openraft_v0_10) => { open::Nodes<open::V0_10> };
}

/// Declares a module of tests for each `name on libraries: setup, episodes => alerts;` entry.
/// `libraries` defaults to all, and each of the optional `alerts` must fire.
macro_rules! runs {
    ($($(#[$attribute:meta])* $name:ident $(on $($library:ident),+)?: $setup:expr, $episodes:expr $(=> $($alert:literal),+)?;)*) => {
        /// The alerts that some run requires.
        const REQUIRED_ALERTS: &[&str] = &[$($($($alert,)+)?)*];

        $(mod $name {
            use super::*;

            for_libraries!([$($($library),+)?] {$(#[$attribute])*} check($setup, &$episodes, &[$($($alert),+)?]));
        })*
    };
}

mod random_runs_have_accurate_metrics_and_alerts {
    use super::*;

    for_libraries!([] { #[ignore = "slow"] } check_random_runs());
}

#[test]
fn every_alert_must_fire_in_some_run() {
    let bundles = monitor::bundles();
    let alerts = bundles.iter().flat_map(|bundle| bundle.alerts()).map(|alert| alert.name);
    // The simulated loops report appends and applies apart. `tests/it/raft_loops.rs` has one that does not.
    // The drill has the crash loops, the election storms and the short pauses. Only `served` reports requests.
    let elsewhere = [
        "RaftClientsUnserved",
        "RaftClientsDegraded",
        "RaftTurnsSlow",
        "RaftNodeRestarting",
        "RaftLeaderUnstable",
        "RaftLeaderPaused",
        "RaftLogsLost",
        "RaftSplitBrain",
        "RaftCommitsLost",
    ];
    let required = REQUIRED_ALERTS.iter().copied().chain(elsewhere);
    assert_eq!(BTreeSet::from_iter(alerts), BTreeSet::from_iter(required));
}

const DEFAULT_SETUP: Setup = Setup {
    seed: 1,
    voters: 3,
    load: Load::Light,
    compacts: true,
    writes_in_background: false,
    checks_quorum: true,
};

runs! {
    #[ignore = "slow"]
    lag_does_not_grow_with_the_log: Setup { compacts: false, ..DEFAULT_SETUP }, long_run();
    an_idle_group_reports_a_lost_quorum:
        Setup { voters: 5, load: Load::None, checks_quorum: false, ..DEFAULT_SETUP },
        [QuorumLost] => "RaftNoQuorum";
    #[ignore = "slow"]
    an_isolated_follower_does_not_page: DEFAULT_SETUP, [FollowerIsolated] => "RaftNodeIsolated";
    a_dead_follower_is_not_in_sync: DEFAULT_SETUP, [FollowerDown] => "RaftFollowerSilent", "RaftFollowerLag";
    a_member_that_never_responds_is_reported_as_silent: DEFAULT_SETUP, [MemberNeverStarts];
    replacing_a_member_fires_no_alert: DEFAULT_SETUP, [ReplaceMember];
    an_idle_group_is_healthy: DEFAULT_SETUP, [Idle, Steady];
    counters_stay_accurate_across_restarts: DEFAULT_SETUP, [RestartFollower, Steady, RestartLeader];
    a_requested_snapshot_is_not_counted_as_an_error: DEFAULT_SETUP, [RequestSnapshot];
    lost_heartbeats_are_counted_under_reads:
        Setup { load: Load::Reads, ..DEFAULT_SETUP },
        [ShortOutage];
    #[ignore = "slow"]
    the_stall_alert_names_the_hung_operation:
        Setup { voters: 1, ..DEFAULT_SETUP },
        [HungDisk, HungApply] => "RaftOperationStalled", "RaftWritesFailing";
    alerts_name_an_isolated_leader_as_the_cause:
        Setup { load: Load::None, checks_quorum: false, ..DEFAULT_SETUP },
        [LeaderIsolated];
    #[ignore = "slow"]
    slow_disks_fire_the_commit_latency_alert:
        Setup { writes_in_background: true, ..DEFAULT_SETUP },
        [SlowDisks] => "RaftCommitLatencyHigh", "RaftWritesSlow", "RaftDiskSlow";
    #[ignore = "slow"]
    a_leader_that_commits_but_answers_nobody_does_not_serve:
        Setup { seed: 778, voters: 1, load: Load::Heavy, writes_in_background: true, ..DEFAULT_SETUP },
        [Steady, Steady, SlowDisks, Steady];
    #[ignore = "slow"]
    a_removed_peer_fires_no_alert:
        Setup { seed: 5, voters: 5, ..DEFAULT_SETUP },
        [ShortOutage, ReplaceMember, Steady];
    #[ignore = "slow"]
    occasional_losses_after_an_outage_fire_no_alert:
        Setup { seed: 825, load: Load::Heavy, checks_quorum: false, ..DEFAULT_SETUP },
        [ReplaceMember, OccasionalLoss, QuorumLost, OccasionalLoss] => "RaftLeaderIsolated";
    #[ignore = "slow"]
    one_disk_stall_fires_no_latency_alert:
        DEFAULT_SETUP,
        [DiskStall, Steady, Steady, Steady, Steady];
    #[ignore = "slow"]
    a_deposed_leader_times_its_last_commits:
        Setup { seed: 12, voters: 5, checks_quorum: false, ..DEFAULT_SETUP },
        [RequestSnapshot, ReplaceMember, HungDisk];
    #[ignore = "slow"]
    a_follower_that_misses_a_burst_is_not_in_sync: DEFAULT_SETUP, [Burst];
    a_distant_follower_is_reported_as_slow: DEFAULT_SETUP, [DistantFollower] => "RaftFollowerSlow";
    #[ignore = "slow"]
    a_slow_state_machine_is_named: DEFAULT_SETUP, [SlowApply] => "RaftApplySlow", "RaftNodeSlowerThanPeers";
    #[ignore = "slow"]
    slow_reads_page: DEFAULT_SETUP, [SlowReads] => "RaftReadsSlow";
    a_leader_can_remove_itself on openraft_v0_9, openraft_v0_10: DEFAULT_SETUP, [RemoveLeader];
    a_removed_leader_that_stays_pages on raft: DEFAULT_SETUP, [RemoveLeader] => "RaftWritesFailing";
    a_stopped_loop_is_named on raft: DEFAULT_SETUP, [StoppedLoop] => "RaftLoopStalled";
    #[ignore = "slow"]
    failing_reads_page on raft:
        Setup { load: Load::Reads, checks_quorum: false, ..DEFAULT_SETUP },
        [LongOutage] => "RaftReadsFailing";
    // openraft 0.9 has no pre-votes, so a follower that receives nothing keeps starting elections,
    // which depose the leader.
    a_follower_that_cannot_receive_is_reported_as_silent on raft, openraft_v0_10:
        Setup { load: Load::None, ..DEFAULT_SETUP },
        [FollowerCannotReceive];
    #[ignore = "slow"]
    a_fatal_error_is_reported_with_its_cause on openraft_v0_9, openraft_v0_10:
        DEFAULT_SETUP,
        [BrokenDisk, BrokenApply] => "RaftNodeFailed";
    #[ignore = "slow"]
    a_restarted_follower_has_no_unflushed_entries on openraft_v0_10:
        Setup { seed: 343, load: Load::Heavy, writes_in_background: true, checks_quorum: false, ..DEFAULT_SETUP },
        [RequestSnapshot, Steady, FollowerDown];
    a_call_of_the_log_adds_to_an_earlier_flush on openraft_v0_10:
        Setup { seed: 678, load: Load::Reads, compacts: false, writes_in_background: true, ..DEFAULT_SETUP },
        [ShortOutage];
    #[ignore = "slow"]
    the_first_entry_of_a_new_leader_can_be_unflushed on openraft_v0_10:
        Setup { seed: 891, voters: 5, load: Load::None, compacts: false, writes_in_background: true, ..DEFAULT_SETUP },
        [RestartFollower, TransferLeadership, LeaderDown];
    #[ignore = "slow"]
    a_leader_serves_without_its_own_log on openraft_v0_10:
        Setup { seed: 29, compacts: false, writes_in_background: true, ..DEFAULT_SETUP },
        [RestartLeader, ShortOutage, HungDisk];
    // Only a leader of `raft` steps down without a quorum.
    #[ignore = "slow"]
    a_leader_that_steps_down_reports_its_waiting_entries on raft:
        DEFAULT_SETUP,
        [LongOutage] => "RaftNoLeader", "RaftCommitsStalled";
    // The other runs cover the series of these alerts, so the fastest library is enough.
    #[ignore = "slow"]
    a_follower_that_misses_many_entries_is_reported on raft:
        DEFAULT_SETUP,
        [FollowerFarBehind] => "RaftFollowerLagEntries";
    #[ignore = "slow"]
    a_long_outage_pages on raft:
        Setup { checks_quorum: false, ..DEFAULT_SETUP },
        [Steady, Steady, LongOutage] => "RaftOftenUnavailable";
    heavy_losses_are_reported on raft: DEFAULT_SETUP, [HeavyLoss] => "RaftRpcErrors";
    #[ignore = "slow"]
    frequent_leader_changes_are_reported on raft: DEFAULT_SETUP, [Flapping] => "RaftLeaderFlapping";
    groups_with_the_same_labels_are_reported on raft:
        DEFAULT_SETUP,
        [UnlabeledGroup] => "RaftGroupsMixed";
    #[ignore = "slow"]
    missing_snapshots_are_reported on raft:
        Setup { voters: 1, ..DEFAULT_SETUP },
        [EngineStops] => "RaftDataStale", "RaftDataAbsent";
}
