//! The trait that a metrics library implements to be measured in each [`Shape`] of application, and
//! the implementation for tachometer.
//!
//! A group is a set of series with the same label values. A step updates each series of one group.

use super::Shape;
use tachometer::{Buckets, Counter, Engine, FamilyOf, Gauge, Histogram, Metric, Registry, Unit};

/// The names of the counter families.
pub const COUNTERS: [&str; 3] = ["a_total", "b_total", "c_total"];
/// The names of the histogram families.
pub const HISTOGRAMS: [&str; 2] = ["x_seconds", "y_seconds"];
/// The name of the gauge family.
pub const GAUGE: &str = "index";
/// The label names of every family.
pub const LABELS: [&str; 2] = ["region", "kind"];

/// The bucket bounds for libraries that require explicit buckets: 24 bounds that double from one
/// microsecond.
pub fn bounds_seconds() -> Vec<f64> {
    (0..24).map(|power| 1e-6 * f64::from(1 << power)).collect()
}

/// The counters, the histograms and the gauge of one step, as handles or as families.
pub type StepMetrics<C, H, G> = ([C; 3], [H; 2], G);

/// A metrics library with labelled series.
pub trait Library: Sized + 'static {
    /// What the application keeps for one group.
    type Handles;

    /// Whether the library implements [`Library::look_up_and_record`].
    const HAS_LABELS: bool = true;

    /// Creates the families and starts any background threads.
    fn start() -> Self;

    /// Creates the series of one group.
    fn handles(&self, labels: [&'static str; 2]) -> Self::Handles;

    /// Runs on the recording thread once all series exist.
    fn prepare(&self) {}

    /// Records one step through handles.
    fn record(handles: &Self::Handles, values_ns: [u64; 2]);

    /// Records one step, and looks up `labels` for each of its updates.
    fn look_up_and_record(&self, labels: [&'static str; 2], values_ns: [u64; 2]);

    /// Returns the number of values that a reader sees in all histograms.
    fn observations(&self, groups: &[Self::Handles]) -> u64;
}

/// The registered metrics of an application.
pub trait Metrics {
    /// Records one step of `group`.
    fn step(&mut self, group: usize, values_ns: [u64; 2]);

    /// Returns the number of values that a reader sees in all histograms, or `None` if nothing is
    /// recorded.
    fn observations(&self) -> Option<u64>;
}

/// Registers the metrics of a shape. Returns `None` if the library lacks what the shape needs.
pub type Register = fn(Shape) -> Option<Box<dyn Metrics>>;

/// Starts `L` and creates the series of every group.
pub fn register<L: Library>(shape: Shape) -> Option<Box<dyn Metrics>> {
    if shape.looks_up && !L::HAS_LABELS {
        return None;
    }
    let library = L::start();
    let regions = Vec::from_iter((0..shape.groups).map(|group| &*format!("region-{group}").leak()));
    let groups = regions.iter().map(|&name| library.handles([name, KIND])).collect();
    library.prepare();
    if shape.looks_up {
        Some(Box::new(Registered::<L, true> { library, regions, groups }))
    } else {
        Some(Box::new(Registered::<L, false> { library, regions, groups }))
    }
}

/// The value of the label `kind` in every series.
const KIND: &str = "append";

struct Registered<L: Library, const LOOKS_UP: bool> {
    library: L,
    /// The value of the label `region` for each group.
    regions: Vec<&'static str>,
    groups: Vec<L::Handles>,
}

impl<L: Library, const LOOKS_UP: bool> Metrics for Registered<L, LOOKS_UP> {
    fn step(&mut self, group: usize, values_ns: [u64; 2]) {
        match LOOKS_UP {
            true => self.library.look_up_and_record([self.regions[group], KIND], values_ns),
            false => L::record(&self.groups[group], values_ns),
        }
    }

    fn observations(&self) -> Option<u64> {
        Some(self.library.observations(&self.groups))
    }
}

/// tachometer on a thread that has called `prepare_thread`, with a background aggregator that takes
/// a snapshot every second. With `HAS_BUCKETS`, its histograms have the same bounds as the rivals'.
#[derive(Debug)]
pub struct Tachometer<const HAS_BUCKETS: bool> {
    engine: Engine,
    families: StepMetrics<Labelled<Counter>, Labelled<Histogram>, Labelled<Gauge>>,
}

type Labelled<M> = FamilyOf<M, [String; 2]>;

/// The message for `expect`.
const VALID: &str = "the names and labels are valid";

fn family<M: Metric>(registry: &Registry, name: &str, unit: Unit, buckets: Buckets) -> Labelled<M> {
    // The limit on series exceeds the number of groups in the largest shape.
    registry
        .metric(name, "A metric.")
        .unit(unit)
        .buckets(buckets)
        .limit(20_000)
        .keys(LABELS)
        .family_of()
        .expect(VALID)
}

impl<const HAS_BUCKETS: bool> Library for Tachometer<HAS_BUCKETS> {
    type Handles = StepMetrics<Counter, Histogram, Gauge>;

    fn start() -> Self {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).start();
        let buckets =
            if HAS_BUCKETS { Buckets::computed(&bounds_seconds()) } else { Buckets::Auto };
        let families = (
            COUNTERS.map(|name| family(&registry, name, Unit::None, Buckets::Auto)),
            HISTOGRAMS.map(|name| family(&registry, name, Unit::Nanoseconds, buckets)),
            family(&registry, GAUGE, Unit::None, Buckets::Auto),
        );
        Self { engine: engine.expect("the registry has no other engine"), families }
    }

    fn handles(&self, labels: [&'static str; 2]) -> Self::Handles {
        let (counters, histograms, gauge) = &self.families;
        (
            counters.each_ref().map(|family| family.handle(labels)),
            histograms.each_ref().map(|family| family.handle(labels)),
            gauge.handle(labels),
        )
    }

    fn prepare(&self) {
        tachometer::prepare_thread().expect("a shard is available");
    }

    #[inline]
    fn record((counters, histograms, gauge): &Self::Handles, [first, second]: [u64; 2]) {
        for counter in counters {
            counter.inc();
        }
        histograms[0].record(first);
        histograms[1].record(second);
        gauge.set(first as f64);
    }

    #[inline]
    fn look_up_and_record(&self, labels: [&'static str; 2], [first, second]: [u64; 2]) {
        let (counters, histograms, gauge) = &self.families;
        for counter in counters {
            counter.at(labels).inc();
        }
        histograms[0].at(labels).record(first);
        histograms[1].at(labels).record(second);
        gauge.at(labels).set(first as f64);
    }

    fn observations(&self, _: &[Self::Handles]) -> u64 {
        let snapshot = self.engine.refresh();
        HISTOGRAMS.iter().map(|name| snapshot.histogram(name).expect(VALID).count()).sum()
    }
}
