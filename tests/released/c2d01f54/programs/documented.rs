//! The documentation examples that were added or changed after f51e27e1. Those of the manual, and the
//! soak test of an hour, are only compiled.

fn main() -> Result<(), tachometer::Error> {
    example_2()?;
    example_3()?;
    example_4()?;
    example_5()?;
    example_6()?;
    Ok(())
}

/// README.md:33
mod example_1 {
    use tachometer::{Counter, Histogram, Unit};

    static JOBS: Counter = Counter::new("jobs_total", "Jobs done.");
    static DURATION: Histogram =
        Histogram::new("job_duration_seconds", "Time per job.").unit(Unit::Nanoseconds);

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let engine = tachometer::Engine::builder().start()?;
        let _listener = tachometer::Listener::bind(&engine, "127.0.0.1:9464")?; // serves /metrics
        loop {
            let _timer = DURATION.start();
            JOBS.inc(); // the hot loop
        }
    }
}

/// crates/adapters/src/canary/mod.rs:4
fn example_2() -> Result<(), tachometer::Error> {
    use tachometer::Registry;
    use tachometer::facade::canary::Canary;
    fn put(_: &str, _: &str) -> std::io::Result<()> {
        Ok(())
    }
    let _canary = Canary::builder("write").start(Registry::global(), || put("canary", "1"))?;
    Ok::<(), tachometer::Error>(())
}

/// crates/adapters/src/consensus/groups/mod.rs:37
fn example_3() -> Result<(), tachometer::Error> {
    use tachometer::Registry;
    use tachometer::facade::consensus::{Groups, Probe};

    let groups = Groups::register(&Registry::new())?;
    let probe = Probe::register(&groups.group("orders/7"))?;
    let node = probe.start(1);
    Ok::<(), tachometer::Error>(())
}

/// crates/adapters/src/consensus/validator/mod.rs:169
fn example_4() -> Result<(), tachometer::Error> {
    use std::time::Duration;
    use tachometer::facade::consensus::Validator;

    let mut validator = Validator::register(&tachometer::Registry::new(), "a")?;
    validator.set_validators([("a", 1), ("b", 1), ("c", 1), ("d", 1)]);
    let (height, round) = (500, 0);
    validator.round_began(height, round, 2, Duration::from_secs(3));
    let view = validator.view_of(height, round);
    validator.prevoted(view, 0);
    validator.voted(view, 0);
    validator.committed(height);
    Ok::<(), tachometer::Error>(())
}

/// crates/adapters/src/tower/mod.rs:263
fn example_5() -> Result<(), tachometer::Error> {
    use http::Method;
    use std::time::Duration;
    use tachometer::{Registry, facade::tower::HttpLayer};
    let layer = HttpLayer::new(&Registry::new())?
        .latency(Method::GET, "/users/{id}", Duration::from_millis(200))
        .latency(Method::POST, "/users", Duration::from_secs(1));
    let _ = layer;
    Ok::<(), tachometer::Error>(())
}

/// crates/catalogue/src/event_store.rs:43
fn example_6() -> Result<(), tachometer::Error> {
    use tachometer::Registry;
    use tachometer::catalogue::event_store::EventStoreConditionMetrics;
    let condition = EventStoreConditionMetrics::register(&Registry::new())?;
    // After an append:
    condition.log_position.set(1_042.0);
    // The series exists for as long as this handle, so keep it even if the projection's task ends.
    let orders = condition.projection_position.member(["orders"]);
    // After a batch, even if the projection skipped all of its events:
    orders.set(1_040.0);
    Ok::<(), tachometer::Error>(())
}

/// crates/testing/src/soak/mod.rs:37
fn example_7() -> Result<(), tachometer::Error> {
    use std::time::Duration;
    use tachometer::testing::Soak;
    let engine = tachometer::Engine::builder().start()?;
    // Other threads keep the system under load.
    let mut soak = Soak::builder("request_duration_seconds", &[])
        .max_p99(Duration::from_millis(20))
        .max_memory_growth(0.2)
        .start(&engine.refresh())?;
    soak.run(&engine, Duration::from_secs(3_600)).assert_passed();
    Ok::<(), tachometer::Error>(())
}

/// docs/canary.md:31
mod example_8 {
    use tachometer::Registry;
    use tachometer::facade::canary::Canary;

    fn write() -> std::io::Result<()> {
        // Use your client library here, with its retries and its timeout.
        Ok(())
    }

    fn main() -> Result<(), tachometer::Error> {
        let group = Registry::global().scope([("group", "7")])?;
        let _canary = Canary::builder("write").start(&group, write)?;
        Ok(())
    }
}

