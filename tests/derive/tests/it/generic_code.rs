//! Code that is generic over labels, and that names the types of lookups, stopwatches and guards.

use renamed::testing::Collector;
use renamed::{
    Counter, Error, FamilyOf, FloatCounter, FloatHistogram, Gauge, GaugeGuard, Histogram, IntGauge,
    IntHistogram, Labels, LookupOf, Metrics, Stopwatch, Timing, UpDownCounter,
};
use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

const MS: Duration = Duration::from_millis(1);

#[derive(Labels, Clone, Copy)]
enum Side {
    Left,
}

#[derive(Labels, Clone, Copy)]
struct Call<'a> {
    method: &'a str,
}

#[derive(Metrics, Clone, Debug)]
struct Calls {
    sent: FamilyOf<Counter, Call<'static>>,
    queued: FamilyOf<UpDownCounter, Call<'static>>,
    score: FamilyOf<Gauge, Call<'static>>,
    open: FamilyOf<IntGauge, Call<'static>>,
    size: FamilyOf<Histogram, Call<'static>>,
    cost: FamilyOf<FloatCounter, Call<'static>>,
    batch: FamilyOf<IntHistogram, Call<'static>>,
    share: FamilyOf<FloatHistogram, Call<'static>>,
    wait: FamilyOf<Timing, Call<'static>>,
    #[metrics(buckets = [1.0])]
    exact_wait: FamilyOf<Timing, Call<'static>>,
    turns: FamilyOf<Counter, Side>,
    apply: Timing,
    #[metrics(buckets = [1.0])]
    exact_apply: Timing,
    active: IntGauge,
}

fn count<L: Labels>(family: &FamilyOf<Counter, L>, labels: L::Values<'_>) {
    family.handle(labels).inc();
}

fn look_up<'a, L: Labels>(
    family: &'a FamilyOf<Counter, L>,
    labels: L::Values<'a>,
) -> LookupOf<'a, Counter, L> {
    family.at(labels)
}

fn count_twice<'a, L: Labels>(family: &'a FamilyOf<Counter, L>, labels: L::Values<'a>)
where
    L::Values<'a>: Copy,
{
    family.at(labels).inc();
    FamilyOf::at(family, labels).inc();
}

fn count_owned<L>(family: &FamilyOf<Counter, L>, labels: L)
where
    L: for<'a> Labels<Values<'a> = L>,
{
    family.at(labels).inc();
}

/// A lookup needs no bound on its kind of metric.
fn describe<M, L: Labels>(lookup: LookupOf<'_, M, L>) -> String {
    format!("{lookup:?}")
}

/// A wrapper that derives nothing from its labels.
struct Timed<L: Labels> {
    family: FamilyOf<Timing, L>,
}

impl<L: Labels> Timed<L> {
    fn start<'a>(&'a self, labels: L::Values<'a>) -> Stopwatch<LookupOf<'a, Timing, L>> {
        self.family.at(labels).start()
    }

    fn time<'a, T>(&'a self, labels: L::Values<'a>, work: impl FnOnce() -> T) -> T {
        self.family.at(labels).time(work)
    }
}

fn stop<L: Labels>(stopwatch: Stopwatch<LookupOf<'_, Timing, L>>) -> Duration {
    assert!(stopwatch.elapsed() < Duration::MAX);
    stopwatch.stop()
}

struct Applying<'a> {
    stopwatch: Option<Stopwatch<&'a Timing>>,
    _active: GaugeGuard,
}

fn is_shared<T: Clone + Debug + Send + Sync + Unpin + 'static>() {}
fn is_unwind_safe<T: UnwindSafe + RefUnwindSafe>() {}
fn is_sendable(_: &(impl Send + Sync + Unpin + Debug)) {}

fn families_are_shared<L: Labels>() {
    is_shared::<FamilyOf<Counter, L>>();
    is_shared::<FamilyOf<Timing, L>>();
    is_unwind_safe::<FamilyOf<IntGauge, L>>();
}

