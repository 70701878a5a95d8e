//! The public methods of each kind of metric, defined once for its handle, its reference and its
//! lookups.
//!
//! Each macro expands inside an `impl` block of a type whose method `target` returns a
//! [`Target`](super::target::Target). A histogram also needs `shared_target`, whose result is `Copy`.
//! The first argument is `[&]` for a handle, whose methods borrow it, and `[]` otherwise.
//! `docs/engine/recording.md` lists the differences that remain.

/// What the expansions name. A module that uses one of the macros imports all of it.
pub(crate) mod prelude {
    pub(crate) use super::{
        counter_methods, duration_methods, float_counter_methods, float_histogram_methods,
        gauge_methods, histogram_methods, int_gauge_methods, int_histogram_methods,
        summary_methods, timing_methods, unregister_method, up_down_methods,
    };
    pub(crate) use crate::record::float::counter::warn_invalid;
    pub(crate) use crate::record::float::observation::Observation;
    pub(crate) use crate::record::guard::GaugeGuard;
    pub(crate) use crate::record::integer::{Integer, signed_count, whole_count, whole_value};
    pub(crate) use crate::record::sampled::SampledTimer;
    pub(crate) use crate::record::target::{IfMissing, Record, Storage, Target};
    pub(crate) use crate::record::timed_future::TimedFuture;
    pub(crate) use crate::record::timer::{OwnedTimer, Running, Stopwatch};
    pub(crate) use crate::record::{gauge, read};
    pub(crate) use std::num::NonZeroU32;
    pub(crate) use std::time::Duration;
    pub(crate) use tachometer_kernel::record::{TracedValue, Update};
}

macro_rules! unregister_method {
    ([$($by:tt)?]) => {
        /// Unregisters the series, and the rest of its enum family if it has one, as described for
        /// [`Registry::unregister`](crate::Registry::unregister).
        ///
        /// The series stays if another owner has registered it too, or if a `static` handle records
        /// in it.
        #[inline]
        pub fn unregister($($by)? self) {
            Target::unregister(self.target());
        }
    };
}

macro_rules! counter_methods {
    ([$($by:tt)?]) => {
        /// Adds one.
        #[inline(always)]
        pub fn inc($($by)? self) {
            self.add(1);
        }

        /// Adds an integer of any primitive type, such as a length, without a cast.
        ///
        /// A number that is negative or exceeds `u64::MAX` is ignored. The first such number in the
        /// process logs a warning.
        #[inline(always)]
        #[doc(alias = "increment")]
        pub fn add($($by)? self, n: impl Integer) {
            if let Some(n) = whole_count(n) {
                self.target().update(move |slot| Update::Add { slot, n });
            }
        }

        /// The same as [`add`](Self::add), under the name that other metrics libraries use.
        #[inline(always)]
        pub fn inc_by($($by)? self, n: impl Integer) {
            self.add(n);
        }

        /// Follows a total that something else keeps: raises the count by what `total` has risen.
        ///
        /// One lower total changes nothing, because another thread may have overtaken it. The source
        /// has reset if a total is over a tenth below the highest, and the totals then stay below the
        /// highest for one more call on that thread or for ten seconds. The counter then rises by
        /// the new total, and follows it from there. So pass each total soon after reading it, and
        /// do not also [add](Self::add) to the counter.
        ///
        /// This [reads](Self::value) the counter, and takes a lock to raise it. If several threads
        /// call it, they must do so outside any [group](crate::group).
        ///
        /// A total whose label values are beyond the limit of their family is dropped.
        #[inline]
        #[doc(alias = "absolute")]
        pub fn advance_to($($by)? self, total: u64) {
            Target::advance_to(self.target(), total);
        }

        /// Returns the current count, which includes every update that happens before the call. It
        /// needs no engine. A lookup does not create its series, and returns zero if there is none.
        ///
        /// This reads one word from the storage of each recording thread. It takes no lock, does
        /// not allocate and does not wait for a snapshot, but a signal handler must not call it. Only
        /// the lookup of a [hashed label](crate::Labels) that has no series takes a lock.
        /// Values that are read one after another may be inconsistent with each other; use a
        /// snapshot to compare series.
        #[inline]
        #[doc(alias = "get")]
        pub fn value($($by)? self) -> u64 {
            self.target().read(|place, _| read::current_total(place.slot))
        }

        unregister_method!([$($by)?]);
    };
}

