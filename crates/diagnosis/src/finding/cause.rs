//! The causes that a diagnosis can state. The [checks](crate::checks) hold the evidence that each
//! one needs.

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FaultCause {
    /// The value of the annotation `diagnosis_cause`.
    pub name: &'static str,
    /// The predicate for a fault that every node has, such as "are down" in "All 3 nodes are down".
    pub of_all: &'static str,
    /// The health component at fault.
    pub component: Option<&'static str>,
    pub advice: Option<&'static str>,
}

const fn cause(
    name: &'static str,
    of_all: &'static str,
    component: &'static str,
    advice: &'static str,
) -> FaultCause {
    FaultCause { name, of_all, component: Some(component), advice: Some(advice) }
}

pub(crate) const DOWN: FaultCause = cause(
    "down",
    "are down",
    "consensus",
    "Find out from its log why the node stopped, and start it again.",
);
pub(crate) const RESTARTS: FaultCause = cause(
    "restarts",
    "keep restarting",
    "consensus",
    "Read the end of the node's log from before a restart, and check whether the application, its supervisor or the kernel stopped it.",
);
pub(crate) const PAUSED: FaultCause = cause(
    "paused",
    "are being paused",
    "host",
    "Look for a stop signal, a debugger, a frozen container, a paused virtual machine or heavy swapping.",
);
pub(crate) const CPU: FaultCause = cause(
    "cpu",
    "are starved of CPU",
    "host",
    "Check what else runs on the node's machine, and the CPU limit and priority of its process.",
);
pub(crate) const STUCK_LOOP: FaultCause = cause(
    "stuck_loop",
    "have stopped loops",
    "consensus",
    "Take a stack trace of the node's process, and look for a deadlock, a blocked executor or a thread that has ended.",
);
pub(crate) const DISK: FaultCause = cause(
    "disk",
    "have disk problems",
    "storage",
    "Check the disk of the log, and what else is using it.",
);
pub(crate) const STATE_MACHINE: FaultCause = cause(
    "state_machine",
    "have problems in their state machines",
    "storage",
    "Profile the state machine, and check the storage that it writes to.",
);
pub(crate) const NETWORK: FaultCause = cause(
    "network",
    "have network problems",
    "network",
    "Check the network path between the nodes.",
);
pub(crate) const ELECTIONS: FaultCause = cause(
    "elections",
    "keep holding elections",
    "consensus",
    "Check that the election timeout is several times the heartbeat interval, the round trips and the slowest turns of the loop.",
);
pub(crate) const OVERLOAD: FaultCause = cause(
    "overload",
    "are overloaded",
    "consensus",
    "Reduce or shed the load, write in larger batches, or divide it among more groups.",
);
pub(crate) const SPLIT_BRAIN: FaultCause = cause(
    "split_brain",
    "lead different memberships",
    "consensus",
    "Keep clients away from the node, and save the writes that only it has. Then empty it, and add it to the group as a new member.",
);
pub(crate) const ABSENT: FaultCause = cause(
    "absent",
    "are absent",
    "consensus",
    "Ask the operator of each validator named whether it is running, can sign, and reaches its peers.",
);
pub(crate) const BYZANTINE: FaultCause = cause(
    "byzantine",
    "misbehave",
    "consensus",
    "Keep the validator's messages as evidence. Check whether two processes sign with its key.",
);
pub(crate) const SAFETY: FaultCause = cause(
    "safety",
    "have violated safety",
    "consensus",
    "Stop the node and preserve its log: it may have committed blocks without agreement.",
);
pub(crate) const UNKNOWN: FaultCause =
    FaultCause { name: "unknown", of_all: "have the same problem", component: None, advice: None };

const ALL: [FaultCause; 14] = [
    DOWN,
    RESTARTS,
    PAUSED,
    CPU,
    STUCK_LOOP,
    DISK,
    STATE_MACHINE,
    NETWORK,
    ELECTIONS,
    OVERLOAD,
    SPLIT_BRAIN,
    ABSENT,
    BYZANTINE,
    SAFETY,
];

impl FaultCause {
    pub fn named(name: &str) -> FaultCause {
        ALL.into_iter().find(|cause| cause.name == name).unwrap_or(UNKNOWN)
    }
}
