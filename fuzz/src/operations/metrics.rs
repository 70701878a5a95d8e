//! The metrics of one registry, covering every type and every way to record.

use super::plan::{Amount, Metric};
use crate::naive::precision;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::{Counter, EnumFamily, FamilyOf, Gauge, Group, Histogram, Registry, UpDownCounter};

tachometer::labels! {
    pub enum Outcome("outcome") { Ok = "ok", Late = "late", Lost = "lost" }
}
tachometer::labels! {
    pub enum Stage("stage") { Sent = "sent", Received = "received" }
}

pub const OUTCOMES: [Outcome; 3] = [Outcome::Ok, Outcome::Late, Outcome::Lost];
pub const STAGES: [Stage; 2] = [Stage::Sent, Stage::Received];
pub const COUNTERS: [&str; 3] = ["c0_total", "c1_total", "c2_total"];
pub const UPDOWNS: [&str; 2] = ["u0", "u1"];
pub const GAUGES: [&str; 2] = ["g0", "g1"];
/// The digit in each name is the precision of the histogram, in significant figures.
pub const HISTOGRAMS: [&str; 3] = ["h1", "h2", "h3"];
/// Values of dynamic labels. The first is longer than the rest, but within the length limit.
pub const PEERS: [&str; 4] = ["node-a/with a \"long\" name\n", "", "a", "ab"];
/// A family with dynamic labels.
pub struct FamilySpec {
    pub name: &'static str,
    pub keys: &'static [&'static str],
    pub limit: usize,
    pub expire_after: Option<Duration>,
}

/// Describes a family. If `expire_after_secs` is zero, its members never expire.
const fn family_spec(
    name: &'static str,
    keys: &'static [&'static str],
    limit: usize,
    expire_after_secs: u64,
) -> FamilySpec {
    let expire_after = match expire_after_secs {
        0 => None,
        seconds => Some(Duration::from_secs(seconds)),
    };
    FamilySpec { name, keys, limit, expire_after }
}

/// Family 2 holds up-down counters, family 3 gauges and family 4 histograms. The others hold
/// counters.
pub const FAMILIES: [FamilySpec; 6] = [
    family_spec("f0_total", &["peer"], 3, 0),
    family_spec("f1_total", &["peer"], 3, 10),
    family_spec("f2", &["peer", "kind"], 2, 10),
    family_spec("f3", &["peer"], 2, 20),
    family_spec("f4", &["peer"], 2, 10),
    family_spec("f5_total", &["peer"], 0, 10),
];

/// A handle of any type.
#[derive(Debug)]
pub enum Handle {
    Counter(Counter),
    UpDown(UpDownCounter),
    Gauge(Gauge),
    Histogram(Histogram),
}

/// A family with dynamic labels, of any type.
#[derive(Debug)]
enum DynamicFamily {
    Counter(FamilyOf<Counter, [String; 1]>),
    UpDown(FamilyOf<UpDownCounter, [String; 2]>),
    Gauge(FamilyOf<Gauge, [String; 1]>),
    Histogram(FamilyOf<Histogram, [String; 1]>),
}

/// The metrics of one registry. Each is registered on first use.
#[derive(Debug)]
pub struct Metrics {
    pub registry: Registry,
    counters: [Option<Counter>; 3],
    updowns: [Option<UpDownCounter>; 2],
    gauges: [Option<Gauge>; 2],
    histograms: [Option<Histogram>; 3],
    enum_counter: Option<EnumFamily<Counter, (Outcome, Stage)>>,
    enum_updown: Option<EnumFamily<UpDownCounter, Stage>>,
    enum_gauge: Option<EnumFamily<Gauge, Stage>>,
    enum_histogram: Option<EnumFamily<Histogram, Outcome>>,
    families: [Option<DynamicFamily>; FAMILIES.len()],
    singles: BTreeMap<Single, Handle>,
}