macro_rules! up_down_methods {
    ([$($by:tt)?]) => {
        /// Adds one.
        #[inline(always)]
        pub fn inc($($by)? self) {
            self.add(1);
        }

        /// Subtracts one.
        #[inline(always)]
        pub fn dec($($by)? self) {
            self.add(-1);
        }

        /// Adds `n`, which may be negative.
        ///
        /// A number outside the range of an `i64` is ignored. The first such number in the process
        /// logs a warning.
        #[inline(always)]
        pub fn add($($by)? self, n: impl Integer) {
            if let Some(n) = signed_count(n) {
                self.target().update(move |slot| Update::Add { slot, n });
            }
        }

        /// Adds `n`, and returns a guard that subtracts it from the same series when it is dropped.
        #[inline(always)]
        pub fn track($($by)? self, n: impl Integer) -> GaugeGuard {
            GaugeGuard::of_up_down_counter(self.target().into_owned(), signed_count(n).unwrap_or(0))
        }

        /// Returns the current count; see [`Counter::value`](crate::Counter::value).
        ///
        /// While other threads update the counter, the result can include a decrement but miss the
        /// matching increment that happened before it.
        #[inline]
        pub fn value($($by)? self) -> i64 {
            self.target().read(|place, _| read::current_total(place.slot) as i64)
        }

        unregister_method!([$($by)?]);
    };
}

macro_rules! gauge_methods {
    ([$($by:tt)?]) => {
        /// Sets the value.
        #[inline(always)]
        pub fn set($($by)? self, value: f64) {
            self.target().update(gauge::set_to(value));
        }

        /// Adds `value`, which may be negative.
        #[inline]
        pub fn add($($by)? self, value: f64) {
            self.target().update(gauge::add(value));
        }

        /// Returns the current value. A lookup does not create its series, and returns zero if
        /// there is none.
        #[inline]
        pub fn value($($by)? self) -> f64 {
            self.target().read(|place, _| f64::from_bits(gauge::bits(place.slot)))
        }

        unregister_method!([$($by)?]);
    };
}

macro_rules! int_gauge_methods {
    ([$($by:tt)?]) => {
        /// Sets the value.
        #[inline(always)]
        pub fn set($($by)? self, value: impl Integer) {
            self.target().update(gauge::set_to(value.to_f64()));
        }

        /// Adds one.
        #[inline(always)]
        pub fn inc($($by)? self) {
            self.add(1);
        }

        /// Subtracts one.
        #[inline(always)]
        pub fn dec($($by)? self) {
            self.sub(1);
        }

        /// Adds `n`.
        #[inline(always)]
        pub fn add($($by)? self, n: impl Integer) {
            self.target().update(gauge::add(n.to_f64()));
        }

        /// Subtracts `n`.
        #[inline(always)]
        pub fn sub($($by)? self, n: impl Integer) {
            self.target().update(gauge::add(-n.to_f64()));
        }

        /// Adds `n`, and returns a guard that subtracts it from the same series when it is dropped.
        ///
        /// To count work in progress, prefer [`UpDownCounter::track`](crate::UpDownCounter::track),
        /// which writes no memory that threads share.
        #[inline(always)]
        pub fn track($($by)? self, n: impl Integer) -> GaugeGuard {
            GaugeGuard::of_gauge(self.target().into_owned(), n.to_f64())
        }

        /// Returns the current value, limited to the range of an `i64`. A lookup does not create
        /// its series, and returns zero if there is none.
        #[inline]
        pub fn value($($by)? self) -> i64 {
            self.target().read(|place, _| f64::from_bits(gauge::bits(place.slot)) as i64)
        }

        unregister_method!([$($by)?]);
    };
}

