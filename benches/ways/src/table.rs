//! The table of ways. A new way also needs a row in `.ci/instructions.limits`.
//!
//! A method that only forwards to a listed one, as `inc` does to `add`, has no row. Nor has a call
//! that registers or configures. `benches/raft_hooks` covers the adapters for Raft libraries.
//!
//! The functions are `#[inline]`, so that they are compiled into the program, as an application's
//! code is. In a library, each read of a thread-local takes a few more instructions.

use crate::Effect::{Adds, Baseline, Changes};
use crate::{Effect, Table, Way, keep, repeat};
use std::collections::HashMap;
use std::convert::Infallible;
use std::error::Error;
use std::future::{Ready, ready};
use std::hint::black_box;
use std::net::Ipv4Addr;
use std::num::NonZeroU32;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tachometer_adapters::metrics::{PrometheusCompat, Recorder};
use tachometer_adapters::opentelemetry::MeterProvider;
use tachometer_adapters::tower::{HttpLayer, traceparent};
use tachometer_adapters::tracing::MetricsLayer;
use tachometer_catalogue::event_store::{EventStoreMetrics, Validation};
use tachometer_catalogue::hotstuff2::{ByzantineBehavior, HotStuffMetrics, Message, VotePhase};
use tachometer_catalogue::node::{Flow, NodeMetrics};
use tachometer_catalogue::raft::{RaftMetrics, Rpc, RpcError};
use tachometer_consensus::consensus::{Groups, Node, Probe, Reply, Role, Validator};
use tachometer_derive::{Labels, Metrics};
use tachometer_engine::{
    Buckets, Counter, EnumFamily, FamilyOf, FloatCounter, FloatHistogram, Gauge, Histogram,
    IntGauge, IntHistogram, Metrics as _, Operation, Operations, Registry, Sampler, StageTimer,
    Stages, Stamp, StateSet, SummarySettings, Timing, Unit, UpDownCounter, global, group, labels,
};
use tower_layer::Layer as _;
use tower_service::Service;
use tracing_subscriber::layer::{Identity, SubscriberExt as _};

labels! { enum Outcome("outcome") { Ok = "ok", Failed = "failed" } }
labels! { enum Stage("stage") { A = "a", B = "b", C = "c", D = "d" } }

const HELP: &str = "A metric of a benchmark.";
const ONE_IN_64: NonZeroU32 = NonZeroU32::new(64).unwrap();
const TRACE: [u8; 16] = [1; 16];
const SPAN: [u8; 8] = [2; 8];
const BOUNDS: [f64; 6] = [1e-8, 3e-8, 1e-7, 3e-7, 1e-6, 3e-6];

type Fallible<T = ()> = Result<T, Box<dyn Error>>;

/// Registers the metrics of all ways, and returns the ways.
#[inline]
pub fn ways() -> Fallible<Vec<Way>> {
    let mut table = Table { ways: Vec::new(), registry: Registry::global().clone() };
    table.add("empty", Baseline, |i| _ = black_box(i));
    table.add("clock_read", Baseline, |_| _ = black_box(Stamp::now()));
    let sections = [
        // These use the global registry, as a `static` does.
        statics,
        handles,
        // Each of these has its own.
        updates,
        groups,
        families,
        floats,
        derived,
        operations_and_stages,
        bundles,
        requests,
        probe,
        validator,
        metrics_crate,
        open_telemetry,
        tracing_layer,
        http_layer,
        drop_in,
    ];
    for section in sections {
        section(&mut table)?;
    }
    Ok(table.ways)
}

/// The value that the call with the number `i` records.
#[inline]
fn value(i: u64) -> u64 {
    i % 1_000
}

/// That value as a number of nanoseconds, in seconds.
#[inline]
fn seconds(i: u64) -> f64 {
    value(i) as f64 / 1e9
}

#[inline]
fn alternating(i: u64) -> Outcome {
    if i.is_multiple_of(2) { Outcome::Ok } else { Outcome::Failed }
}

/// Polls a future that is ready at once.
#[inline]
fn poll<F: Future>(future: F) -> F::Output {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => unreachable!("the future is ready"),
    }
}

/// Returns another name at each call, for the node of each thread.
#[inline]
fn unique_name() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed).to_string()
}

#[inline]
fn statics(t: &mut Table) -> Fallible {
    static COUNTER: Counter = Counter::new("counter_total", HELP);
    static UP_DOWN: UpDownCounter = UpDownCounter::new("up_down", HELP);
    static GAUGE: Gauge = Gauge::new("gauge", HELP);
    static HISTOGRAM: Histogram = Histogram::new("histogram_seconds", HELP).unit(Unit::Nanoseconds);
    static STATE: StateSet<Outcome> = StateSet::new("state", HELP);
    static BY_ENUM: EnumFamily<Counter, Outcome> = EnumFamily::new("by_enum_total", HELP);
    static BY_NAME: FamilyOf<Counter, [String; 2]> =
        FamilyOf::new("by_name_total", HELP).keys(&["peer", "kind"]);
    static BY_TYPE: FamilyOf<Counter, (u64, Outcome)> =
        FamilyOf::new("by_type_total", HELP).keys(&["peer", "outcome"]);
    t.add("counter_static", Adds("counter_total", 1), |_| COUNTER.inc());
    t.add("counter_clone_static", Adds("counter_total", 1), |_| COUNTER.clone().inc());
    t.add("up_down_static", Adds("up_down", -1), |_| UP_DOWN.dec());
    t.add("gauge_set_static", Changes("gauge"), |i| GAUGE.set(i as f64));
    t.add("state_set_static", Changes("state"), |i| STATE.set(alternating(i)));
    t.add("family_enum_static", Adds("by_enum_total", 1), |_| {
        BY_ENUM.at(black_box(Outcome::Failed)).inc();
    });
    t.add("family_dynamic_static", Adds("by_name_total", 1), |_| {
        BY_NAME.at(black_box(["peer-2", "append"])).inc();
    });
    t.add("family_typed_static", Adds("by_type_total", 1), |_| {
        BY_TYPE.at(black_box((2, Outcome::Failed))).inc();
    });
    histogram_and_timers(t, "_static", "histogram_seconds", &HISTOGRAM);
    Ok(())
}

