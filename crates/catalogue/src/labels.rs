//! The labels by which the alerts, the diagnosis and a fleet tell the nodes of a cluster apart.

/// Labels that identify a cluster. Nodes of different clusters are unrelated.
pub const CLUSTER_LABELS: [&str; 4] = ["cluster", "job", "namespace", "region"];

/// Labels that identify a consensus group within a cluster.
pub const GROUP_LABELS: [&str; 3] = ["group", "shard", "partition"];

/// Labels in which the replicas of a group can differ because they are in different processes.
pub const PROCESS_LABELS: [&str; 6] =
    ["instance", "exported_instance", "pod", "host", "rack", "zone"];

/// Labels in which the replicas of a group can differ within one process.
pub const REPLICA_LABELS: [&str; 2] = ["replica", "node_id"];