macro_rules! float_counter_methods {
    ([$($by:tt)?]) => {
        /// Adds `value`. A value that is negative, infinite or NaN is ignored. The first such value
        /// in the process logs a warning.
        #[inline(always)]
        pub fn add($($by)? self, value: f64) {
            if !(0.0..f64::INFINITY).contains(&value) {
                return warn_invalid(value);
            }
            self.target().update(move |slot| Update::AddFloat { slot, value });
        }

        /// Returns the current total; see [`Counter::value`](crate::Counter::value).
        #[inline]
        pub fn value($($by)? self) -> f64 {
            self.target().read(|place, _| read::float_total(place.slot))
        }

        unregister_method!([$($by)?]);
    };
}

/// The timers of a histogram of any kind. `$timed` is the type of the receiver, and `$captures` are
/// the type parameters of the `impl` block.
macro_rules! duration_methods {
    ([$($by:tt)?] $timed:ty, use<$($captures:ident),*>) => {
        /// Starts a timer that records its duration when it is stopped or dropped.
        ///
        /// A lookup creates its series now, and can be held across an `await`. If the application
        /// removes the series before the timer stops, and does not use it again, nothing is recorded.
        #[inline(always)]
        #[doc(alias = "start_timer")]
        pub fn start($($by)? self) -> Stopwatch<$timed> {
            Stopwatch::new(Running::start(self))
        }

        /// Starts a timer that borrows nothing, so that it can be returned or stored.
        ///
        /// The timer keeps the series as a handle does. It is cheaper than a clone of the handle,
        /// because each thread counts its own timers. If another thread ends the timer, that takes
        /// one atomic operation.
        #[inline]
        pub fn start_owned($($by)? self) -> OwnedTimer {
            OwnedTimer::new(Running::start(self.target().into_owned()))
        }

        /// Starts a timer that samples one in `one_in` calls on average, and records each sample
        /// `one_in` times; see [`SampledTimer`].
        #[inline(always)]
        pub fn start_sampled($($by)? self, one_in: NonZeroU32) -> SampledTimer<$timed> {
            SampledTimer::start(self, one_in)
        }

        /// Runs `f` and records its duration, even if it panics.
        #[inline(always)]
        #[doc(alias = "observe_closure_duration")]
        pub fn time<T>($($by)? self, f: impl FnOnce() -> T) -> T {
            let timer = self.start();
            let result = f();
            timer.stop();
            result
        }

        /// Returns a future that runs `future` and records the time from the first poll until
        /// completion or cancellation.
        ///
        /// A future that is never polled records nothing. The returned future borrows neither the
        /// handle nor the labels, so it can be spawned.
        #[inline]
        pub fn time_future<F: Future>(
            $($by)? self,
            future: F,
        ) -> impl Future<Output = F::Output> + use<F $(, $captures)*> {
            TimedFuture::new(future, self.target().into_owned())
        }

        /// Returns the number of values recorded so far; see [`sum`](Self::sum) for the cost.
        #[inline]
        pub fn count($($by)? self) -> u64 {
            self.target().read(read::count)
        }

        unregister_method!([$($by)?]);
    };
}