/// Handles from a registry, from a scope and from a family.
#[inline]
fn handles(t: &mut Table) -> Fallible {
    let registry = Registry::global();
    let scope = keep(registry.scope([("group", "orders")])?);
    let timed = |registry: &'static Registry, name: &str| {
        registry.metric(name, HELP).unit(Unit::Nanoseconds)
    };
    let counters: &FamilyOf<Counter, [String; 1]> =
        keep(registry.metric("c_total", HELP).keys(["peer"]).family_of()?);
    let histograms: &FamilyOf<Histogram, [String; 1]> =
        keep(timed(registry, "c_seconds").keys(["peer"]).family_of()?);
    for (suffix, metric, counter) in [
        ("", "a_total", registry.counter("a_total", HELP)?),
        ("_scope", "b_total", scope.counter("b_total", HELP)?),
        ("_family_handle", "c_total", counters.handle(["peer-2"])),
    ] {
        let (counter, once) = (keep(counter), Adds(metric, 1));
        t.add(format!("counter{suffix}"), once, move |_| black_box(counter).inc());
        t.add(format!("counter_clone{suffix}"), once, move |_| black_box(counter).clone().inc());
    }
    for (suffix, metric, histogram) in [
        ("", "a_seconds", timed(registry, "a_seconds").histogram()?),
        ("_scope", "b_seconds", timed(scope, "b_seconds").histogram()?),
        ("_family_handle", "c_seconds", histograms.handle(["peer-2"])),
    ] {
        histogram_and_timers(t, suffix, metric, keep(histogram));
    }
    Ok(())
}

#[inline]
fn histogram_and_timers(t: &mut Table, suffix: &str, metric: &'static str, h: &'static Histogram) {
    let once = Adds(metric, 1);
    t.add(format!("histogram{suffix}"), once, move |i| black_box(h).record(value(i)));
    t.add(format!("histogram_clone{suffix}"), once, move |i| black_box(h).clone().record(value(i)));
    t.add(format!("timer{suffix}"), once, move |_| _ = black_box(h).start().stop());
    t.add(format!("timer_owned{suffix}"), once, move |_| _ = black_box(h).start_owned().stop());
    t.add(format!("time_future{suffix}"), once, move |_| poll(black_box(h).time_future(async {})));
}

/// The other updates of handles.
#[inline]
fn updates(t: &mut Table) -> Fallible {
    let registry = t.new_registry();
    let up_down = keep(registry.up_down_counter("up_down", HELP)?);
    t.add("up_down", Adds("up_down", -1), move |_| black_box(up_down).dec());
    t.add("up_down_clone", Adds("up_down", -1), move |_| black_box(up_down).clone().dec());

    let gauge = keep(registry.gauge("gauge", HELP)?);
    t.add("gauge_set", Changes("gauge"), move |i| black_box(gauge).set(i as f64));
    t.add("gauge_add", Adds("gauge", 1), move |_| black_box(gauge).add(1.0));
    t.add("gauge_clone", Changes("gauge"), move |i| black_box(gauge).clone().set(i as f64));

    let state = keep(registry.state_set::<Outcome>("state", HELP)?);
    t.add("state_set", Changes("state"), move |i| black_box(state).set(alternating(i)));
    t.add("state_set_clone", Changes("state"), move |i| state.clone().set(alternating(i)));

    let peak = keep(registry.metric("peak", HELP).peak_gauge()?);
    t.add("peak_set", Changes("peak"), move |i| black_box(peak).set(value(i) as f64));
    t.add("peak_add", Adds("peak", 1), move |_| black_box(peak).add(1.0));
    t.add("peak_clone", Changes("peak"), move |i| black_box(peak).clone().set(value(i) as f64));

    let summary = keep(registry.summary("summary", HELP, SummarySettings::new())?);
    let once = Adds("summary_count", 1);
    t.add("summary", once, move |i| _ = black_box(summary).record(seconds(i)));
    t.add("summary_clone", once, move |i| _ = black_box(summary).clone().record(seconds(i)));

    let h = keep(registry.metric("h_seconds", HELP).unit(Unit::Nanoseconds).histogram()?);
    let adds = |count| Adds("h_seconds", count);
    let batch: &[u64; 64] = keep(std::array::from_fn(|i| i as u64 * 15));
    t.add("histogram_record_n", adds(3), move |i| black_box(h).record_n(value(i), 3));
    t.add("histogram_batch_of_64", adds(64), move |_| black_box(h).record_all(black_box(batch)));
    t.add("histogram_duration", adds(1), move |i| {
        black_box(h).record_duration(Duration::from_nanos(value(i)));
    });
    t.add("histogram_exemplar", adds(1), move |i| {
        black_box(h).record_with_exemplar(value(i), black_box(TRACE), SPAN);
    });
    t.add_per_thread("histogram_sampler", Changes("h_seconds"), move || {
        let mut sampler = Sampler::one_in(ONE_IN_64);
        move |i| {
            if let Some(weight) = sampler.draw() {
                black_box(h).record_n(value(i), weight.get().into());
            }
        }
    });
    t.add("timer_closure", adds(1), move |_| black_box(h).time(|| ()));
    t.add("timer_two_laps", adds(2), move |_| _ = black_box(h).start().lap(h).stop());
    t.add("timer_exemplar", adds(1), move |_| {
        black_box(h).start().stop_with_exemplar(black_box(TRACE), SPAN);
    });
    t.add("timer_sampled", Changes("h_seconds"), move |_| {
        black_box(h).start_sampled(ONE_IN_64).stop();
    });
    Ok(())
}

