//! Overloads, and the faults that look like one.

use super::causes::write;
use super::{Fleet, MS};
use tachometer::catalogue::raft::WriteStage;

#[test]
fn writes_that_queue_behind_a_stall_are_no_overload() {
    // The longest append and apply, and how many writes are fast for ten that wait.
    for (append, apply, fast, expected) in
        [(1, 300, 0, "1 n1 state_machine"), (300, 1, 90, "1 n1 disk"), (1, 1, 90, "- - unknown")]
    {
        let fleet = Fleet::new(1);
        fleet.run(23, [true; 2], |nodes| {
            let raft = &nodes[0].raft;
            for (durations, longest) in
                [(&raft.log_append_duration, append), (&raft.apply_duration, apply)]
            {
                durations.record_n(MS / 10, 1_000);
                durations.record(longest * MS);
            }
            raft.commit_latency.record(MS);
            nodes[0].operations.write_duration.record_n(MS, fast);
            (0..10).for_each(|_| write(&nodes[0], &[(WriteStage::Waiting, 300)]));
        });
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}