macro_rules! histogram_methods {
    ([$($by:tt)?] $($timers:tt)*) => {
        /// Records `value`, in the histogram's recorded unit. It can be an integer of any primitive
        /// type, such as a length.
        ///
        /// A number that is negative or exceeds `u64::MAX` is ignored, and the first one in the
        /// process logs a warning. An [`IntHistogram`](crate::IntHistogram) takes negative numbers.
        #[inline(always)]
        #[doc(alias = "observe")]
        pub fn record($($by)? self, value: impl Integer) {
            self.record_n(value, 1);
        }

        /// Records `value` `n` times.
        #[inline(always)]
        #[doc(alias = "record_many")]
        pub fn record_n($($by)? self, value: impl Integer, n: u64) {
            if let Some(value) = whole_value(value) {
                self.target().update(move |slot| Update::Record { slot, value, n });
            }
        }

        /// Records each of `values` once. This is faster than calling [`record`](Self::record) for
        /// each value.
        ///
        /// Values are recorded in chunks of [`BATCH_VALUES`](crate::limits::BATCH_VALUES). A chunk
        /// is not split across snapshots.
        #[inline]
        pub fn record_all($($by)? self, values: &[u64]) {
            Record::record_all(self.shared_target(), values);
        }

        /// Records `value` and attaches its trace and span IDs as an [exemplar](crate::Exemplar).
        ///
        /// For each power-of-two range of values, each thread keeps its latest exemplar for the
        /// next snapshot. If the trace ID is all zeros, only the value is recorded.
        ///
        /// This method takes no lock and does not allocate on the heap. Each exemplar takes 40
        /// bytes in the thread's private storage. If that storage is full or the thread has none,
        /// the value is still recorded, but the exemplar is dropped and counted in
        /// `tachometer_dropped_exemplars_total`.
        #[inline]
        pub fn record_with_exemplar($($by)? self, value: impl Integer, trace_id: [u8; 16], span_id: [u8; 8]) {
            let Some(value) = whole_value(value) else { return };
            let traced = TracedValue::new(value, trace_id, span_id);
            self.target().update(move |slot| Update::Traced { slot, traced });
        }

        /// Records a duration, [converted](crate::Histogram#durations) to the histogram's unit.
        /// Timers record in the same way.
        #[inline(always)]
        pub fn record_duration($($by)? self, duration: Duration) {
            Record::record_duration(self.target(), duration, 1);
        }

        /// Returns the sum of the values recorded so far, in the unit that [`record`](Self::record)
        /// takes. A lookup does not create its series, and returns zero if there is none.
        ///
        /// This needs no engine. It collects the pending updates of all threads, as a snapshot
        /// does, so it takes microseconds and waits for open [groups](crate::group). Do not call it
        /// while this thread has an open group.
        #[inline]
        pub fn sum($($by)? self) -> f64 {
            self.target().read(read::sum)
        }

        duration_methods!([$($by)?] $($timers)*);
    };
}

macro_rules! timing_methods {
    ([$($by:tt)?] $($timers:tt)*) => {
        /// Records a duration.
        #[inline(always)]
        #[doc(alias = "observe")]
        pub fn record($($by)? self, duration: Duration) {
            self.record_n(duration, 1);
        }

        /// Records `duration` `n` times.
        #[inline(always)]
        #[doc(alias = "record_many")]
        pub fn record_n($($by)? self, duration: Duration, n: u64) {
            Record::record_duration(self.target(), duration, n);
        }

        /// Records each of `durations` once; see
        /// [`Histogram::record_all`](crate::Histogram::record_all).
        #[inline]
        pub fn record_all($($by)? self, durations: &[Duration]) {
            self.shared_target().update_each(durations, |duration| {
                let value = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
                move |slot| Update::Record { slot, value, n: 1 }
            });
        }

        /// Records a duration with an exemplar; see
        /// [`Histogram::record_with_exemplar`](crate::Histogram::record_with_exemplar).
        #[inline]
        pub fn record_with_exemplar($($by)? self, duration: Duration, trace_id: [u8; 16], span_id: [u8; 8]) {
            self.target().record_traced_duration(duration, (trace_id, span_id));
        }

        /// Returns the sum of the durations recorded so far; see
        /// [`Histogram::sum`](crate::Histogram::sum) for the cost.
        #[inline]
        pub fn sum($($by)? self) -> Duration {
            self.target().read(read::total_duration)
        }

        duration_methods!([$($by)?] $($timers)*);
    };
}