/// An individually registered series: the index of its family, and its label values.
pub type Single = (usize, Vec<&'static str>);

/// Resolves the indexes of a [`Metric::Single`]. `a` and `b` select the label values. The family of
/// gauges is never selected, because the model does not cover individually registered gauges.
pub fn resolve_single(family: u8, a: u8, b: u8) -> Single {
    let family = *pick(&[0, 1, 2, 4], family);
    let values = [pick_name(&PEERS, a), pick_name(&PEERS, b)];
    (family, values[..FAMILIES[family].keys.len()].to_vec())
}

/// Picks an element, wrapping the index around.
pub fn pick<T>(list: &[T], index: u8) -> &T {
    &list[usize::from(index) % list.len()]
}

/// Like [`pick`], for strings.
pub fn pick_name(list: &[&'static str], index: u8) -> &'static str {
    list[usize::from(index) % list.len()]
}

/// Sets `gauge` or adds to it, as `amount` specifies.
fn update_gauge(gauge: &Gauge, amount: Amount) {
    match amount.gauge_change() {
        (true, value) => gauge.set(value),
        (false, value) => gauge.add(value),
    }
}

/// Records the value `amount.times` times. That number also selects the method, so that each
/// method is used.
fn record(histogram: &Histogram, amount: Amount) {
    match amount.times {
        1 => histogram.record(amount.value),
        2 => {
            let value = Duration::from_nanos(amount.value);
            histogram.record_duration(value);
            histogram.record_duration(value);
        }
        times => histogram.record_n(amount.value, times.into()),
    }
}

impl Clone for Handle {
    fn clone(&self) -> Self {
        match self {
            Handle::Counter(counter) => Handle::Counter(counter.clone()),
            Handle::UpDown(counter) => Handle::UpDown(counter.clone()),
            Handle::Gauge(gauge) => Handle::Gauge(gauge.clone()),
            Handle::Histogram(histogram) => Handle::Histogram(histogram.clone()),
        }
    }
}

impl Handle {
    pub fn record(&self, amount: Amount) {
        match self {
            Handle::Counter(counter) => counter.add(amount.count()),
            Handle::UpDown(counter) => counter.add(amount.signed()),
            Handle::Gauge(gauge) => update_gauge(gauge, amount),
            Handle::Histogram(histogram) => record(histogram, amount),
        }
    }

    /// Records through `group`. A group cannot update a gauge, so a gauge is updated directly.
    pub fn record_in(&self, group: &Group, amount: Amount) {
        match self {
            Handle::Counter(counter) => group.add(counter, amount.count()),
            Handle::UpDown(counter) => group.add_signed(counter, amount.signed()),
            Handle::Gauge(gauge) => update_gauge(gauge, amount),
            Handle::Histogram(histogram) => {
                // A group records one value at a time, so limit the number of repetitions.
                for _ in 0..amount.times % 4 {
                    group.record(histogram, amount.value);
                }
            }
        }
    }
}

impl DynamicFamily {
    fn register(registry: &Registry, index: usize) -> DynamicFamily {
        let FamilySpec { name, limit, expire_after, .. } = FAMILIES[index];
        let mut metric = registry.metric(name, "A family.").limit(limit);
        if let Some(idle) = expire_after {
            metric = metric.expire_after(idle);
        }
        match index {
            2 => DynamicFamily::UpDown(metric.keys(["peer", "kind"]).family_of().expect("valid")),
            3 => DynamicFamily::Gauge(metric.keys(["peer"]).family_of().expect("valid")),
            4 => DynamicFamily::Histogram(
                metric.precision(precision(1)).keys(["peer"]).family_of().expect("valid"),
            ),
            _ => DynamicFamily::Counter(metric.keys(["peer"]).family_of().expect("valid")),
        }
    }

    /// Records in the series with the label values `a` and `b`. A family with one label ignores
    /// `b`.
    fn record(&self, a: &str, b: &str, amount: Amount) {
        match self {
            DynamicFamily::Counter(family) => family.at([a]).add(amount.count()),
            DynamicFamily::UpDown(family) => family.at([a, b]).add(amount.signed()),
            DynamicFamily::Gauge(family) => match amount.gauge_change() {
                (true, value) => family.at([a]).set(value),
                (false, value) => family.at([a]).add(value),
            },
            DynamicFamily::Histogram(family) => {
                family.at([a]).record_n(amount.value, amount.times.into());
            }
        }
    }

    fn handle(&self, a: &str, b: &str) -> Handle {
        match self {
            DynamicFamily::Counter(family) => Handle::Counter(family.handle([a])),
            DynamicFamily::UpDown(family) => Handle::UpDown(family.handle([a, b])),
            DynamicFamily::Gauge(family) => Handle::Gauge(family.handle([a])),
            DynamicFamily::Histogram(family) => Handle::Histogram(family.handle([a])),
        }
    }
}

impl Metrics {
    pub fn new() -> Self {
        Metrics {
            registry: Registry::new(),
            counters: Default::default(),
            updowns: Default::default(),
            gauges: Default::default(),
            histograms: Default::default(),
            enum_counter: None,
            enum_updown: None,
            enum_gauge: None,
            enum_histogram: None,
            families: Default::default(),
            singles: BTreeMap::new(),
        }
    }

    /// Registers `metric`. Registering it again must return the existing one.
    pub fn register(&mut self, metric: Metric) {
        let registry = &self.registry;
        match metric {
            Metric::Counter(i) => {
                let i = usize::from(i) % COUNTERS.len();
                self.counters[i] =
                    Some(registry.counter(COUNTERS[i], "A counter.").expect("valid"));
            }
            Metric::UpDown(i) => {
                let i = usize::from(i) % UPDOWNS.len();
                let counter = registry.up_down_counter(UPDOWNS[i], "An up-down counter.");
                self.updowns[i] = Some(counter.expect("valid"));
            }
            Metric::Gauge(i) => {
                let i = usize::from(i) % GAUGES.len();
                self.gauges[i] = Some(registry.gauge(GAUGES[i], "A gauge.").expect("valid"));
            }
            Metric::Histogram(i) => {
                let i = usize::from(i) % HISTOGRAMS.len();
                let metric = registry.metric(HISTOGRAMS[i], "A histogram.");
                let metric = metric.precision(precision(i as u8 + 1));
                self.histograms[i] = Some(metric.histogram().expect("valid"));
            }
            Metric::EnumCounter(..) => {
                self.enum_counter =
                    Some(registry.metric("ec_total", "By enums.").enum_family().expect("valid"));
            }
            Metric::EnumUpDown(_) => {
                self.enum_updown =
                    Some(registry.metric("eu", "By enums.").enum_family().expect("valid"));
            }
            Metric::EnumGauge(_) => {
                self.enum_gauge =
                    Some(registry.metric("eg", "By enums.").enum_family().expect("valid"));
            }
            Metric::EnumHistogram(_) => {
                let metric = registry.metric("eh", "By enums.").precision(precision(1));
                self.enum_histogram = Some(metric.enum_family().expect("valid"));
            }
            Metric::Family(i, ..) => {
                let i = usize::from(i) % FAMILIES.len();
                self.families[i] = Some(DynamicFamily::register(registry, i));
            }
            Metric::Single(i, a, b) => {
                let (i, values) = resolve_single(i, a, b);
                let labels = FAMILIES[i].keys.iter().zip(&values);
                let metric = labels
                    .fold(registry.metric(FAMILIES[i].name, "A family."), |m, (k, v)| {
                        m.label(*k, *v)
                    });
                let handle = match i {
                    2 => Handle::UpDown(
                        metric.up_down_counter().expect("compatible with the family"),
                    ),
                    4 => {
                        let metric = metric.precision(precision(1));
                        Handle::Histogram(metric.histogram().expect("compatible with the family"))
                    }
                    _ => Handle::Counter(metric.counter().expect("compatible with the family")),
                };
                self.singles.insert((i, values), handle);
            }
        }
    }

    pub fn is_registered(&self, metric: Metric) -> bool {
        match metric {
            Metric::Counter(i) => pick(&self.counters, i).is_some(),
            Metric::UpDown(i) => pick(&self.updowns, i).is_some(),
            Metric::Gauge(i) => pick(&self.gauges, i).is_some(),
            Metric::Histogram(i) => pick(&self.histograms, i).is_some(),
            Metric::EnumCounter(..) => self.enum_counter.is_some(),
            Metric::EnumUpDown(_) => self.enum_updown.is_some(),
            Metric::EnumGauge(_) => self.enum_gauge.is_some(),
            Metric::EnumHistogram(_) => self.enum_histogram.is_some(),
            Metric::Family(i, ..) => pick(&self.families, i).is_some(),
            Metric::Single(i, a, b) => self.singles.contains_key(&resolve_single(i, a, b)),
        }
    }

    pub fn ensure_registered(&mut self, metric: Metric) {
        if !self.is_registered(metric) {
            self.register(metric);
        }
    }

    /// Records through the metric's own methods. The metric must already be registered.
    pub fn record(&self, metric: Metric, amount: Amount) {
        const REGISTERED: &str = "registered";
        match metric {
            // This counter gets all 64 bits of the amount, so that its total can overflow.
            Metric::Counter(2) => self.counters[2].as_ref().expect(REGISTERED).add(amount.value),
            Metric::Counter(i) => {
                pick(&self.counters, i).as_ref().expect(REGISTERED).add(amount.count())
            }
            Metric::UpDown(i) => {
                pick(&self.updowns, i).as_ref().expect(REGISTERED).add(amount.signed())
            }
            Metric::Gauge(i) => {
                update_gauge(pick(&self.gauges, i).as_ref().expect(REGISTERED), amount)
            }
            Metric::Histogram(i) => {
                record(pick(&self.histograms, i).as_ref().expect(REGISTERED), amount);
            }
            Metric::EnumCounter(a, b) => {
                let family = self.enum_counter.as_ref().expect(REGISTERED);
                family.at((*pick(&OUTCOMES, a), *pick(&STAGES, b))).add(amount.count());
            }
            Metric::EnumUpDown(a) => {
                let family = self.enum_updown.as_ref().expect(REGISTERED);
                family.at(*pick(&STAGES, a)).add(amount.signed());
            }
            Metric::EnumGauge(a) => {
                let gauge = self.enum_gauge.as_ref().expect(REGISTERED).at(*pick(&STAGES, a));
                match amount.gauge_change() {
                    (true, value) => gauge.set(value),
                    (false, value) => gauge.add(value),
                }
            }
            Metric::EnumHistogram(a) => {
                let family = self.enum_histogram.as_ref().expect(REGISTERED);
                family.at(*pick(&OUTCOMES, a)).record_n(amount.value, amount.times.into());
            }
            Metric::Family(i, a, b) => {
                let family = pick(&self.families, i).as_ref().expect(REGISTERED);
                family.record(pick_name(&PEERS, a), pick_name(&PEERS, b), amount);
            }
            Metric::Single(i, a, b) => self.singles[&resolve_single(i, a, b)].record(amount),
        }
    }

    /// Records through an open group if the metric supports that, and directly otherwise.
    pub fn record_in(&self, group: &Group, metric: Metric, amount: Amount) {
        match metric {
            Metric::Gauge(_) | Metric::EnumGauge(_) | Metric::Family(..) => {
                self.record(metric, amount);
            }
            Metric::Single(i, a, b) => {
                self.singles[&resolve_single(i, a, b)].record_in(group, amount)
            }
            Metric::EnumCounter(a, b) => {
                let family = self.enum_counter.as_ref().expect("registered");
                let series = family.at((*pick(&OUTCOMES, a), *pick(&STAGES, b)));
                group.add(series, amount.count());
            }
            _ => self.handle(metric).record_in(group, amount),
        }
    }

    /// Returns a new handle to the series that `metric` selects. The metric must already be
    /// registered.
    pub fn handle(&self, metric: Metric) -> Handle {
        const REGISTERED: &str = "registered";
        match metric {
            Metric::Counter(i) => {
                Handle::Counter(pick(&self.counters, i).as_ref().expect(REGISTERED).clone())
            }
            Metric::UpDown(i) => {
                Handle::UpDown(pick(&self.updowns, i).as_ref().expect(REGISTERED).clone())
            }
            Metric::Gauge(i) => {
                Handle::Gauge(pick(&self.gauges, i).as_ref().expect(REGISTERED).clone())
            }
            Metric::Histogram(i) => {
                Handle::Histogram(pick(&self.histograms, i).as_ref().expect(REGISTERED).clone())
            }
            Metric::EnumCounter(a, b) => {
                let family = self.enum_counter.as_ref().expect(REGISTERED);
                Handle::Counter(family.handle((*pick(&OUTCOMES, a), *pick(&STAGES, b))))
            }
            Metric::EnumUpDown(a) => {
                let family = self.enum_updown.as_ref().expect(REGISTERED);
                Handle::UpDown(family.handle(*pick(&STAGES, a)))
            }
            Metric::EnumGauge(a) => {
                Handle::Gauge(self.enum_gauge.as_ref().expect(REGISTERED).handle(*pick(&STAGES, a)))
            }
            Metric::EnumHistogram(a) => {
                let family = self.enum_histogram.as_ref().expect(REGISTERED);
                Handle::Histogram(family.handle(*pick(&OUTCOMES, a)))
            }
            Metric::Family(i, a, b) => {
                let family = pick(&self.families, i).as_ref().expect(REGISTERED);
                family.handle(pick_name(&PEERS, a), pick_name(&PEERS, b))
            }
            Metric::Single(i, a, b) => self.singles[&resolve_single(i, a, b)].clone(),
        }
    }
}
