//! A simulated process with every kind of counter, and the true increase of each.

use metrics::{counter, with_local_recorder};
use opentelemetry::{KeyValue, metrics::MeterProvider as _};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::facade::{metrics::Recorder, opentelemetry::MeterProvider};
use tachometer::source::{self, PageFormat, PollSettings, Samples, SourceError, Sources};
use tachometer::{Engine, ManualClock, Registry, Snapshot};
use test_support::{manual_engine_with_clock, random::Random};

/// Each metric has a series for each of the [`MEMBERS`]. The last metric is a histogram.
pub const METRICS: [&str; 6] = [
    "recorded_total",
    "absolute_total",
    "observed_total",
    "scraped_total",
    "collected_total",
    "collected_size",
];
pub const RECORDED: usize = 0;
const ABSOLUTE: usize = 1;
const OBSERVED: usize = 2;
pub const SCRAPED: usize = 3;
pub const COLLECTED: usize = 4;
pub const HISTOGRAM: usize = 5;

/// The values of the label `member`.
pub const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// A total from before the process is at least this high, and far above all increases.
pub const EARLIER_TOTAL: u64 = 1_000_000;

/// One series, as it is counted outside the engine.
#[derive(Clone, Copy, Default)]
pub struct Truth {
    total: u64,
    is_present: bool,
    /// The last total that this process has read.
    last_read: Option<u64>,
    /// The last total that an earlier process has read.
    read_earlier: Option<u64>,
    /// The increase that this process has seen.
    pub increase: u64,
    /// The increase between the last reading of an earlier process and the first of this one.
    pub unseen: u64,
    pub resets: u64,
    /// Whether snapshots have had the series at zero before its first reading.
    pub was_shown_early: bool,
    /// The increase that earlier processes have seen.
    pub earlier_increase: u64,
    /// Whether the samples of any process have risen by a total that it did not see being counted.
    pub has_jumped: bool,
}

pub type World = [[Truth; MEMBERS.len()]; METRICS.len()];

pub fn new_world() -> World {
    [[Truth { total: 10 * EARLIER_TOTAL, ..Truth::default() }; MEMBERS.len()]; METRICS.len()]
}

impl Truth {
    fn read(&mut self, is_from_zero: bool) {
        let total = self.total;
        let since = |last| total.checked_sub(last).unwrap_or(total);
        match self.last_read.replace(total) {
            Some(last) => {
                self.increase += since(last);
                self.resets += u64::from(total < last);
            }
            None if is_from_zero => self.increase += total,
            None => {
                self.unseen = self.read_earlier.map_or(0, |last| total.saturating_sub(last));
                self.has_jumped |= self.was_shown_early || self.unseen > EARLIER_TOTAL / 2;
            }
        }
    }
}

pub struct Process {
    pub engine: Engine,
    pub world: World,
    clock: ManualClock,
    recorder: Recorder,
    sources: Sources,
    /// What the callbacks read.
    shared: Arc<Mutex<World>>,
    /// The scope of each recorded series that exists.
    scopes: BTreeMap<usize, Registry>,
    is_first_snapshot: bool,
}

/// Returns the series of `metrics` that are present. If there are none, reading them fails.
fn page(world: &Mutex<World>, metrics: &[usize]) -> Option<String> {
    let world = world.lock().unwrap();
    let mut text = String::new();
    for &metric in metrics {
        let name = METRICS[metric];
        let kind = if metric == HISTOGRAM { "histogram" } else { "counter" };
        text += &format!("# TYPE {name} {kind}\n");
        let members = MEMBERS.iter().zip(world[metric]).filter(|(_, truth)| truth.is_present);
        for (member, Truth { total, .. }) in members {
            let suffixes = [("_bucket", ",le=\"1\""), ("_bucket", ",le=\"+Inf\"")];
            let suffixes = [&suffixes[..], &[("_sum", ""), ("_count", "")]].concat();
            for (suffix, bound) in if metric == HISTOGRAM { suffixes } else { vec![("", "")] } {
                text += &format!("{name}{suffix}{{member=\"{member}\"{bound}}} {total}\n");
            }
        }
    }
    text.contains("member").then_some(text)
}