#[inline]
fn groups(t: &mut Table) -> Fallible {
    let registry = t.new_registry();
    let counter = |name| registry.counter(name, HELP);
    let counters = keep([counter("a")?, counter("b")?, counter("c")?, counter("d")?]);
    let up_down = keep(registry.up_down_counter("up_down", HELP)?);
    let (gauge, h) = (keep(registry.gauge("gauge", HELP)?), keep(registry.histogram("h", HELP)?));
    t.add("group_4_counters_1_histogram", Adds("h", 1), move |i| {
        let group = group();
        counters.iter().for_each(|counter| group.add(counter, 1));
        group.record(h, value(i));
    });
    t.add("group_up_down", Adds("up_down", -1), move |_| group().add_signed(up_down, -1));
    t.add("group_gauge", Changes("gauge"), move |i| {
        let _group = group();
        gauge.set(i as f64);
    });
    t.add("group_record_n", Adds("h", 3), move |i| group().record_n(h, value(i), 3));
    t.add("group_batch_of_4", Adds("h", 4), move |_| {
        group().record_all(h, black_box(&[1, 20, 300, 4_000]));
    });
    t.add("group_exemplar", Adds("h", 1), move |i| {
        let _group = group();
        h.record_with_exemplar(value(i), black_box(TRACE), SPAN);
    });
    t.add("group_joined_by_handles", Adds("h", 1), move |i| {
        let _group = group();
        counters[0].inc();
        h.record(value(i));
    });
    Ok(())
}

#[inline]
fn families(t: &mut Table) -> Fallible {
    let registry = t.new_registry();
    let metric = |name: &str| registry.metric(name, HELP);
    let timed = |name| metric(name).unit(Unit::Nanoseconds);
    let failed = || black_box(Outcome::Failed);

    let f: &EnumFamily<Counter, Outcome> = keep(metric("a_total").enum_family()?);
    let once = Adds("a_total", 1);
    t.add("family_enum", once, move |_| black_box(f).at(failed()).inc());
    t.add("family_enum_handle", once, move |_| black_box(f).handle(failed()).inc());
    t.add("family_enum_clone", once, move |_| black_box(f).clone().at(failed()).inc());
    let f: &EnumFamily<Histogram, Outcome> = keep(timed("a_seconds").enum_family()?);
    let once = Adds("a_seconds", 1);
    t.add("family_enum_histogram", once, move |i| black_box(f).at(failed()).record(value(i)));
    t.add("family_enum_timer", once, move |_| _ = black_box(f).at(failed()).start().stop());

    let names = || black_box(["peer-2", "append"]);
    let keys = ["peer", "kind"];
    let f: &FamilyOf<Counter, [String; 2]> = keep(metric("b_total").keys(keys).family_of()?);
    let once = Adds("b_total", 1);
    t.add("family_dynamic", once, move |_| black_box(f).at(names()).inc());
    let any: &FamilyOf<Counter, Vec<String>> = keep(metric("b_total").keys(keys).family_of()?);
    t.add("family_dynamic_slice", once, move |_| black_box(any).at(&names()).inc());
    t.add("family_dynamic_handle", once, move |_| black_box(f).handle(names()).inc());
    t.add("family_dynamic_clone", once, move |_| black_box(f).clone().at(names()).inc());
    let hour = Duration::from_secs(3_600);
    let f: &FamilyOf<Counter, [String; 2]> =
        keep(metric("c_total").expire_after(hour).keys(keys).family_of()?);
    t.add("family_dynamic_expiring", Adds("c_total", 1), move |_| black_box(f).at(names()).inc());
    let f: &FamilyOf<UpDownCounter, [String; 2]> = keep(metric("up_down").keys(keys).family_of()?);
    t.add("family_dynamic_up_down", Adds("up_down", -1), move |_| black_box(f).at(names()).dec());
    let f: &FamilyOf<Gauge, [String; 2]> = keep(metric("gauge").keys(keys).family_of()?);
    t.add("family_dynamic_gauge", Changes("gauge"), move |i| f.at(names()).set(i as f64));
    let f: &FamilyOf<Histogram, [String; 2]> = keep(timed("b_seconds").keys(keys).family_of()?);
    let once = Adds("b_seconds", 1);
    t.add("family_dynamic_histogram", once, move |i| black_box(f).at(names()).record(value(i)));
    t.add("family_dynamic_exemplar", once, move |i| {
        black_box(f).at(names()).record_with_exemplar(value(i), black_box(TRACE), SPAN);
    });
    t.add("family_dynamic_timer", once, move |_| _ = black_box(f).at(names()).start().stop());
    t.add("family_dynamic_time_future", once, move |_| {
        poll(black_box(f).handle(names()).time_future(async {}));
    });

    let typed = || black_box((2, Outcome::Failed));
    let keys = ["peer", "outcome"];
    let f: &FamilyOf<Counter, (u64, Outcome)> = keep(metric("d_total").keys(keys).family_of()?);
    let once = Adds("d_total", 1);
    t.add("family_typed", once, move |_| black_box(f).at(typed()).inc());
    t.add("family_typed_handle", once, move |_| black_box(f).handle(typed()).inc());
    t.add("family_typed_clone", once, move |_| black_box(f).clone().at(typed()).inc());
    let f = keep(timed("d_seconds").keys(keys).family_of::<Histogram, (u64, Outcome)>()?);
    t.add("family_typed_timer", Adds("d_seconds", 1), move |_| _ = f.at(typed()).start().stop());
    Ok(())
}

#[inline]
fn floats(t: &mut Table) -> Fallible {
    let registry = t.new_registry();
    let metric = |name: &str| registry.metric(name, HELP);
    let (counter, once) = (keep(metric("a_total").float_counter()?), Adds("a_total", 1));
    t.add("float_counter", once, move |_| black_box(counter).add(1.0));
    t.add("float_counter_clone", once, move |_| black_box(counter).clone().add(1.0));

    let (h, once) = (keep(metric("a_seconds").float_histogram(&BOUNDS)?), Adds("a_seconds", 1));
    t.add("float_histogram", once, move |i| black_box(h).record(seconds(i)));
    t.add("float_histogram_exemplar", once, move |i| {
        black_box(h).record_with_exemplar(seconds(i), black_box(TRACE), SPAN);
    });
    t.add("float_histogram_timer", once, move |_| black_box(h).time(|| ()));
    t.add("float_histogram_clone", once, move |i| black_box(h).clone().record(seconds(i)));

    let peer = || black_box(&["peer-2"]);
    let (f, once) = (
        keep(metric("b_total").keys(["peer"]).family_of::<FloatCounter, Vec<String>>()?),
        Adds("b_total", 1),
    );
    t.add("float_family_counter", once, move |_| black_box(f).at(peer()).add(1.0));
    t.add("float_family_clone", once, move |_| black_box(f).clone().at(peer()).add(1.0));
    let f = keep(
        metric("b_seconds")
            .buckets(Buckets::computed(&BOUNDS))
            .keys(["peer"])
            .family_of::<FloatHistogram, Vec<String>>()?,
    );
    t.add("float_family_histogram", Adds("b_seconds", 1), move |i| f.at(peer()).record(seconds(i)));
    Ok(())
}