fn lookups(test: &Collector, calls: &Calls) -> Result<(), Error> {
    let method = String::from("get");
    let call = Call { method: &method };
    count(&calls.sent, call);
    look_up(&calls.sent, call).add(2);
    count_twice(&calls.sent, call);
    count_owned(&calls.turns, Side::Left);
    assert!(describe(calls.score.at(call)).contains("get"));

    calls.queued.at(call).inc();
    calls.queued.at(call).dec();
    calls.queued.at(call).add(-3);
    calls.score.at(call).set(1.0);
    calls.score.at(call).add(-0.5);
    calls.open.at(call).set(10_usize);
    calls.open.at(call).inc();
    calls.open.at(call).add(3_u8);
    calls.open.at(call).dec();
    calls.open.at(call).sub(2_i64);
    let guard: GaugeGuard = calls.open.at(call).track(100);
    calls.size.at(call).record(3);
    calls.cost.at(call).add(0.25);
    calls.batch.at(call).record(method.len());
    calls.share.at(call).record(-0.5);

    // Each handle has the type of the family's element, and the lookup's series.
    let sent: Counter = calls.sent.handle(call);
    let queued: UpDownCounter = calls.queued.handle(call);
    let score: Gauge = calls.score.handle(call);
    let open: IntGauge = calls.open.handle(call);
    let size: Histogram = calls.size.handle(call);
    let cost: FloatCounter = calls.cost.handle(call);
    let batch: IntHistogram = calls.batch.handle(call);
    let share: FloatHistogram = calls.share.handle(call);
    batch.record(4);
    assert_eq!((sent.value(), queued.value(), score.value(), open.value()), (5, -3, 0.5, 111));
    assert_eq!((size.sum(), cost.value(), share.sum()), (3.0, 0.25, -0.5));
    // A guard borrows neither the labels nor the family.
    drop(method);
    std::thread::spawn(move || drop(guard)).join().unwrap();
    assert_eq!(open.value(), 11);

    let now = test.total();
    now.assert_histogram("batch", &[("method", "get")]).count(2);
    now.assert_counter("turns_total", &[("side", "left")], 1);
    Ok(())
}

fn stopwatches(test: &Collector, calls: &Calls) {
    let method = String::from("get");
    let call = Call { method: &method };
    for (name, family) in [("wait_seconds", &calls.wait), ("exact_wait_seconds", &calls.exact_wait)]
    {
        let timed = Timed { family: family.clone() };
        let stopwatch = timed.start(call);
        is_sendable(&stopwatch);
        test.advance(5 * MS);
        assert_eq!(stop(stopwatch), 5 * MS);
        timed.start(call).discard();
        drop(timed.start(call));
        assert_eq!(timed.time(call, || 7), 7);
        family.at(call).record(MS);
        family.handle(call).record(MS);
        test.total().assert_histogram(name, &[("method", "get")]).count(5);
    }

    for (name, timing) in
        [("apply_seconds", &calls.apply), ("exact_apply_seconds", &calls.exact_apply)]
    {
        let mut applying =
            Applying { stopwatch: Some(timing.start()), _active: calls.active.track(1) };
        is_sendable(&applying.stopwatch);
        test.advance(5 * MS);
        assert_eq!(applying.stopwatch.as_ref().map(Stopwatch::elapsed), Some(5 * MS));
        assert_eq!(applying.stopwatch.take().map(Stopwatch::stop), Some(5 * MS));
        drop(applying);
        Stopwatch::discard(Timing::start(timing));
        let panics = || std::panic::resume_unwind(Box::new(()));
        assert!(catch_unwind(std::panic::AssertUnwindSafe(|| timing.time(panics))).is_err());

        // A future can hold a stopwatch, and a timed future does not borrow its handle.
        let context = &mut Context::from_waker(Waker::noop());
        let mut holding: Pin<Box<dyn Future<Output = ()> + Send + '_>> = Box::pin(async {
            let _stopwatch = timing.start();
            std::future::ready(()).await;
        });
        assert!(holding.as_mut().poll(context).is_ready());
        let mut spawned: Pin<Box<dyn Future<Output = u8> + Send + 'static>> =
            Box::pin(timing.clone().time_future(async { 7 }));
        assert_eq!(spawned.as_mut().poll(context), Poll::Ready(7));
        assert!(pin!(timing.time_future(std::future::pending::<()>())).poll(context).is_pending());
        drop(timing.time_future(async {}));
        test.total().assert_histogram(name, &[]).count(5);
    }
    assert_eq!(calls.active.value(), 0);
}

#[test]
fn lookups_can_be_passed_to_generic_code() -> Result<(), Error> {
    is_shared::<Calls>();
    families_are_shared::<&'static Call<'static>>();
    let test = Collector::new();
    lookups(&test, &Calls::register(test.registry())?)
}

#[test]
fn stopwatches_can_be_stored_and_passed_to_generic_code() -> Result<(), Error> {
    let test = Collector::new();
    test.advance(MS);
    let calls = Calls::register(test.registry())?;
    test.clock().drive_timers(|| stopwatches(&test, &calls));
    Ok(())
}
