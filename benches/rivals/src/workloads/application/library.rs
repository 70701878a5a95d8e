//! The trait that a metrics library implements to be measured, and the implementation for
//! tachometer.
//!
//! The recording methods are `#[inline]` and [`register`] is generic, so a step (all updates for
//! one write) is compiled into the benchmark's executable, as it would be in an application.

use std::array;

use tachometer::{Counter, Engine, Gauge, Histogram, Registry};

/// Counters per group.
const COUNTERS: usize = 8;
/// Histograms per group.
pub const HISTOGRAMS: usize = 5;
/// Gauges per group.
const GAUGES: usize = 2;

/// A metrics library, used through handles that the application keeps.
pub trait Library: Sized + 'static {
    type Counter;
    type Histogram;
    type Gauge;

    /// Creates the registry and starts any background threads.
    fn start() -> Self;

    // The next three methods register metric number `index` of the consensus group `group`.
    fn counter(&self, group: usize, index: usize) -> Self::Counter;
    fn histogram(&self, group: usize, index: usize) -> Self::Histogram;
    fn gauge(&self, group: usize, index: usize) -> Self::Gauge;

    fn inc(counter: &mut Self::Counter);
    fn record(histogram: &mut Self::Histogram, ns: u64);
    fn set(gauge: &mut Self::Gauge, value: u64);

    /// Returns the number of values that a reader sees in all histograms.
    fn observations(&self, groups: &[Group<Self>]) -> u64;
}

/// The handles of one consensus group.
#[derive(Debug)]
pub struct Group<L: Library> {
    counters: [L::Counter; COUNTERS],
    histograms: [L::Histogram; HISTOGRAMS],
    gauges: [L::Gauge; GAUGES],
}

impl<L: Library> Group<L> {
    /// The histograms of all `groups`.
    pub fn histograms(groups: &[Self]) -> impl Iterator<Item = &L::Histogram> {
        groups.iter().flat_map(|group| &group.histograms)
    }
}

/// The registered metrics of an application.
pub trait Metrics {
    /// Records one step: the updates for one write in the consensus group `group`. `values`
    /// has one value per histogram, and gauge `i` is set to `values[i]`.
    fn step(&mut self, group: usize, values: &[u64]);

    /// Returns the number of values that a reader sees in all histograms, or `None` if nothing is
    /// recorded.
    fn observations(&self) -> Option<u64>;
}

/// A function that registers the metrics of the given number of groups.
pub type Register = fn(usize) -> Box<dyn Metrics>;

/// Starts `L` and registers the metrics of `groups` groups.
pub fn register<L: Library>(groups: usize) -> Box<dyn Metrics> {
    let library = L::start();
    let group = |group| Group {
        counters: array::from_fn(|index| library.counter(group, index)),
        histograms: array::from_fn(|index| library.histogram(group, index)),
        gauges: array::from_fn(|index| library.gauge(group, index)),
    };
    Box::new(Registered { groups: (0..groups).map(group).collect(), library })
}

struct Registered<L: Library> {
    groups: Vec<Group<L>>,
    library: L,
}

impl<L: Library> Metrics for Registered<L> {
    fn step(&mut self, group: usize, values: &[u64]) {
        let Group { counters, histograms, gauges } = &mut self.groups[group];
        for counter in counters {
            L::inc(counter);
        }
        for (histogram, &value) in histograms.iter_mut().zip(values) {
            L::record(histogram, value);
        }
        for (gauge, &value) in gauges.iter_mut().zip(values) {
            L::set(gauge, value);
        }
    }

    fn observations(&self) -> Option<u64> {
        Some(self.library.observations(&self.groups))
    }
}

/// tachometer with its default settings: a background aggregator that takes a snapshot every
/// second.
#[derive(Debug)]
pub struct Tachometer {
    engine: Engine,
}

impl Tachometer {
    /// The registry that the engine reads.
    pub fn registry(&self) -> &Registry {
        self.engine.registry()
    }

    /// Takes a snapshot and returns the total count of all histograms. `name` maps a histogram's
    /// index to its name.
    pub fn observations_in(&self, name: impl Fn(usize) -> String) -> u64 {
        let snapshot = self.engine.refresh();
        (0..HISTOGRAMS).map(|index| snapshot.histogram(&name(index)).expect(VALID).count()).sum()
    }

    fn scope(&self, group: usize) -> Registry {
        self.registry().scope([("group", &*group.to_string())]).expect(VALID)
    }
}

/// The message for `expect`.
const VALID: &str = "the names and labels are valid";

impl Library for Tachometer {
    type Counter = Counter;
    type Histogram = Histogram;
    type Gauge = Gauge;

    fn start() -> Self {
        let engine = Engine::builder().registry(&Registry::new()).start();
        Self { engine: engine.expect("the registry has no other engine") }
    }

    fn counter(&self, group: usize, index: usize) -> Counter {
        self.scope(group).counter(&format!("c{index}_total"), "c").expect(VALID)
    }

    fn histogram(&self, group: usize, index: usize) -> Histogram {
        self.scope(group).histogram(&format!("h{index}"), "h").expect(VALID)
    }

    fn gauge(&self, group: usize, index: usize) -> Gauge {
        self.scope(group).gauge(&format!("g{index}"), "g").expect(VALID)
    }

    #[inline]
    fn inc(counter: &mut Counter) {
        counter.inc();
    }

    #[inline]
    fn record(histogram: &mut Histogram, ns: u64) {
        histogram.record(ns);
    }

    #[inline]
    fn set(gauge: &mut Gauge, value: u64) {
        gauge.set(value as f64);
    }

    fn observations(&self, _: &[Group<Self>]) -> u64 {
        self.observations_in(|index| format!("h{index}"))
    }
}