#[derive(Labels)]
#[metrics(crate = tachometer_engine)]
struct Sent {
    peer: u64,
    outcome: Outcome,
}

#[derive(Metrics)]
#[metrics(crate = tachometer_engine, prefix = "derived")]
struct Derived {
    /// A counter.
    events: Counter,
    /// A counter that follows a total.
    followed: Counter,
    /// A gauge.
    level: IntGauge,
    /// Durations.
    wait: Timing,
    /// Durations in exact buckets.
    #[metrics(buckets = BOUNDS)]
    exact: Timing,
    /// Integers in exact buckets.
    #[metrics(buckets = [10.0, 100.0])]
    size: IntHistogram,
    /// Counters by a struct of labels.
    sent: FamilyOf<Counter, Sent>,
    /// Counters by a value that is hashed.
    #[metrics(labels = ["client"])]
    seen: FamilyOf<Counter, Ipv4Addr>,
    /// Durations by a struct of labels.
    calls: FamilyOf<Timing, Sent>,
    /// The same in exact buckets.
    #[metrics(buckets = BOUNDS)]
    exact_calls: FamilyOf<Timing, Sent>,
    /// Work in progress.
    open: UpDownCounter,
    /// The same by a struct of labels.
    open_calls: FamilyOf<UpDownCounter, Sent>,
}

/// The fields of a derived struct, where they differ from the handles above.
#[inline]
fn derived(t: &mut Table) -> Fallible {
    global!(static GLOBAL: Derived);
    t.registry = Registry::global().clone();
    t.add("derived_global_counter", Adds("derived_events_total", 1), |_| GLOBAL.events.inc());

    let m = keep(Derived::register(t.new_registry())?);
    let sent = || black_box(Sent { peer: 2, outcome: Outcome::Failed });
    let nanos = |i| Duration::from_nanos(value(i));
    t.add("derived_counter", Adds("derived_events_total", 1), move |_| black_box(m).events.inc());
    t.add("derived_advance_to", Changes("derived_followed_total"), move |i| {
        black_box(m).followed.advance_to(i);
    });
    t.add("derived_gauge_set", Changes("derived_level"), move |i| black_box(m).level.set(i));
    t.add("derived_gauge_track", Adds("derived_level", 1), move |_| {
        let _guard = black_box(m).level.track(5);
        m.level.inc();
    });
    let once = Adds("derived_wait_seconds", 1);
    t.add("derived_duration", once, move |i| black_box(m).wait.record(nanos(i)));
    t.add("derived_timer", once, move |_| _ = black_box(m).wait.start().stop());
    t.add("derived_time_future", once, move |_| poll(black_box(m).wait.time_future(async {})));
    let once = Adds("derived_exact_seconds", 1);
    t.add("derived_exact_timer", once, move |_| _ = black_box(m).exact.start().stop());
    t.add("derived_exact_integer", Adds("derived_size", 1), move |i| m.size.record(value(i)));
    let once = Adds("derived_sent_total", 1);
    t.add("derived_family", once, move |_| black_box(m).sent.at(sent()).inc());
    t.add("derived_family_handle", once, move |_| black_box(m).sent.handle(sent()).inc());
    t.add("derived_family_hashed", Adds("derived_seen_total", 1), move |_| {
        black_box(m).seen.at(black_box(Ipv4Addr::LOCALHOST)).inc();
    });
    t.add("derived_family_timer", Adds("derived_calls_seconds", 1), move |_| {
        black_box(m).calls.at(sent()).start().stop();
    });
    t.add("derived_family_exact", Adds("derived_exact_calls_seconds", 1), move |i| {
        black_box(m).exact_calls.at(sent()).record(nanos(i));
    });
    let once = Adds("derived_exact_calls_seconds", 1);
    t.add("derived_family_exact_timer", once, move |_| {
        black_box(m).exact_calls.at(sent()).start().stop();
    });
    t.add("derived_family_exact_future", once, move |_| {
        poll(black_box(m).exact_calls.at(sent()).time_future(async {}));
    });
    t.add("derived_exact_future", Adds("derived_exact_seconds", 1), move |_| {
        poll(black_box(m).exact.time_future(async {}));
    });
    // Each of these leaves one behind, so that its effect can be checked.
    t.add("derived_gauge_inc_and_dec", Adds("derived_level", 1), move |_| {
        black_box(m).level.add(2);
        m.level.dec();
    });
    t.add("derived_up_down_track", Adds("derived_open", 1), move |_| {
        let _guard = black_box(m).open.track(5);
        m.open.inc();
    });
    let lasting = keep(m.open_calls.handle(sent()));
    t.add("derived_family_track", Adds("derived_open_calls", 1), move |_| {
        let _guard = black_box(m).open_calls.at(sent()).track(5);
        lasting.inc();
    });
    Ok(())
}

