//! The documentation examples that were added or changed after 01cf7474. Those of the manual are only compiled.

fn main() -> Result<(), tachometer::Error> {
    example_1()?;
    example_2()
}

/// crates/adapters/src/consensus/requests.rs:79
fn example_1() -> Result<(), tachometer::Error> {
    use tachometer::facade::consensus::{Probe, Reply};
    fn put(_: &str) -> Result<u64, std::io::Error> {
        Ok(1)
    }
    let requests = Probe::register(&tachometer::Registry::new())?.requests();
    let response = requests.write(|| put("key"), Reply::of);
    assert!(response.is_ok());
    Ok::<(), tachometer::Error>(())
}

/// crates/adapters/src/consensus/validator/mod.rs:31
fn example_2() -> Result<(), tachometer::Error> {
    use std::time::Duration;
    use tachometer::facade::consensus::Validator;

    let mut validator = Validator::register(&tachometer::Registry::new(), "a")?;
    validator.set_validators([("a", 30), ("b", 30), ("c", 20), ("d", 20)]);
    validator.view_began(1, 2, Duration::from_secs(1));
    validator.proposed(1);
    validator.voted(1, 0);
    validator.certified(1, [0, 1, 2]);
    validator.committed(1);
    Ok::<(), tachometer::Error>(())
}

/// docs/bft.md:10
mod example_3 {
    use std::thread::sleep;
    use std::time::{Duration, Instant};
    use tachometer::Registry;
    use tachometer::facade::consensus::Validator;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let _metrics = tachometer::start("127.0.0.1:9101")?;
        let mut validator = Validator::register(Registry::global(), "a")?;
        // Names and voting powers. The other calls take positions in this list.
        validator.set_validators([("a", 30), ("b", 30), ("c", 20), ("d", 20)]);

        let (started, mut view, mut height) = (Instant::now(), 1, 0);
        loop {
            let alive = match started.elapsed().as_secs() {
                ..10 => 4,
                10..30 => 3,
                _ => 2,
            };
            let (leader, has_quorum) = (view as usize % 4, alive > 2);
            validator.tick();
            validator.view_began(view, leader, TIMEOUT);
            if leader < alive && has_quorum {
                validator.proposed(view);
                validator.append_began();
                sleep(Duration::from_millis(2)); // Store the vote.
                validator.append_ended();
                sleep(Duration::from_millis(200));
                (0..alive).for_each(|voter| validator.voted(view, voter));
                validator.certified(view, 0..3);
                height += 1;
                validator.committed(height);
            } else {
                sleep(TIMEOUT);
                validator.view_failed(view);
                (0..alive).for_each(|voter| validator.voted_to_skip(view, voter));
            }
            view += u64::from(has_quorum);
        }
    }
}

/// docs/consensus.md:12
mod example_4 {
    use std::{collections::BTreeMap, error::Error, ops::Range};
    use tachometer::Registry;
    use tachometer::catalogue::raft::Rpc;
    use tachometer::facade::consensus::{Probe, Reply, Role};

    enum Event {
        Tick,
        Put(Vec<u8>),
        Entries { leader: u64 },
        Acknowledged { peer: u64, index: u64 },
    }

    trait Protocol {
        /// Waits for a client, a peer or the timer, and handles the last two.
        fn next_event(&mut self) -> Option<Event>;
        /// Returns the log index of the command, or `None` if this node does not lead.
        fn propose(&mut self, command: Vec<u8>) -> Option<u64>;
        fn term_and_role(&self) -> (u64, Role);
        /// Sends entries and heartbeats, and returns each peer with the bytes that it was sent.
        fn send(&mut self) -> Vec<(u64, u64)>;
        fn unwritten(&self) -> Range<u64>;
        fn write_and_sync(&mut self);
        fn commit_index(&self) -> u64;
        fn applied_index(&self) -> u64;
        fn apply_and_respond(&mut self);
    }

    fn run(id: u64, mut protocol: impl Protocol) -> Result<(), Box<dyn Error>> {
        let _metrics = tachometer::start("127.0.0.1:9101")?;
        let probe = Probe::register(Registry::global())?.always_ticks();
        let (mut node, requests, writes) = (probe.start(id), probe.requests(), probe.writes());
        node.set_members(&[&[1, 2, 3]], &[]); // The voters, including this node, and the learners.
        let mut waiting = BTreeMap::new();

        while let Some(event) = protocol.next_event() {
            let (term, role) = protocol.term_and_role();
            node.set_role(term, role);
            if role != Role::Leader {
                waiting.clear(); // A request that is dropped has failed.
            }
            match event {
                Event::Tick => node.tick(),
                Event::Entries { leader } => node.received(leader),
                Event::Acknowledged { peer, index } => node.accepted(peer, None, index),
                Event::Put(command) => {
                    let request = requests.start_write();
                    match protocol.propose(command) {
                        Some(index) => _ = waiting.insert(index, (request, writes.start())),
                        None => request.reply(Reply::Redirected),
                    }
                }
            }
            for (peer, bytes) in protocol.send() {
                node.sent(peer, Rpc::AppendEntries, bytes);
            }

            node.append_began(protocol.unwritten(), 0); // An empty range is ignored.
            protocol.write_and_sync();
            node.append_ended();

            node.committed(protocol.commit_index());
            let committed = protocol.applied_index() + 1..protocol.commit_index() + 1;
            node.apply_began(committed.clone());
            protocol.apply_and_respond();
            node.apply_ended(protocol.applied_index());

            for index in committed {
                if let Some((request, write)) = waiting.remove(&index) {
                    write.succeeded(index);
                    request.reply(Reply::Served);
                }
            }
        }
        Ok(())
    }
}

/// docs/raft.md:43
mod example_5 {
    use tachometer::facade::consensus::{Reply, Requests};

    enum Error {
        NotLeader,
        InvalidKey,
        Timeout,
    }

    async fn serve(
        requests: &Requests,
        put: impl Future<Output = Result<u64, Error>>,
    ) -> Result<u64, Error> {
        requests.write_async(put, reply).await
    }

    fn reply(response: &Result<u64, Error>) -> Reply {
        match response {
            Ok(_) => Reply::Served,
            Err(Error::NotLeader) => Reply::Redirected, // The client tries another node.
            Err(Error::InvalidKey) => Reply::Ignored,   // This is the client's own mistake.
            Err(Error::Timeout) => Reply::Failed,
        }
    }
}

/// docs/raft.md:170
mod example_6 {
    use tachometer::{Registry, facade::consensus::Probe};

    fn probe() -> Result<Probe, tachometer::Error> {
        Ok(Probe::register(Registry::global())?.sampled_timing())
    }
}
