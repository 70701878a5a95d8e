//! Calls that compile only because the parameter's type is known, so that the argument's is inferred.
//! The check of the API cannot show this: a function that has become generic passes it.

use std::time::Duration;
use tachometer::testing::Collector;
use tachometer::{
    Counter, EnumFamily, Error, Family, FamilyOf, FloatCounter, FloatHistogram, Gauge, Histogram,
    IntGauge, IntHistogram, Labels, Metrics, Timing, TypedFamily, UpDownCounter,
};

/// Passes `$call` values of the type `$type`. They add up to 2⁴⁰ + 2³² + 28.
macro_rules! integers {
    ($type:ty, |$value:ident| $call:expr) => {
        each!($type, |$value| $call, 1 << 40, 4_294_967_296, [1, 2].into_iter().sum());
    };
}

/// Passes `$call` values of the type `f64`. They add up to 29.5.
macro_rules! floats {
    (|$value:ident| $call:expr) => {
        each!(f64, |$value| $call, 0.5, 1_f32.into(), [1.0, 2.0].into_iter().sum());
    };
}

/// Only `$call` determines the type of each value.
macro_rules! each {
    ($type:ty, |$value:ident| $call:expr, $($more:expr),+) => {
        $({
            let $value = $more;
            $call;
        })+
        each!(@ |$value| $call, 3_u8.into(), 4_usize as _, Default::default(), "5".parse().unwrap());
        each!(@ |$value| $call, [6 as $type].iter().sum(), 7_u32.try_into().unwrap());
    };
    (@ |$value:ident| $call:expr, $($more:expr),+) => {
        $({
            let $value = $more;
            $call;
        })+
    };
}

const INTEGERS: u64 = (1 << 40) + (1 << 32) + 28;
const FLOATS: f64 = 29.5;

#[derive(Labels, Clone, Copy)]
enum Side {
    Left,
}

macro_rules! declare {
    ($name:ident, $prefix:literal, $type:ty) => {
        #[derive(Metrics)]
        #[metrics(prefix = $prefix)]
        struct $name {
            plain: $type,
            by_enum: EnumFamily<$type, Side>,
            #[metrics(labels = ["peer"])]
            by_text: Family<$type, 1>,
            #[metrics(labels = ["peer"])]
            by_type: TypedFamily<$type, u64>,
            #[metrics(labels = ["peer"])]
            by_labels: FamilyOf<$type, u64>,
        }
    };
}
declare!(Counters, "counter", Counter);
declare!(UpDownCounters, "up_down", UpDownCounter);
declare!(Gauges, "gauge", Gauge);
declare!(Histograms, "histogram", Histogram);

#[derive(Metrics)]
struct Others {
    total: Counter,
    cost: FloatCounter,
    share: FloatHistogram,
    level: IntGauge,
    batch: IntHistogram,
    wait: Timing,
    costs: FamilyOf<FloatCounter, Side>,
    shares: FamilyOf<FloatHistogram, Side>,
    levels: FamilyOf<IntGauge, Side>,
    waits: FamilyOf<Timing, Side>,
    #[metrics(labels = ["table"])]
    tables: FamilyOf<Counter, String>,
}

fn counters(test: &Collector) -> Result<(), Error> {
    static STATIC: Counter = Counter::new("inferred_total", "A static.");
    integers!(u64, |n| STATIC.add(n));
    assert_eq!(STATIC.value(), INTEGERS);

    let counters = Counters::register(test.registry())?;
    counters.plain.add(1 << 40);
    counters.plain.add(3_u32.into());
    counters.plain.add([1_u64, 2].iter().sum());
    counters.plain.add(4_i32 as _);
    assert_eq!(counters.plain.value(), (1 << 40) + 10);
    integers!(u64, |n| counters.by_enum.at(Side::Left).add(n));
    integers!(u64, |n| counters.by_text.at(["2"]).add(n));
    integers!(u64, |n| counters.by_type.at(1 << 40).add(n));
    integers!(u64, |n| counters.by_labels.at(1 << 40).add(n));
    for family in ["by_enum", "by_text", "by_type", "by_labels"] {
        test.total().assert_counter(&format!("counter_{family}_total"), &[], INTEGERS);
    }
    integers!(u64, |n| tachometer::group().add(&counters.plain, n));
    assert_eq!(counters.plain.value(), (1 << 40) + 10 + INTEGERS);
    // The types of labels are inferred too.
    assert_eq!(counters.by_labels.handle((1_i64 << 40) as _).value(), INTEGERS);
    assert!(!counters.by_labels.remove(3_u8.into()) && !counters.by_type.remove(3_u8.into()));

    let levels = UpDownCounters::register(test.registry())?;
    integers!(i64, |n| levels.plain.add(n));
    integers!(i64, |n| levels.by_enum.at(Side::Left).add(n));
    integers!(i64, |n| levels.by_text.at(["2"]).add(n));
    integers!(i64, |n| levels.by_type.at(2).add(n));
    integers!(i64, |n| levels.by_labels.at(2).add(n));
    for field in ["plain", "by_enum", "by_text", "by_type", "by_labels"] {
        test.total().assert_up_down_counter(&format!("up_down_{field}"), &[], INTEGERS as i64);
    }
    integers!(i64, |n| tachometer::group().add_signed(&levels.plain, n));
    levels.plain.add(-1 << 41);
    assert_eq!(levels.plain.value(), 2 * (INTEGERS as i64 - (1 << 40)));
    Ok(())
}

