//! After a thread's first update of each kind, recording does not allocate. This covers new bucket
//! ranges, timers, groups, exemplars and family lookups. It also holds if the thread has no storage
//! of its own (a *shard*), or if the memory reserved for its shard (the *arena*) is full.
//!
//! Reading the latest snapshot does not allocate either. Nor does a *warm* encoder, which has
//! already encoded the same series.

use std::num::NonZeroU32;
use std::time::Duration;
use tachometer::{
    Counter, Encoder, EnumFamily, FamilyOf, Gauge, Histogram, Mode, OpenMetricsEncoder, Precision,
    ProcessSettings, ProtobufEncoder, Registry, Stamp, TextEncoder, UpDownCounter, group, labels,
};
use test_support::counting::allocations;
use test_support::manual_engine;
use test_support::run_isolated;

labels! {
    /// A label with fixed values.
    enum Color("color") { Red = "red", Blue = "blue" }
}

struct Metrics {
    registry: Registry,
    counter: Counter,
    up_down: UpDownCounter,
    gauge: Gauge,
    histograms: [Histogram; 3],
    colors: EnumFamily<Counter, Color>,
    shades: EnumFamily<Histogram, (Color, Background)>,
    peers: FamilyOf<Counter, [String; 2]>,
    sizes: FamilyOf<Histogram, [String; 1]>,
    levels: FamilyOf<Gauge, [String; 1]>,
}

labels! {
    /// A second label with fixed values.
    enum Background("background") { Black = "black", White = "white" }
}

impl Metrics {
    fn new() -> Self {
        let registry = Registry::new();
        let precision = [Precision::One, Precision::Two, Precision::Three];
        Metrics {
            counter: registry.counter("count_total", "Counted.").unwrap(),
            up_down: registry.up_down_counter("balance", "Up and down.").unwrap(),
            gauge: registry.gauge("level", "Set.").unwrap(),
            histograms: precision.map(|precision| {
                let name = format!("values_{}", precision.figures());
                registry.metric(name, "Values.").precision(precision).histogram().unwrap()
            }),
            colors: registry.metric("colors_total", "By color.").enum_family().unwrap(),
            shades: registry.metric("shades", "By colors.").enum_family().unwrap(),
            peers: registry
                .metric("peers_total", "By peer.")
                .keys(["peer", "kind"])
                .family_of()
                .unwrap(),
            sizes: registry.metric("sizes", "By peer.").keys(["peer"]).family_of().unwrap(),
            levels: registry.metric("levels", "By peer.").keys(["peer"]).family_of().unwrap(),
            registry,
        }
    }

    fn update_scalars(&self, n: u64) {
        self.counter.inc();
        self.counter.add(n);
        self.up_down.add(-(n as i64));
        self.gauge.set((n >> 16) as f64);
        self.gauge.add(1.0);
        assert_eq!(self.gauge.value(), (n >> 16) as f64 + 1.0);
    }

    fn record_values(&self, n: u64) {
        for histogram in &self.histograms {
            histogram.record(n);
            histogram.record_n(n, 3);
            histogram.record_duration(Duration::from_nanos(n));
        }
    }

    fn record_batches(&self, n: u64) {
        for histogram in &self.histograms {
            histogram.record_all(&[n, 1, n / 3]);
            group().record_all(histogram, &[n, n / 2]);
        }
    }

    fn record_exemplars(&self, n: u64) {
        for histogram in &self.histograms {
            histogram.record_with_exemplar(n, [1; 16], [2; 8]);
            let _group = group();
            histogram.record_with_exemplar(n, [3; 16], [4; 8]);
        }
        self.shades.at((Color::Blue, Background::White)).record_with_exemplar(n, [5; 16], [6; 8]);
        self.sizes.at(["node-1"]).record_with_exemplar(n, [7; 16], [8; 8]);
    }

    fn run_timers(&self) {
        let one_in = NonZeroU32::new(3).unwrap();
        for histogram in &self.histograms {
            drop(histogram.start());
            histogram.start().stop();
            histogram.start().lap(&self.histograms[0]).stop();
            histogram.start_sampled(one_in).stop();
            drop(histogram.start_sampled(one_in));
            histogram.time(|| ());
            histogram.record(Stamp::now().elapsed_ns());
        }
    }

    fn update_families(&self, n: u64) {
        self.colors.at(Color::Red).inc();
        self.colors.at(Color::Blue).add(n);
        self.shades.at((Color::Blue, Background::White)).record(n);
        self.shades.at((Color::Red, Background::Black)).record(n);
        self.peers.at(["node-1", "vote"]).inc();
        self.peers.at(["node-2", "a somewhat longer value than most"]).add(n);
        self.sizes.at(["node-1"]).record(n);
        self.levels.at(["node-1"]).set(n as f64);
    }

    fn update_in_groups(&self, n: u64) {
        let outer = group();
        outer.add(&self.counter, n);
        outer.add_signed(&self.up_down, -1);
        outer.record(&self.histograms[1], n);
        outer.add(self.colors.at(Color::Red), 1);
        let inner = group();
        inner.record(&self.histograms[2], n);
        drop(inner);
        // Updates through the handles also join the open group.
        self.counter.inc();
        self.histograms[0].record(n);
        self.peers.at(["node-1", "vote"]).inc();
    }