#[inline]
fn operations_and_stages(t: &mut Table) -> Fallible {
    let registry = t.new_registry();
    // Each call ends the operation of the call before it, so that a snapshot shows one.
    let writes = keep(Operations::register(registry, "writes", HELP, 64)?);
    let open = Changes("writes_in_progress");
    t.add_per_thread("operation", open, move || {
        let mut open = None::<Operation<'_>>;
        move |_| {
            black_box(open.take().map(Operation::stop));
            open = Some(black_box(writes).start());
        }
    });
    t.add_per_thread("operation_owned", open, move || {
        let mut open = None::<Operation<'_>>;
        move |_| {
            black_box(open.take().map(Operation::stop));
            open = Some(black_box(writes).start().into_owned());
        }
    });
    t.add_per_thread("operation_clone", open, move || {
        let mut open = None::<Operation<'_>>;
        move |_| {
            black_box(open.take().map(Operation::stop));
            open = Some(black_box(writes).clone().start().into_owned());
        }
    });

    let timed = |name: &str| registry.metric(name, HELP).unit(Unit::Nanoseconds);
    let total = timed("total_seconds").timing()?;
    let histograms: EnumFamily<Histogram, Stage> = timed("stage_seconds").enum_family()?;
    let counters: EnumFamily<Counter, Stage> = timed("stage_seconds_total").enum_family()?;
    let through = |stages: &[Stage]| {
        let mut timer = StageTimer::start();
        stages.iter().for_each(|stage| timer.end_stage(*stage));
        timer
    };
    let (two, four) = (&[Stage::A, Stage::B], &[Stage::A, Stage::B, Stage::C, Stage::D]);
    let (stages, once) =
        (keep(Stages::with_timing(&total, &histograms)?), Adds("total_seconds", 1));
    t.add("stages_2", once, move |i| _ = black_box(stages).finish(through(two), i));
    t.add("stages_4", once, move |i| _ = black_box(stages).finish(through(four), i));
    t.add("stages_2_clone", once, move |i| _ = black_box(stages).clone().finish(through(two), i));
    let stages = keep(Stages::with_timing(&total, &counters)?);
    t.add("stages_2_counters", once, move |i| _ = black_box(stages).finish(through(two), i));
    Ok(())
}

/// The helpers of the catalogue. The fields of a bundle are ordinary handles.
#[inline]
fn bundles(t: &mut Table) -> Fallible {
    let registry = t.new_registry();
    let store = keep(EventStoreMetrics::register(registry)?);
    t.add("bundle_ingest", Adds("allsource_events_ingested_total", 1), move |_| {
        let _timer = store.ingestion_duration.start();
        store.events_ingested.inc();
        store.events_ingested_by_type.at([black_box("order.placed")]).inc();
    });
    t.add("bundle_validated", Adds("allsource_schema_validations_total", 1), move |_| {
        store.validated(black_box("orders"), black_box(Validation::Valid));
    });
    t.add("bundle_projection", Adds("allsource_projection_events_processed", 1), move |_| {
        store.projection(black_box("totals")).events_processed.inc();
    });

    let peer = keep(keep(RaftMetrics::register(registry)?).peer("2"));
    t.add("bundle_raft_failed", Adds("raft_rpc_errors_total", 1), move |_| {
        peer.requests(black_box(Rpc::Vote)).failed(black_box(RpcError::Timeout));
    });
    let hotstuff = keep(HotStuffMetrics::register(registry)?);
    let (peer, validator) = (keep(hotstuff.peer("2")), keep(hotstuff.validator("2")));
    t.add("bundle_hotstuff_sent", Adds("hotstuff_messages_sent_total", 1), move |_| {
        peer.sent(black_box(Message::Vote)).inc();
    });
    t.add("bundle_hotstuff_votes", Adds("hotstuff_votes_received_total", 1), move |_| {
        validator.votes(black_box(VotePhase::Commit)).inc();
    });
    let node = keep(keep(NodeMetrics::register(registry)?).node("2"));
    t.add("bundle_node_network", Adds("node_network_io_bytes_total", 1), move |_| {
        node.network(black_box(Flow::Sent)).inc();
    });
    Ok(())
}

/// Starts node 1 of three.
#[inline]
fn start_node(probe: &Probe, role: Role) -> Node {
    let mut node = probe.start(1);
    node.set_members(&[&[1, 2, 3]], &[]);
    node.set_role(1, role);
    node
}

/// The handles of a probe that clients use, without and with `Groups`.
#[inline]
fn requests(t: &mut Table) -> Fallible {
    for suffix in ["", "_groups"] {
        let registry = t.new_registry();
        let scope = match suffix {
            "" => registry,
            _ => keep(keep(Groups::register(registry)?).group("orders")),
        };
        let probe = keep(Probe::register(scope)?);
        keep(start_node(probe, Role::Leader));
        let (r, once) = (keep(probe.requests()), Adds("raft_requests_total", 1));
        let served = |_: &()| Reply::Served;
        t.add(format!("requests_write{suffix}"), once, move |_| r.write(|| (), served));
        t.add(format!("requests_read{suffix}"), once, move |_| r.read(|| (), served));
        t.add(format!("requests_write_async{suffix}"), once, move |_| {
            poll(r.write_async(async {}, served));
        });
        t.add(format!("requests_read_async{suffix}"), once, move |_| {
            poll(r.read_async(async {}, served));
        });
        t.add(format!("requests_pending{suffix}"), once, move |_| {
            black_box(r.start_write()).reply(Reply::Served);
        });
        t.add(format!("requests_failed{suffix}"), once, move |_| drop(r.start_write()));
        t.add(format!("requests_clone{suffix}"), once, move |_| r.clone().write(|| (), served));

        let (writes, reads) = (keep(probe.writes()), keep(probe.reads()));
        t.add(format!("probe_write{suffix}"), Adds("raft_proposals_total", 1), move |_| {
            writes.start().succeeded(1);
        });
        t.add(format!("probe_read{suffix}"), Adds("raft_reads_total", 1), move |_| {
            let mut read = reads.start();
            read.confirmed();
            read.succeeded();
        });
    }
    Ok(())
}