/// The methods of a histogram with exact bounds, which records values of the type `$value`.
/// `$to_f64` converts them.
macro_rules! exact_histogram_methods {
    ([$($by:tt)?] $value:ty, $to_f64:expr) => {
        /// Records `value`. A NaN is counted in the `+Inf` bucket, and makes the sum NaN.
        #[inline(always)]
        #[doc(alias = "observe")]
        pub fn record($($by)? self, value: $value) {
            self.target().observe($to_f64(value), 1);
        }

        /// Records `value` `n` times.
        #[inline]
        #[doc(alias = "record_many")]
        pub fn record_n($($by)? self, value: $value, n: u64) {
            self.target().observe($to_f64(value), n);
        }

        /// Records each of `values` once; see
        /// [`Histogram::record_all`](crate::Histogram::record_all).
        #[inline]
        pub fn record_all($($by)? self, values: &[$value]) {
            let target = self.shared_target();
            let Storage::Exact(buckets) = target.storage() else {
                return target.observe(0.0, values.len() as u64);
            };
            target.update_each(values, |&value| Observation::new(buckets, $to_f64(value), 1));
        }

        /// Records `value` and attaches its trace and span IDs as an [exemplar](crate::Exemplar);
        /// see [`Histogram::record_with_exemplar`](crate::Histogram::record_with_exemplar).
        ///
        /// The exemplar is stored with the HDR buckets, and its value is rounded to their unit,
        /// within its exported bucket. A value that they [cannot hold](crate::HistogramSnapshot),
        /// such as a negative one, is recorded without an exemplar.
        #[inline]
        pub fn record_with_exemplar($($by)? self, value: $value, trace_id: [u8; 16], span_id: [u8; 8]) {
            self.target().observe_traced($to_f64(value), (trace_id, span_id));
        }

        /// Returns the sum of all values; see [`Histogram::sum`](crate::Histogram::sum) for the
        /// cost.
        #[inline]
        pub fn sum($($by)? self) -> f64 {
            self.target().read(read::sum)
        }

        /// Returns each bound with its cumulative count. The last bound is infinity. A lookup does
        /// not create its series, and returns no bounds if there is none.
        ///
        /// See [`Histogram::sum`](crate::Histogram::sum) for the cost.
        #[inline]
        pub fn buckets($($by)? self) -> Vec<(f64, u64)> {
            self.target().read(read::buckets)
        }
    };
}

macro_rules! float_histogram_methods {
    ([$($by:tt)?] $($timers:tt)*) => {
        $crate::record::methods::exact_histogram_methods!([$($by)?] f64, f64::from);

        /// Records a duration in seconds. Timers record in the same way.
        #[inline]
        pub fn record_duration($($by)? self, duration: Duration) {
            Record::record_duration(self.target(), duration, 1);
        }

        duration_methods!([$($by)?] $($timers)*);
    };
}

macro_rules! int_histogram_methods {
    ([$($by:tt)?]) => {
        $crate::record::methods::exact_histogram_methods!([$($by)?] impl Integer, Integer::to_f64);

        /// Returns the number of values recorded so far; see [`sum`](Self::sum) for the cost.
        #[inline]
        pub fn count($($by)? self) -> u64 {
            self.target().read(read::count)
        }

        unregister_method!([$($by)?]);
    };
}

macro_rules! summary_methods {
    ([$($by:tt)?]) => {
        /// Records `value`, which may be negative. Returns `false` without recording it if it is NaN
        /// or infinite.
        #[inline(always)]
        #[doc(alias = "observe")]
        pub fn record($($by)? self, value: f64) -> bool {
            self.record_n(value, 1)
        }

        /// Records `value` `n` times; see [`record`](Self::record).
        #[inline(always)]
        pub fn record_n($($by)? self, value: f64, n: u64) -> bool {
            $crate::record::summary::record_in_summary(self.shared_target(), value, n)
        }

        /// Records a duration in seconds.
        #[inline]
        pub fn record_duration($($by)? self, duration: Duration) {
            self.record($crate::record::float::observation::seconds_of(duration));
        }

        unregister_method!([$($by)?]);
    };
}

pub(crate) use {
    counter_methods, duration_methods, exact_histogram_methods, float_counter_methods,
    float_histogram_methods, gauge_methods, histogram_methods, int_gauge_methods,
    int_histogram_methods, summary_methods, timing_methods, unregister_method, up_down_methods,
};