fn gauges(test: &Collector) -> Result<(), Error> {
    let gauges = Gauges::register(test.registry())?;
    floats!(|value| gauges.plain.set(value));
    floats!(|value| tachometer::group().set(&gauges.plain, value));
    floats!(|value| gauges.by_enum.at(Side::Left).set(value));
    floats!(|value| gauges.by_text.at(["2"]).set(value));
    floats!(|value| gauges.by_type.at(2).set(value));
    floats!(|value| gauges.by_labels.at(2).set(value));
    floats!(|value| gauges.plain.add(value));
    floats!(|value| gauges.by_enum.at(Side::Left).add(value));
    floats!(|value| gauges.by_text.at(["2"]).add(value));
    floats!(|value| gauges.by_type.at(2).add(value));
    floats!(|value| gauges.by_labels.at(2).add(value));
    for field in ["plain", "by_enum", "by_text", "by_type", "by_labels"] {
        test.total().assert_gauge(&format!("gauge_{field}"), &[], 7.0 + FLOATS);
    }
    Ok(())
}

fn histograms(test: &Collector) -> Result<(), Error> {
    let histograms = Histograms::register(test.registry())?;
    integers!(u64, |value| histograms.plain.record(value));
    integers!(u64, |value| histograms.by_enum.at(Side::Left).record(value));
    integers!(u64, |value| histograms.by_text.at(["2"]).record(value));
    integers!(u64, |value| histograms.by_type.at(2).record(value));
    integers!(u64, |value| histograms.by_labels.at(2).record(value));
    let Histograms { plain, by_enum, by_text, by_type, by_labels } = &histograms;
    let others = [by_enum.handle(Side::Left), by_text.handle(["2"]), by_type.handle(2)];
    for histogram in others.iter().chain([plain, &by_labels.handle(2)]) {
        assert_eq!((histogram.count(), histogram.sum()), (9, INTEGERS as f64));
    }

    plain.record_n(1 << 40, 2_u8.into());
    by_enum.at(Side::Left).record_n(1 << 40, 2_u8.into());
    by_text.at(["2"]).record_n(1 << 40, 2_u8.into());
    tachometer::group().record_n(plain, 1 << 40, 2_usize as _);
    tachometer::group().record(plain, 1 << 40);
    plain.record_all(&[1 << 40]);
    plain.record_all(&(0..2).collect::<Vec<_>>());
    plain.record_all(&[]);
    plain.record_with_exemplar(1 << 40, [1; 16], Default::default());
    plain.record_duration(Default::default());
    assert_eq!(plain.count(), 19);
    Ok(())
}

fn others(test: &Collector) -> Result<(), Error> {
    let others = Others::register(test.registry())?;
    integers!(u64, |total| others.total.advance_to(total));
    assert_eq!(others.total.value(), 1 << 40);

    floats!(|value| others.cost.add(value));
    floats!(|value| others.costs.at(Side::Left).add(value));
    floats!(|value| others.share.record(value));
    floats!(|value| others.shares.at(Side::Left).record(value));
    assert_eq!([others.cost.value(), others.costs.handle(Side::Left).value()], [FLOATS; 2]);
    assert_eq!([others.share.sum(), others.shares.handle(Side::Left).sum()], [FLOATS; 2]);
    others.share.record_n(1_u8.into(), 2_usize as _);

    // These take any integer, so a literal is an `i32`.
    macro_rules! every_integer {
        ($($type:ty),+) => {$(
            others.level.set(1 as $type);
            others.level.add(3 as $type);
            others.level.sub(2 as $type);
            drop(others.level.track(5 as $type));
            others.levels.at(Side::Left).add(1 as $type);
            others.batch.record(1 as $type);
        )+};
    }
    every_integer!(u8, u16, u32, u64, usize, i8, i16, i32, i64, isize);
    others.level.add(-3);
    others.levels.at(Side::Left).sub(-3);
    others.batch.record(-3);
    assert_eq!([others.level.value(), others.levels.handle(Side::Left).value()], [-1, 13]);

    let waits = [Duration::from_millis(1); 2];
    others.wait.record(waits.iter().sum());
    others.wait.record(Default::default());
    others.waits.at(Side::Left).record(waits.iter().sum());
    let sum: u64 = others.wait.time(|| (0..4).sum());
    let parsed: u8 = others.waits.at(Side::Left).time(|| "7".parse().unwrap());
    assert_eq!((sum, parsed), (6, 7));

    // A reference is coerced to the type of a label.
    let (owned, boxed) = (String::from("orders"), Box::<str>::from("orders"));
    others.tables.at(&owned).inc();
    others.tables.at(&&boxed).inc();
    others.tables.at(owned.as_ref()).inc();
    others.tables.at(&format!("{owned}")).inc();
    assert_eq!(others.tables.handle(&owned).value(), 4);

    // Methods are also functions.
    let add: fn(&Counter, u64) = Counter::add;
    let record: fn(&Timing, Duration) = Timing::record;
    let set: fn(&IntGauge, usize) = IntGauge::set;
    let inc: fn(&IntGauge) = IntGauge::inc;
    add(&others.total, 1);
    record(&others.wait, waits[0]);
    set(&others.level, 1);
    inc(&others.level);
    [&others.total].into_iter().for_each(Counter::inc);
    assert_eq!((others.total.value(), others.level.value()), ((1 << 40) + 2, 2));
    test.total().assert_histogram("wait_seconds", &[]).count(4);
    Ok(())
}

fn main() -> Result<(), Error> {
    let test = Collector::new();
    counters(&test)?;
    gauges(&test)?;
    histograms(&test)?;
    others(&test)
}