/// The calls of a consensus loop. Each thread has its own node.
#[inline]
fn probe(t: &mut Table) -> Fallible {
    #[inline]
    fn new_node(scope: &Registry, role: Role) -> Node {
        start_node(keep(Probe::register(scope).expect("a new scope")), role)
    }
    /// Reports the life of one entry on the leader.
    #[inline]
    fn lead_entry(node: &mut Node, index: u64) {
        node.proposed(index..index + 1, Duration::ZERO);
        node.append_began(index..index + 1, 100);
        node.append_ended();
        for peer in [2, 3] {
            let request = node.sent(peer, Rpc::AppendEntries, 100);
            node.accepted(peer, Some(request), index);
        }
        node.committed(index);
        node.apply_began(index..index + 1);
        node.apply_ended(index);
    }
    let registry = t.new_registry();
    let scope = move || keep(registry.scope([("group", unique_name())]).expect("a valid label"));
    let leader = move || new_node(scope(), Role::Leader);
    let follower = move || new_node(scope(), Role::Follower(2));

    t.add_per_thread("probe_tick_and_role", Changes("raft_current_term"), move || {
        let mut node = leader();
        move |_| {
            node.set_role(2, Role::Leader);
            node.tick();
        }
    });
    t.add_per_thread("probe_turn", Changes("raft_operations_in_progress"), move || {
        let mut node = leader();
        move |_| {
            node.turn_ended();
            node.turn_began();
            drop(node.call(false));
        }
    });
    t.add_per_thread("probe_round_trip", Adds("raft_append_entries_sent_total", 1), move || {
        let mut node = leader();
        move |_| {
            let request = node.sent(2, Rpc::AppendEntries, 100);
            node.answered(2, Some(request));
        }
    });
    t.add_per_thread("probe_failed", Adds("raft_rpc_errors_total", 1), move || {
        let mut node = leader();
        move |_| node.failed(2, Rpc::AppendEntries, RpcError::Timeout)
    });
    t.add_per_thread("probe_received", Adds("raft_append_entries_received_total", 1), move || {
        let mut node = follower();
        move |_| node.received(2)
    });
    t.add_per_thread("probe_append", Adds("raft_last_log_index", 1), move || {
        let mut node = follower();
        move |i| {
            node.append_began(i + 1..i + 2, 100);
            node.append_ended();
            node.committed(i + 1);
        }
    });
    t.add_per_thread("probe_append_in_background", Adds("raft_last_log_index", 1), move || {
        let mut node = follower();
        move |i| {
            node.append_began(i + 1..i + 2, 100);
            node.append_continues(i);
            node.appends_ended(i);
            node.committed(i + 1);
        }
    });
    t.add_per_thread("probe_apply", Adds("raft_last_applied", 1), move || {
        let mut node = follower();
        move |i| {
            node.committed(i + 1);
            node.apply_began(i + 1..i + 2);
            node.apply_ended(i + 1);
        }
    });
    let committed = Adds("raft_entries_committed_total", 1);
    t.add_per_thread("probe_whole_entry", committed, move || {
        let mut node = leader();
        move |i| lead_entry(&mut node, i + 1)
    });
    t.add_per_thread("probe_whole_entry_sampled", committed, move || {
        let probe = keep(Probe::register(scope()).expect("a new scope").sampled_timing());
        let mut node = start_node(probe, Role::Leader);
        move |i| lead_entry(&mut node, i + 1)
    });
    let groups = keep(Groups::register(t.new_registry())?);
    t.add_per_thread("probe_whole_entry_groups", committed, move || {
        let mut node = new_node(keep(groups.group(unique_name())), Role::Leader);
        move |i| lead_entry(&mut node, i + 1)
    });
    Ok(())
}

/// The calls of one of four validators. Each thread has its own.
#[inline]
fn validator(t: &mut Table) -> Fallible {
    const TIMEOUT: Duration = Duration::from_secs(1);
    let registry = t.new_registry();
    let new_validator = move || {
        let scope = keep(registry.scope([("cluster", unique_name())]).expect("a valid label"));
        let mut validator = Validator::register(scope, "a").expect("a new scope");
        validator.set_validators([("a", 1), ("b", 1), ("c", 1), ("d", 1)]);
        validator
    };
    let committed = Adds("hotstuff_blocks_committed_total", 1);
    t.add_per_thread("validator_whole_view", committed, move || {
        let mut validator = new_validator();
        move |i| {
            let view = i + 1;
            validator.tick();
            validator.view_began(view, view as usize % 4, TIMEOUT);
            validator.proposed(view);
            (0..4).for_each(|voter| validator.voted(view, voter));
            validator.certified(view, 0..3);
            validator.committed(view);
        }
    });
    t.add_per_thread("validator_whole_round", committed, move || {
        let mut validator = new_validator();
        move |i| {
            let height = i + 1;
            validator.round_began(height, 0, height as usize % 4, TIMEOUT);
            let view = validator.view_of(height, 0);
            (0..4).for_each(|voter| validator.prevoted(view, voter));
            (0..4).for_each(|voter| validator.voted(view, voter));
            validator.committed(height);
        }
    });
    t.add_per_thread("validator_failed_view", Adds("hotstuff_view_changes_total", 1), move || {
        let mut validator = new_validator();
        move |i| {
            let view = i + 1;
            validator.view_began(view, view as usize % 4, TIMEOUT);
            validator.view_failed(view);
            (0..3).for_each(|voter| validator.voted_to_skip(view, voter));
        }
    });
    t.add_per_thread("validator_append", Changes("raft_log_append_duration_seconds"), move || {
        let mut validator = new_validator();
        move |_| {
            validator.append_began();
            validator.append_ended();
        }
    });
    t.add_per_thread("validator_apply", Changes("raft_apply_duration_seconds"), move || {
        let mut validator = new_validator();
        move |_| {
            validator.apply_began();
            validator.apply_ended();
        }
    });
    let misbehaved = Adds("hotstuff_byzantine_behaviors_total", 1);
    t.add_per_thread("validator_misbehaved", misbehaved, move || {
        let mut validator = new_validator();
        move |_| validator.misbehaved(1, ByzantineBehavior::Equivocation)
    });
    Ok(())
}