/// docs/groups.md:7
mod example_9 {
    use tachometer::Registry;
    use tachometer::facade::consensus::{Groups, Probe};

    fn main() -> Result<(), tachometer::Error> {
        let groups = Groups::register(Registry::global())?;
        groups.pin("metadata"); // This group always has its own series.

        let scope = groups.group("orders/7");
        let probe = Probe::register(&scope)?; // Or the probe of any Raft adapter.
        let mut node = probe.start(1);
        node.set_members(&[&[1, 2, 3]], &[]);

        drop(node);
        scope.unregister(); // The group has left this node.
        Ok(())
    }
}

/// docs/soak.md:10
mod example_10 {
    use std::time::Duration;
    use tachometer::testing::Soak;

    fn soak(engine: &tachometer::Engine) -> Result<(), tachometer::Error> {
        let mut soak = Soak::builder("request_duration_seconds", &[])
            .errors("requests_total", &[("result", "failed")])
            .max_p99(Duration::from_millis(20))
            .max_error_rate(0.001)
            .max_memory_growth(0.2)
            .start(&engine.refresh())?;
        soak.run(engine, Duration::from_secs(3_600)).assert_passed();
        Ok(())
    }
}

/// docs/soak.md:53
mod example_11 {
    use std::time::Duration;
    use tachometer::testing::{Soak, artifact::Artifact};

    fn soak(engine: &tachometer::Engine) -> Result<(), tachometer::Error> {
        let artifact = Artifact::builder("orders").create("run.json")?;
        let mut soak = Soak::builder("request_duration_seconds", &[]).start(&engine.refresh())?;
        // Store the windows every minute, so that a killed run leaves them too.
        for _ in 0..60 {
            artifact.windows(&soak.run(engine, Duration::from_secs(60)));
        }
        soak.report().assert_passed(); // a panic also fails the artifact
        artifact.pass()
    }
}

/// docs/tutorial.md:19
mod example_12 {
    use std::time::Duration;
    use tachometer::{Counter, Engine, Error, Gauge, Histogram, Listener, Registry, Unit};

    struct Replica {
        index: u64,
        commits: Counter,
        commit_index: Gauge,
        applied_index: Gauge,
        apply_time: Histogram,
    }

    impl Replica {
        fn new(registry: &Registry) -> Result<Replica, Error> {
            let commits = registry.metric("log_commits_total", "Entries committed.");
            let commit_index = registry.metric("log_commit_index", "The last committed entry.");
            let applied_index = registry.metric("log_applied_index", "The last applied entry.");
            let apply_time = registry.metric("log_apply_seconds", "Time to apply a batch.");
            Ok(Replica {
                index: 0,
                commits: commits.counter()?,
                commit_index: commit_index.gauge()?,
                applied_index: applied_index.gauge()?,
                apply_time: apply_time.unit(Unit::Nanoseconds).histogram()?,
            })
        }

        fn commit(&mut self, entries: u64) {
            self.index += entries;
            // A snapshot contains both updates of this group, or neither.
            let group = tachometer::group();
            group.add(&self.commits, entries);
            group.set(&self.commit_index, self.index as f64);
            drop(group);

            let timer = self.apply_time.start();
            std::thread::sleep(Duration::from_millis(1)); // stands for the state machine
            timer.stop();
            self.applied_index.set(self.index as f64);
        }
    }

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let engine = Engine::builder().start()?; // takes a snapshot every second
        let _listener = Listener::bind(&engine, "127.0.0.1:9464")?;
        let mut replica = Replica::new(Registry::global())?;
        tachometer::prepare_thread()?; // takes the setup out of this thread's first update
        loop {
            replica.commit(8);
        }
    }
}

/// docs/tutorial.md:158
mod example_13 {
    use std::{thread::sleep, time::Duration};
    use tachometer::Registry;
    use tachometer::facade::consensus::{Probe, Reply, Role};

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let _metrics = tachometer::start("127.0.0.1:9464")?;
        let probe = Probe::register(Registry::global())?;
        let (mut node, requests) = (probe.start(1), probe.requests());
        node.set_members(&[&[1]], &[]);
        node.set_role(1, Role::Leader);
        for index in 1.. {
            let request = requests.start_write();
            node.append_began(index..index + 1, 0);
            sleep(Duration::from_millis(if index <= 1_000 { 5 } else { 400 })); // stands for the disk
            node.append_ended();
            node.committed(index);
            node.apply_began(index..index + 1);
            node.apply_ended(index);
            request.reply(Reply::Served);
        }
        Ok(())
    }
}
