//! The documentation examples that were added after 041370af.

/// crates/adapters/src/consensus/mod.rs:6
fn main() -> Result<(), tachometer::Error> {
    use tachometer::Registry;
    use tachometer::catalogue::raft::Rpc;
    use tachometer::facade::consensus::{Probe, Role};

    let probe = Probe::register(&Registry::new())?.always_ticks();
    let (mut node, writes) = (probe.start(1), probe.writes());
    node.set_members(&[&[1, 2, 3]], &[]);
    node.set_role(7, Role::Leader);
    node.tick();

    let write = writes.start(); // A request has arrived, on any thread.
    let request = node.sent(2, Rpc::AppendEntries, 100);
    node.append_began(1..2, 100);
    node.append_ended();
    node.answered(2, Some(request));
    node.matched(2, 1);
    node.committed(1);
    node.apply_began(1..2);
    node.apply_ended(1);
    write.succeeded(1);
    Ok::<(), tachometer::Error>(())
}

/// docs/consensus.md:7. It is not run, because it listens on a fixed port.
mod example_1 {
    use tachometer::Registry;
    use tachometer::catalogue::raft::Rpc;
    use tachometer::facade::consensus::{Probe, Role};

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let _metrics = tachometer::start("127.0.0.1:9101")?;
        let probe = Probe::register(Registry::global())?.always_ticks();   // keep it, to see the node stop
        let mut node = probe.start(1);           // this node's ID; it counts as running until it is dropped
        node.set_members(&[&[1, 2, 3]], &[]);    // the voters, this node included, and the learners
        node.set_role(1, Role::Leader);
        node.sent(2, Rpc::AppendEntries, 0);
        Ok(())
    }
}

/// docs/consensus.md:55
mod example_2 {
    fn serve(probe: &tachometer::facade::consensus::Probe, index: u64) {
        let (writes, reads) = (probe.writes(), probe.reads());   // once; both can be cloned

        let write = writes.start();                              // for a batch, add `.commands(n)`
        // Queue it, propose it, and wait until it is applied.
        write.succeeded(index);

        let mut read = reads.start();
        read.confirmed();                                        // a quorum has confirmed the leader
        read.succeeded();                                        // the read index is applied
    }
}