#[inline]
fn metrics_crate(t: &mut Table) -> Fallible {
    use metrics::{counter, gauge, histogram, with_local_recorder};
    /// Adds a way that calls a macro while `recorder` is installed.
    #[inline]
    fn add_macro<'a>(
        t: &'a mut Table,
        name: &str,
        effect: Effect,
        recorder: &'static (impl metrics::Recorder + Sync),
        call: impl Fn(u64) + Copy + Sync + 'static,
    ) -> &'a mut Way {
        t.add_loop(name, effect, move || {
            Box::new(move |numbers| with_local_recorder(recorder, || repeat(numbers, call)))
        })
    }
    let r = keep(Recorder::new(t.new_registry())?);
    let (c, total, g, h) = with_local_recorder(r, || {
        let (c, total) = (keep(counter!("c_total")), keep(counter!("absolute_total")));
        (c, total, keep(gauge!("g")), keep(histogram!("h_seconds")))
    });
    let (counted, observed) = (Adds("c_total", 1), Adds("h_seconds", 1));
    t.add("metrics_counter", counted, move |_| black_box(c).increment(1));
    t.add("metrics_counter_clone", counted, move |_| black_box(c).clone().increment(1));
    t.add("metrics_counter_absolute", Changes("absolute_total"), move |i| total.absolute(i));
    t.add("metrics_gauge_set", Changes("g"), move |i| black_box(g).set(i as f64));
    t.add("metrics_gauge_increment", Adds("g", 1), move |_| black_box(g).increment(1.0));
    t.add("metrics_histogram", observed, move |i| black_box(h).record(seconds(i)));

    add_macro(t, "metrics_macro_counter", counted, r, |_| counter!("c_total").increment(1));
    add_macro(t, "metrics_macro_gauge", Changes("g"), r, |i| gauge!("g").set(i as f64));
    add_macro(t, "metrics_macro_histogram", observed, r, |i| {
        histogram!("h_seconds").record(seconds(i));
    });
    add_macro(t, "metrics_macro_labels", Adds("l_total", 1), r, |_| {
        counter!("l_total", "a" => "b", "c" => "d").increment(1);
    });
    // The string and the macro's list of labels are allocated whatever the recorder is.
    let owned = |_| counter!("o_total", "route" => black_box("/users").to_owned()).increment(1);
    add_macro(t, "metrics_macro_owned_label", Adds("o_total", 1), r, owned).allocations = 2;
    let noop = &metrics::NoopRecorder;
    add_macro(t, "metrics_macro_owned_label_no_recorder", Baseline, noop, owned).allocations = 2;
    t.add_loop("metrics_0_25_macro_counter", counted, move || {
        let call = |_| metrics_0_25::counter!("c_total").increment(1);
        Box::new(move |numbers| metrics_0_25::with_local_recorder(r, || repeat(numbers, call)))
    });

    for (name, effect, settings) in [
        ("metrics_compat_summary", Adds("h_seconds_count", 1), PrometheusCompat::new()),
        ("metrics_compat_buckets", observed, PrometheusCompat::new().buckets(&BOUNDS)),
    ] {
        let r = keep(Recorder::new(t.new_registry())?.prometheus_compat(settings)?);
        let h = keep(with_local_recorder(r, || histogram!("h_seconds")));
        t.add(name, effect, move |i| black_box(h).record(seconds(i)));
        add_macro(t, &format!("{name}_macro"), effect, r, |i| {
            histogram!("h_seconds").record(seconds(i));
        });
    }
    Ok(())
}

#[inline]
fn open_telemetry(t: &mut Table) -> Fallible {
    use opentelemetry::{KeyValue, metrics::MeterProvider as _};
    let meter = keep(keep(MeterProvider::new(t.new_registry())?).meter("bench"));
    let pairs = keep([KeyValue::new("a", "b"), KeyValue::new("c", "d")]);
    let two = move || black_box(pairs);

    let (counter, once) = (keep(meter.u64_counter("c").build()), Adds("c", 1));
    let bound = keep(counter.bind(pairs));
    t.add("otel_counter", once, move |_| black_box(counter).add(1, &[]));
    t.add("otel_counter_attributes", once, move |_| black_box(counter).add(1, two()));
    t.add("otel_counter_bound", once, move |_| black_box(bound).add(1));
    t.add("otel_counter_clone", once, move |_| black_box(counter).clone().add(1, &[]));
    let counter = keep(meter.f64_counter("f").build());
    t.add("otel_float_counter", Adds("f", 1), move |_| black_box(counter).add(1.0, two()));
    let up_down = keep(meter.i64_up_down_counter("u").build());
    t.add("otel_up_down", Adds("u", -1), move |_| black_box(up_down).add(-1, two()));
    let gauge = keep(meter.f64_gauge("g").build());
    t.add("otel_gauge", Changes("g"), move |i| black_box(gauge).record(i as f64, two()));

    let (h, once) = (keep(meter.f64_histogram("h").with_unit("s").build()), Adds("h_seconds", 1));
    let bound = keep(h.bind(pairs));
    t.add("otel_histogram", once, move |i| black_box(h).record(seconds(i), two()));
    t.add("otel_histogram_bound", once, move |i| black_box(bound).record(seconds(i)));
    let h = keep(meter.u64_histogram("n").build());
    t.add("otel_integer_histogram", Adds("n", 1), move |i| black_box(h).record(value(i), two()));
    Ok(())
}

/// Each time includes the subscriber's own work, which the rows without a layer show.
#[inline]
fn tracing_layer(t: &mut Table) -> Fallible {
    #[inline]
    fn span() {
        let (trace_id, span_id) = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7");
        tracing::info_span!("query", table = "users", trace_id, span_id).in_scope(|| ());
    }
    #[inline]
    fn event() {
        tracing::info!("an event");
    }
    let (spans, events) =
        (Adds("tracing_span_duration_seconds", 1), Adds("tracing_events_total", 1));
    let layer = MetricsLayer::builder;
    let rows: [(_, _, _, fn()); 8] = [
        ("tracing_span_no_layer", Baseline, None, span),
        ("tracing_span", spans, Some(layer()), span),
        ("tracing_span_field", spans, Some(layer().field("table")), span),
        ("tracing_span_busy", spans, Some(layer().busy(true)), span),
        ("tracing_span_exemplar", spans, Some(layer().exemplars(true)), span),
        ("tracing_event_no_layer", Baseline, None, event),
        ("tracing_event", events, Some(layer()), event),
        ("tracing_event_target", events, Some(layer().targets(true)), event),
    ];
    for (name, effect, layer, call) in rows {
        let (registry, subscriber) = (t.new_registry(), tracing_subscriber::registry());
        let dispatch = keep(match layer {
            Some(layer) => tracing::Dispatch::new(subscriber.with(layer.build(registry)?)),
            // Without any layer, the subscriber never frees a span.
            None => tracing::Dispatch::new(subscriber.with(Identity::new())),
        });
        t.add_loop(name, effect, move || {
            Box::new(move |numbers| {
                tracing::dispatcher::with_default(dispatch, || repeat(numbers, |_| call()));
            })
        });
    }
    Ok(())
}