    /// Makes each kind of update once. Then checks that repeating it does not allocate, with small
    /// values or with values of every magnitude.
    fn check(&self) {
        let steps: [(&str, &dyn Fn(u64)); 7] = [
            ("scalars", &|n| self.update_scalars(n)),
            ("values", &|n| self.record_values(n)),
            ("batches", &|n| self.record_batches(n)),
            ("exemplars", &|n| self.record_exemplars(n)),
            ("timers", &|_| self.run_timers()),
            ("families", &|n| self.update_families(n)),
            ("groups", &|n| self.update_in_groups(n)),
        ];
        for (name, step) in steps {
            step(1);
            let on_repeat = allocations(|| (0..100).for_each(step));
            assert_eq!(on_repeat, 0, "{name}, again");
            let on_new_magnitudes = allocations(|| (0..64).for_each(|bit| step(u64::MAX >> bit)));
            assert_eq!(on_new_magnitudes, 0, "{name}, of every magnitude");
        }
    }
}

#[test]
fn recording_does_not_allocate() {
    let metrics = Metrics::new();
    let engine = manual_engine(&metrics.registry);
    assert!(allocations(|| drop(std::hint::black_box(Box::new(1)))) == 1, "the allocator counts");
    for _ in 0..3 {
        // Use new threads, which reuse shards, with snapshots in between.
        std::thread::scope(|scope| {
            scope.spawn(|| metrics.check()).join().unwrap();
        });
        engine.refresh();
        metrics.check();
        engine.refresh();
    }
}

#[test]
fn a_thread_without_a_shard_does_not_allocate() {
    run_isolated(|| {
        ProcessSettings::new().max_shards(0).apply().unwrap();
        Metrics::new().check();
    });
}

#[test]
fn recording_with_fences_does_not_allocate() {
    run_isolated(|| {
        ProcessSettings::new().barrier(Mode::Fence).apply().unwrap();
        Metrics::new().check();
    });
}

#[test]
fn recording_with_a_full_arena_does_not_allocate() {
    run_isolated(|| {
        ProcessSettings::new().arena_bytes(ProcessSettings::MIN_ARENA_BYTES).apply().unwrap();
        Metrics::new().check();
    });
}

/// The cost must not depend on the family's size, because unknown labels can be very frequent.
#[test]
fn an_unknown_label_in_a_full_family_allocates_little() {
    let registry = Registry::new();
    let peers: FamilyOf<Counter, [String; 1]> =
        registry.metric("peers_total", "By peer.").limit(1_000).keys(["peer"]).family_of().unwrap();
    let handles: Vec<Counter> = (0..1_000).map(|n| peers.handle([&n.to_string()])).collect();
    drop(peers.handle(["first unknown"]));
    let allocated = allocations(|| peers.handle(["second unknown"]).inc());
    assert!(allocated < 50, "{allocated} allocations");
    handles.iter().for_each(Counter::inc);
    let now = manual_engine(&registry).refresh();
    assert_eq!(now.counter_with("peers_total", &[("overflow", "true")]).unwrap(), 1);
    assert_eq!(now.counter("peers_total").unwrap(), 1_001);
}

#[test]
fn a_warm_encoder_does_not_allocate() {
    assert_warm_encoder_does_not_allocate(&mut TextEncoder::new());
    assert_warm_encoder_does_not_allocate(&mut OpenMetricsEncoder::new().created(true));
    assert_warm_encoder_does_not_allocate(&mut ProtobufEncoder::new());
}

fn assert_warm_encoder_does_not_allocate(encoder: &mut dyn Encoder) {
    let metrics = Metrics::new();
    for peer in 0..200 {
        let peer = format!("node-{peer} \"quoted\"");
        metrics.peers.at([&peer, "append"]).inc();
        metrics.sizes.at([&peer]).record(peer.len() as u64);
        metrics.levels.at([&peer]).set(0.1);
    }
    // A timestamp is longer if it has a fraction, as those of later exemplars do.
    let clock = tachometer::ManualClock::at(Duration::from_millis(1_700_000_000_500));
    let engine = test_support::manual_engine_with_clock(&metrics.registry, &clock);
    let mut body = Vec::with_capacity(1 << 20);
    metrics.record_exemplars(1);
    // Warm up with the largest number of buckets and exemplars that the test will use.
    for round in 0..5u64 {
        metrics.record_values(round << 40);
        metrics.record_exemplars(round << 40);
    }
    encoder.encode(&engine.refresh(), &mut body);
    let cold = body.clone();
    assert!(cold.len() > 40_000, "too little output: {} bytes", cold.len());
    for round in 1..5u64 {
        metrics.record_values(round << 40);
        metrics.update_scalars(round << 40);
        metrics.record_exemplars(round << 40);
        metrics.gauge.set(1.0 / round as f64);
        let now = engine.refresh();
        body.clear();
        assert_eq!(allocations(|| encoder.encode(&now, &mut body)), 0, "round {round}");
    }
    assert!(body != cold, "the values must have changed");
}

#[test]
fn reading_the_latest_snapshot_does_not_allocate() {
    let metrics = Metrics::new();
    metrics.update_scalars(5);
    let engine = manual_engine(&metrics.registry);
    engine.refresh();
    drop(engine.snapshot());
    let count = allocations(|| {
        for _ in 0..100 {
            let now = engine.snapshot();
            assert_eq!(now.counter("count_total").unwrap(), 6);
            assert_eq!(now.series().count(), now.len());
        }
    });
    assert_eq!(count, 0);
}
