//! Applies seeded random operations to every kind of metric, and compares the results with a model
//! that simply lists the values of each series.
//!
//! The operations use tachometer's native API, its replacement for the `prometheus` crate, and its
//! adapter for the `metrics` crate. The results are snapshots, deltas between snapshots, sums over
//! a label, the history, and the decoded output of each export format.
//!
//! Values are multiples of 1/8, so all sums are exact. A failure prints its seed and operations.
//! `EVERY_KIND_SEEDS=17..18` selects other seeds.

mod catalogue;
mod expected;
mod exports;
mod history;
mod model;
mod operations;
mod program;
mod received;
mod samples;
mod snapshots;

use catalogue::Series;
use exports::Receiver;
use model::{Model, State};
use operations::{Operation, Update};
use program::{IDLE_TIMEOUT, Program};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tachometer::{Engine, History, ManualClock, Registry, Snapshot};
use tachometer_engine::columns::{LabelSums, SumOver};
use tachometer_engine::runtime::EngineExt as _;
use test_support::random::Random;

/// The maximum number of snapshots that a delta or a history window spans.
const LONGEST_SPAN: usize = 6;
/// After its idle timeout, a series must disappear within this many snapshots.
const EXPIRY_SNAPSHOTS: usize = 5;

#[test]
fn every_reader_agrees_with_the_model() {
    seeds().for_each(compare);
}

#[test]
#[ignore = "slow"]
fn every_reader_agrees_with_the_model_for_more_seeds() {
    (1..4).for_each(compare);
}

fn compare(seed: u64) {
    let mut random = Random::new(seed);
    let operations = operations::generate(&mut random);
    let mut run = Run::new(random);
    for (index, operation) in operations.iter().enumerate() {
        let _report = ReportOnPanic { seed, operations: &operations[..=index] };
        run.apply(*operation);
    }
}

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("EVERY_KIND_SEEDS") else { return 0..1 };
    let parse = |(start, end): (&str, &str)| Some(start.parse().ok()?..end.parse().ok()?);
    text.split_once("..").and_then(parse).expect("EVERY_KIND_SEEDS is a range, such as 17..18")
}

/// Prints the operations so far and the seed, if it is dropped during a panic.
struct ReportOnPanic<'a> {
    seed: u64,
    operations: &'a [Operation],
}

impl Drop for ReportOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for operation in self.operations {
                eprintln!("{operation:?}");
            }
            eprintln!("to repeat this, set EVERY_KIND_SEEDS={}..{}", self.seed, self.seed + 1);
        }
    }
}

/// A program, its model and all readers of its metrics.
struct Run {
    random: Random,
    clock: ManualClock,
    engine: Engine,
    program: Program,
    model: Model,
    history: History,
    sums: LabelSums,
    receivers: Vec<Receiver>,
    /// Each snapshot so far, and what it should contain.
    snapshots_taken: Vec<(Arc<Snapshot>, State)>,
}

impl Run {
    fn new(random: Random) -> Run {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let program = Program::new(&registry);
        let engine = test_support::manual_engine_with_clock(&registry, &clock);
        let history = History::builder().start(&engine).unwrap();
        let mut sum_over = SumOver::new();
        sum_over.add("key", "*");
        let sums = LabelSums::new(&engine.handle(), &sum_over);
        let model = Model::default();
        let receivers = exports::receivers();
        let snapshots_taken = vec![(engine.refresh(), State::new())];
        Run { random, clock, engine, program, model, history, sums, receivers, snapshots_taken }
    }

    fn apply(&mut self, operation: Operation) {
        match operation {
            Operation::Update(series, update) => {
                self.program.update(series, update);
                self.model.update(series, update);
            }
            Operation::UpdateOnThread(series, update) => {
                std::thread::scope(|scope| _ = scope.spawn(|| self.program.update(series, update)));
                self.model.update(series, update);
            }
            Operation::Remove(series) => {
                self.program.remove(series);
                self.model.remove(series);
            }
            Operation::Snapshot { seconds, is_delivered } => {
                // Always deliver the final values of removed series. They appear in only one
                // snapshot, and an encoder does not resend them after a loss.
                let is_delivered = is_delivered || self.model.has_removed_series();
                self.check_readers(self.refresh_after(seconds), is_delivered);
            }
            Operation::Expire => self.expire(),
            Operation::RegisterAgain { series, snapshots } => {
                self.register_again(series, snapshots)
            }
        }
    }

    fn refresh_after(&self, seconds: u64) -> Arc<Snapshot> {
        self.clock.advance(Duration::from_secs(seconds));
        self.engine.refresh()
    }

    /// Unregisters the metric of `series`, takes `snapshots` snapshots, updates the series, and
    /// registers the metric again.
    fn register_again(&mut self, series: Series, snapshots: u64) {
        const SNAPSHOT: Operation = Operation::Snapshot { seconds: 1, is_delivered: true };
        // Create the series while its metric is registered. Otherwise a histogram would have no HDR
        // buckets, from which its quantiles are computed.
        self.apply(Operation::Update(series, Update::Record(2.0)));
        self.apply(SNAPSHOT);
        self.program.set_registered(series.0, false);
        for _ in 0..snapshots {
            self.apply(SNAPSHOT);
            self.model.set_absent(Some(series.0));
        }
        self.apply(Operation::Update(series, Update::Record(1.0)));
        self.program.set_registered(series.0, true);
        self.model.set_absent(None);
        self.apply(SNAPSHOT);
    }

    /// Lets the adapter's series expire. The snapshot in which a series disappears is not
    /// specified, so the model drops a series as soon as a snapshot lacks it, and at the latest
    /// after `EXPIRY_SNAPSHOTS` snapshots.
    fn expire(&mut self) {
        self.apply(Operation::Snapshot { seconds: 1, is_delivered: true });
        self.clock.advance(IDLE_TIMEOUT);
        for remaining in (0..EXPIRY_SNAPSHOTS).rev() {
            let snapshot = self.refresh_after(1);
            self.model.expire(|series| remaining == 0 || !snapshots::contains(&snapshot, series));
            self.check_readers(snapshot, true);
        }
    }

    /// Compares `snapshot`, and everything derived from it, with the model. `is_delivered` is
    /// whether its exports reach their receivers.
    fn check_readers(&mut self, snapshot: Arc<Snapshot>, is_delivered: bool) {
        let state = self.model.snapshot();
        snapshots::check(&snapshot, &state);
        for receiver in &mut self.receivers {
            receiver.check(&snapshot, &state, is_delivered);
        }
        history::check_latest(&self.history, &snapshot, &state);

        // Check a delta and a history window that start a random number of snapshots ago.
        let span =
            1 + self.random.below(self.snapshots_taken.len().min(LONGEST_SPAN) as u64) as usize;
        let start = self.snapshots_taken.len() - span;
        self.snapshots_taken.push((snapshot.clone(), state.clone()));
        let states = Vec::from_iter(self.snapshots_taken.iter().map(|(_, state)| state));
        let earlier = &self.snapshots_taken[start].0;
        snapshots::check_delta(
            earlier,
            &snapshot,
            &model::increases_since(&states[..=start], &state),
        );
        history::check_window(&self.history, earlier, &snapshot, &model::totals(&states[start..]));
        snapshots::check_sums(&self.sums.combine(&snapshot), &state, model::totals(&states));
    }
}