impl Process {
    /// Starts a process in the `world` that the previous one has left. Meanwhile, some totals have
    /// been replaced by lower ones.
    pub fn start(mut world: World, clock: &ManualClock, random: &mut Random) -> Process {
        for truth in world.iter_mut().flatten() {
            let read_earlier = truth.last_read.or(truth.read_earlier);
            let has_fallen = truth.total > 3 * EARLIER_TOTAL && random.below(2) == 0;
            *truth = Truth {
                total: if has_fallen { truth.total - 2 * EARLIER_TOTAL } else { truth.total + 50 },
                read_earlier,
                earlier_increase: truth.earlier_increase + truth.increase,
                has_jumped: truth.has_jumped,
                ..Truth::default()
            };
        }
        let registry = Registry::new();
        let engine = manual_engine_with_clock(&registry, clock);
        let shared = Arc::new(Mutex::new(world));

        let (observed, scraped, collected) = (shared.clone(), shared.clone(), shared.clone());
        let meter = MeterProvider::new(&registry).unwrap().meter("test");
        let instrument = meter.u64_observable_counter(METRICS[OBSERVED]).with_callback(move |to| {
            for (member, truth) in MEMBERS.into_iter().zip(observed.lock().unwrap()[OBSERVED]) {
                if truth.is_present {
                    to.observe(truth.total, &[KeyValue::new("member", member)]);
                }
            }
        });
        instrument.build();
        let source = source::from_fn("peer", move |_| {
            let page = page(&scraped, &[SCRAPED]).ok_or_else(|| SourceError::failed("down"))?;
            Samples::parse(PageFormat::Text, page.as_bytes())
        });
        let sources = Sources::builder().source(source, PollSettings::new());
        source::include(&registry, move |text| {
            page(&collected, &[COLLECTED, HISTOGRAM]).map(|page| *text = page).ok_or("locked")
        });

        Process {
            sources: sources.start(&engine).unwrap(),
            recorder: Recorder::new(&registry).unwrap(),
            clock: clock.clone(),
            scopes: BTreeMap::new(),
            is_first_snapshot: true,
            engine,
            world,
            shared,
        }
    }

    /// Lets a second pass, in which series grow, appear, go missing or are reset.
    pub fn step(&mut self, random: &mut Random) -> Arc<Snapshot> {
        self.clock.advance(Duration::from_secs(1));
        for (metric, name) in METRICS.into_iter().enumerate() {
            for (index, member) in MEMBERS.into_iter().enumerate() {
                let truth = &mut self.world[metric][index];
                let amount = random.below(10);
                truth.is_present ^= random.below(4) == 0;
                if metric == RECORDED {
                    if truth.is_present {
                        let scope = || self.engine.registry().scope([("member", member)]).unwrap();
                        let scope = self.scopes.entry(index).or_insert_with(scope);
                        scope.counter(name, "Recorded.").unwrap().add(amount);
                        truth.increase += amount;
                    } else if let Some(scope) = self.scopes.remove(&index) {
                        scope.unregister();
                        truth.resets += 1;
                    }
                    continue;
                }

                // A reset can only be seen in a total that falls.
                let can_reset = metric != ABSOLUTE && truth.last_read >= Some(EARLIER_TOTAL);
                if can_reset && random.below(30) == 0 {
                    truth.total = 0;
                }
                truth.total += amount;
                // What a collector has in the first snapshot was counted in this process.
                let is_from_zero = metric >= COLLECTED && self.is_first_snapshot;
                if is_from_zero {
                    truth.total = if truth.is_present { amount } else { EARLIER_TOTAL };
                }
                if truth.is_present {
                    truth.read(is_from_zero);
                }
                // The handle may exist for a while before it is first set.
                if metric == ABSOLUTE && (truth.is_present || random.below(4) == 0) {
                    let handle = || counter!(name, "member" => member);
                    let handle = with_local_recorder(&self.recorder, handle);
                    if truth.is_present {
                        handle.absolute(truth.total);
                    }
                    truth.was_shown_early |= truth.last_read.is_none();
                }
            }
        }
        self.is_first_snapshot = false;
        *self.shared.lock().unwrap() = self.world;
        self.sources.poll_all();
        self.engine.refresh()
    }

    /// Returns the true increase of each metric since the process started.
    pub fn increases(&self) -> [u64; METRICS.len()] {
        self.world.map(|members| members.iter().map(|truth| truth.increase).sum())
    }
}