/// A service that responds at once.
struct EmptyService;

impl Service<http::Request<()>> for EmptyService {
    type Response = http::Response<String>;
    type Error = Infallible;
    type Future = Ready<Result<Self::Response, Infallible>>;

    #[inline]
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    #[inline]
    fn call(&mut self, request: http::Request<()>) -> Self::Future {
        black_box(request);
        ready(Ok(http::Response::new(String::new())))
    }
}

/// The threads share a layer, and each has its own service, as connections do.
#[inline]
fn http_layer(t: &mut Table) -> Fallible {
    const ROUTE: &str = "/api/v1/users/{id}";
    #[inline]
    fn requests_to(mut service: impl Service<http::Request<()>>) -> impl FnMut(u64) {
        move |_| drop(black_box(poll(service.call(http::Request::new(())))))
    }
    let new_layer = |t: &mut Table| HttpLayer::new(t.new_registry());
    let routed = |layer: HttpLayer| layer.route(|_| Some(ROUTE));
    let add = |t: &mut Table, name: &str, effect, layer| {
        let layer = routed(layer);
        t.add_per_thread(name, effect, move || requests_to(layer.layer(EmptyService)));
    };
    let once = Adds("http_requests_total", 1);
    t.add_per_thread("http_no_layer", Baseline, || requests_to(EmptyService));
    let layer = new_layer(t)?;
    add(t, "http_layer", once, layer);
    let layer = new_layer(t)?.latency(http::Method::GET, ROUTE, Duration::from_secs(600));
    add(t, "http_layer_latency", once, layer);
    let layer = new_layer(t)?.exemplars(traceparent);
    add(t, "http_layer_exemplars_untraced", once, layer);
    let layer = HttpLayer::event_store(keep(EventStoreMetrics::register(t.new_registry())?));
    add(t, "http_layer_event_store", Adds("allsource_http_requests_total", 1), layer);
    Ok(())
}

/// The replacement of `prometheus` 0.14. That of 0.13 has the same source.
#[inline]
fn drop_in(t: &mut Table) -> Fallible {
    use prometheus::core::Collector;
    use prometheus::{HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, Opts};
    #[inline]
    fn kept_in<C: Collector + Clone + 'static>(
        registry: &prometheus::Registry,
        metric: prometheus::Result<C>,
    ) -> Fallible<&'static C> {
        let metric = metric?;
        registry.register(Box::new(metric.clone()))?;
        Ok(keep(metric))
    }
    let r = &prometheus::Registry::new();
    r.include_in(t.new_registry());
    let buckets = |name: &str| HistogramOpts::new(name, HELP).buckets(BOUNDS.to_vec());
    let route = || black_box(&["append"]);
    let is_flush_due = |i: u64| i.is_multiple_of(64);

    let (c, once) = (kept_in(r, IntCounter::new("a_total", HELP))?, Adds("a_total", 1));
    t.add("prometheus_counter", once, move |_| black_box(c).inc());
    t.add("prometheus_counter_clone", once, move |_| black_box(c).clone().inc());
    t.add_per_thread("prometheus_local_counter", Changes("a_total"), move || {
        let local = c.local();
        move |i| {
            black_box(&local).inc();
            if is_flush_due(i) {
                local.flush();
            }
        }
    });
    let c = kept_in(r, prometheus::Counter::new("b_total", HELP))?;
    t.add("prometheus_float_counter", Adds("b_total", 1), move |_| black_box(c).inc_by(1.0));
    let g = kept_in(r, prometheus::Gauge::new("a", HELP))?;
    t.add("prometheus_gauge_set", Changes("a"), move |i| black_box(g).set(i as f64));
    t.add("prometheus_gauge_add", Adds("a", 1), move |_| black_box(g).add(1.0));
    let g = kept_in(r, IntGauge::new("b", HELP))?;
    t.add("prometheus_int_gauge_inc", Adds("b", 1), move |_| black_box(g).inc());

    let h = kept_in(r, prometheus::Histogram::with_opts(buckets("a_seconds")))?;
    let once = Adds("a_seconds", 1);
    t.add("prometheus_histogram", once, move |i| black_box(h).observe(seconds(i)));
    t.add("prometheus_histogram_clone", once, move |i| black_box(h).clone().observe(seconds(i)));
    t.add("prometheus_timer", once, move |_| black_box(h).start_timer().observe_duration());
    t.add("prometheus_timer_closure", once, move |_| h.observe_closure_duration(|| ()));
    t.add_per_thread("prometheus_local_histogram", Changes("a_seconds"), move || {
        let local = h.local();
        move |i| {
            black_box(&local).observe(seconds(i));
            if is_flush_due(i) {
                local.flush();
            }
        }
    });

    let f = kept_in(r, IntCounterVec::new(Opts::new("c_total", HELP), &["route"]))?;
    let (once, map) = (Adds("c_total", 1), keep(HashMap::from([("route", "append")])));
    t.add("prometheus_vec_counter", once, move |_| black_box(f).with_label_values(route()).inc());
    t.add("prometheus_vec_by_map", once, move |_| black_box(f).with(black_box(map)).inc());
    t.add("prometheus_vec_clone", once, move |_| f.clone().with_label_values(route()).inc());
    t.add_per_thread("prometheus_local_vec", Changes("c_total"), move || {
        let mut local = f.local();
        move |i| {
            local.with_label_values(route()).inc();
            if is_flush_due(i) {
                local.flush();
            }
        }
    });
    let f = kept_in(r, HistogramVec::new(buckets("b_seconds"), &["route"]))?;
    let once = Adds("b_seconds", 1);
    t.add("prometheus_vec_histogram", once, move |i| {
        black_box(f).with_label_values(route()).observe(seconds(i));
    });
    t.add("prometheus_vec_timer", once, move |_| {
        black_box(f).with_label_values(route()).start_timer().observe_duration();
    });
    Ok(())
}
