//! A cluster as a workload: clients with contents and times of the seed, and what is done to it.
//!
//! `raft` and `hotstuff` say how theirs differ: [`Soaked`].

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use tachometer::testing::Values;
use tachometer::testing::artifact::Fact;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::args::SoakArgs;
use super::operations::Operations;
use super::pace::Pace;
use super::workload::{Setting, Workload};
use crate::load;
use crate::run::{self, flatten};
use crate::system::{Course, System, Tasks};

const CLIENTS: u32 = 64;

/// What soaks of clusters differ in.
pub trait Soaked: System {
    /// As `--workload` and the artifact name it.
    const NAME: &'static str;

    /// The greatest content of an operation; the least is 0.
    const CONTENTS: u64;

    /// The settings that matter to it besides clients and faults, for the artifact.
    fn facts(_: &SoakArgs) -> Vec<(&'static str, Fact)> {
        Vec::new()
    }

    /// Starts it, measured into the registry of `setting`.
    fn begin(setting: &Setting) -> impl Future<Output = anyhow::Result<Self>>;

    /// A client. Each has a `number` of its own.
    fn writer(&self, number: u32) -> impl Writer;

    /// Does what the seed has in store for it, `mean` apart, until the run is over.
    fn inflict(
        self: Arc<Self>,
        seed: u64,
        mean: Duration,
        course: Course,
    ) -> impl Future<Output = anyhow::Result<()>> + Send + 'static;
}

/// A client with one operation under way at a time.
pub trait Writer: Send + 'static {
    /// Whether the operation succeeded.
    fn write(&mut self, content: u64) -> impl Future<Output = bool> + Send;
}

/// A cluster, its clients, and what is done to it.
#[derive(Debug)]
pub struct Driven<S> {
    system: Arc<S>,
    stop: watch::Sender<bool>,
    clients: JoinSet<()>,
    faults: Tasks,
}

impl<S: Soaked> Workload for Driven<S> {
    const NAME: &'static str = S::NAME;

    fn facts(args: &SoakArgs) -> Vec<(&'static str, Fact)> {
        let told = |mean| humantime::format_duration(mean).to_string();
        let faults = args.faults.0.map_or("off".to_owned(), told);
        let clients = args.clients.unwrap_or(CLIENTS);
        let mut facts = vec![("clients", clients.into()), ("faults", faults.into())];
        facts.extend(S::facts(args));
        facts
    }

    async fn start(setting: &Setting) -> anyhow::Result<Self> {
        let system = Arc::new(S::begin(setting).await?);
        let (stop, stopped) = watch::channel(false);
        let mut clients = JoinSet::new();
        let count = setting.clients.unwrap_or(CLIENTS);
        for number in 0..count {
            let contents = Values::uniform(0, S::CONTENTS)?;
            let pace = Pace::of(setting.seed, number.into(), count, setting.rate, contents)?;
            let (writer, operations) = (system.writer(number), setting.operations.clone());
            clients.spawn(write_until(stopped.clone(), writer, pace, operations));
        }
        let mut faults = Tasks::new();
        if let Some(mean) = setting.faults {
            let course = Course { timeline: setting.timeline.clone(), stopped };
            faults.spawn(system.clone().inflict(setting.seed, mean, course));
        }
        Ok(Self { system, stop, clients, faults })
    }

    async fn check(&mut self) -> anyhow::Result<()> {
        if let Some(ended) = self.faults.try_join_next() {
            flatten(ended)?;
        }
        if let Some(ended) = self.clients.try_join_next() {
            ended.context("a client panicked")?;
        }
        self.system.check().await
    }

    async fn stop(self) -> anyhow::Result<()> {
        // An error means that no task is left to hear of it.
        let _ = self.stop.send(true);
        load::finish(self.clients).await;
        run::end(self.system, self.faults).await
    }
}

async fn write_until(
    mut stop: watch::Receiver<bool>,
    mut writer: impl Writer,
    mut pace: Pace,
    operations: Operations,
) {
    while !*stop.borrow_and_update() {
        let turn = pace.next_turn();
        if let Some(due) = turn.due {
            tokio::select! {
                // An error means that the run is over just as well.
                _ = stop.changed() => return,
                () = tokio::time::sleep_until(due.into()) => {}
            }
        }
        let began = turn.due.unwrap_or_else(Instant::now);
        match writer.write(turn.content).await {
            true => operations.succeeded(began.elapsed()),
            false => operations.failed(),
        }
    }
}
