//! The documentation examples that use `global!`.

pub fn main() -> Result<(), tachometer::Error> {
    example_1()?;
    example_2::main();
    Ok(())
}

/// crates/engine/src/derived/global.rs:23
fn example_1() -> Result<(), tachometer::Error> {
    use tachometer::{Counter, Engine, Metrics};

    #[derive(Metrics)]
    struct LogMetrics {
        /// Entries committed.
        commits: Counter,
    }
    tachometer::global!(static LOG: LogMetrics);

    let engine = Engine::builder().start()?;
    assert_eq!(engine.refresh().counter("commits_total")?, 0);
    LOG.commits.inc();
    Ok::<(), tachometer::Error>(())
}

/// docs/labels.md:5
mod example_2 {
    use tachometer::{Counter, FamilyOf, Labels, Metrics};

    #[derive(Labels, Clone, Copy)]
    enum Kind {
        Vote,
        Append,
    }

    #[derive(Labels)]
    struct Message {
        peer: std::net::IpAddr,
        kind: Kind,
    }

    #[derive(Metrics)]
    struct PeerMetrics {
        /// Messages sent.
        #[metrics(limit = 5_000)]
        sent: FamilyOf<Counter, Message>,
    }
    tachometer::global!(static PEERS: PeerMetrics);

    pub fn main() {
        PEERS.sent.at(Message { peer: [10, 0, 0, 2].into(), kind: Kind::Vote }).inc();
    }
}
