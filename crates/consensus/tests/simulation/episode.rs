//! The episodes of a run. An episode is a period of normal operation or of one fault, followed by
//! recovery.

use crate::environment::{Load, Setup};
use test_support::random::Random;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Episode {
    // Healthy: no alert may fire.
    Steady,
    /// Runs for this many seconds without metrics snapshots, which is much faster to simulate.
    Unobserved(u64),
    SlowFollower,
    OccasionalLoss,
    ShortOutage,
    /// The disks of all nodes hang for a second, which delays a few writes.
    DiskStall,
    /// There is no load, and the nodes' timers stop, so no heartbeats are sent.
    Idle,
    RestartFollower,
    RestartLeader,
    TransferLeadership,
    RequestSnapshot,
    ReplaceMember,
    /// A burst of writes leaves a slow follower too far behind to be in sync.
    Burst,
    // Faults.
    FollowerDown,
    /// A follower is down, and misses over 10,000 entries.
    FollowerFarBehind,
    DistantFollower,
    FollowerIsolated,
    FollowerCannotReceive,
    LeaderDown,
    LeaderIsolated,
    QuorumLost,
    /// The quorum is lost for over half a minute.
    LongOutage,
    MemberNeverStarts,
    HeavyLoss,
    SlowDisks,
    SlowApply,
    HungDisk,
    HungApply,
    /// An error of its log stops a follower. Only openraft nodes stop themselves.
    /// The loop of a follower of `raft` stops. The seed must be odd.
    StoppedLoop,
    /// All followers are distant, while clients read.
    SlowReads,
    /// The leader removes itself from the group. One of `raft` then refuses writes, but still leads.
    RemoveLeader,
    BrokenDisk,
    /// Like `BrokenDisk`, for the state machine.
    BrokenApply,
    /// The leader of another group exports its series without a label that tells the groups apart.
    UnlabeledGroup,
    /// The rules are evaluated, but the engine takes no snapshots.
    EngineStops,
    /// Leadership changes five times in half a minute.
    Flapping,
}

/// Generates the setup and the episodes of a random run.
pub fn random(seed: u64) -> (Setup, Vec<Episode>) {
    use Episode::*;
    fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
        choices[random.below(choices.len() as u64) as usize]
    }
    // Invert the seed, so that these draws differ from those of the run's `Environment`.
    let random = &mut Random::new(!seed);
    let setup = Setup {
        seed,
        voters: pick(random, &[1, 3, 3, 3, 3, 3, 5, 5]),
        load: pick(random, &[Load::None, Load::Light, Load::Light, Load::Heavy, Load::Reads]),
        compacts: pick(random, &[true, true, false]),
        writes_in_background: pick(random, &[true, false]),
        checks_quorum: pick(random, &[true, false]),
    };
    let healthy = [
        Steady,
        Idle,
        RestartLeader,
        SlowFollower,
        OccasionalLoss,
        ShortOutage,
        RestartFollower,
        TransferLeadership,
        RequestSnapshot,
        ReplaceMember,
    ];
    let faults = [
        HungDisk,
        HungApply,
        SlowDisks,
        FollowerDown,
        FollowerIsolated,
        LeaderDown,
        LeaderIsolated,
        QuorumLost,
        MemberNeverStarts,
        HeavyLoss,
        Flapping,
    ];
    // Only the first three episodes of each list work with a single voter.
    let (healthy, faults) =
        if setup.voters == 1 { (&healthy[..3], &faults[..3]) } else { (&healthy[..], &faults[..]) };
    (setup, [healthy, healthy, faults, healthy].map(|choices| pick(random, choices)).into())
}
