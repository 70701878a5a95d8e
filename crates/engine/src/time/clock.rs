//! The clock that timers use. This is the CPU's time-stamp counter (the generic timer on ARM) if
//! that counter ticks at a constant rate and the operating system trusts it. Otherwise it is the
//! system's monotonic clock.
//!
//! Taking a timestamp is one instruction, and converting a span is one multiplication by the
//! counter's rate, in nanoseconds per tick as 32.32 fixed point. The first histogram registration
//! calibrates the rate against the system clock for about two milliseconds. Each periodic snapshot
//! measures the rate again, over an ever longer time, so the error falls from about 50 ppm to below
//! 1 ppm within seconds. No serializing instruction is used, so out-of-order execution may shift a
//! timestamp by a few dozen cycles.
//!
//! The counter can fail: the operating system may find it unstable, and it may jump or reset when a
//! machine is suspended or migrates. A reading is therefore used as it is only if its high bits, its
//! *window*, are those of the last comparison with the system clock. Otherwise the reader compares the
//! clocks again, which happens every second or two. If they disagree, the [`Timeline`] continues on the
//! system clock, in the same ticks. A jump that stays within a window is found at the next comparison,
//! so only the stamps in between are wrong, and by less than a window.
//!
//! A jump that is too small to count as a failure would still spoil the measured rate for a long time,
//! so a sudden change is rejected and the measurement restarts ([`Calibration::update`]).

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;
use tachometer_kernel::monotonic;
use tachometer_kernel::timeline::{Failure, Reading, Timeline};

/// A reading of the clock that timers use. It is a single word, so a request can carry it from
/// where it starts to where it ends.
///
/// It is meaningful only in the process that took it. There it keeps its meaning even if the CPU's
/// counter fails and timers switch to the system clock.
///
/// ```
/// use tachometer::{Histogram, Stamp, Unit};
/// static LATENCY: Histogram =
///     Histogram::new("request_duration_seconds", "From arrival to answer.").unit(Unit::Nanoseconds);
/// let arrived = Stamp::now();
/// // … on another thread, perhaps …
/// LATENCY.record(Stamp::now().ns_since(arrived));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stamp(u64);

impl Stamp {
    /// Returns the current time.
    #[inline(always)]
    pub fn now() -> Stamp {
        Stamp(ticks())
    }

    /// Returns the nanoseconds from `earlier` to this stamp, or zero if `earlier` is later.
    #[inline(always)]
    pub fn ns_since(self, earlier: Stamp) -> u64 {
        ns_between(earlier.0, self.0)
    }

    /// Returns the nanoseconds that have elapsed since this stamp.
    #[inline(always)]
    pub fn elapsed_ns(self) -> u64 {
        elapsed_ns(self.0)
    }

    /// Returns the stamp as a number, for example to put it into a message.
    #[inline(always)]
    pub fn to_bits(self) -> u64 {
        self.0
    }

    /// The inverse of [`Stamp::to_bits`], in the same process.
    #[inline(always)]
    pub fn from_bits(bits: u64) -> Stamp {
        Stamp(bits)
    }
}

/// Nanoseconds per tick, times 2³². Zero until the clock is calibrated.
static RATE: AtomicU64 = AtomicU64::new(0);
/// A rate of one nanosecond per tick, which means that ticks are those of the system clock.
const SYSTEM_CLOCK_RATE: u64 = 1 << 32;
/// The duration of the initial calibration.
const INITIAL_MEASUREMENT: Duration = Duration::from_millis(2);
/// The minimum duration of each later measurement.
const MIN_MEASUREMENT: Duration = Duration::from_millis(100);

/// The window in which the counter last agreed with the system clock. The counter must not be read
/// while this is negative. Relaxed: it publishes no other data.
static WINDOW: AtomicI64 = AtomicI64::new(NOT_OPENED);
const NOT_OPENED: i64 = -1;
/// The window never opens again.
const CLOSED: i64 = -2;
/// The low bits of the counter, which do not belong to its window. ARM's can tick at only 24 MHz.
const WINDOW_BITS: u32 = if cfg!(target_arch = "x86_64") { 32 } else { 26 };

static TIMELINE: Timeline = Timeline::new();

/// The name of the CPU's counter, for the engine's status.
pub(crate) const COUNTER_NAME: &str = if cfg!(target_arch = "aarch64") { "cntvct" } else { "tsc" };

/// Returns a timestamp, in ticks since an arbitrary origin.
#[inline(always)]
pub(crate) fn ticks() -> u64 {
    let window = WINDOW.load(Ordering::Relaxed);
    if window >= 0 {
        let (ticks, its_window) = read_counter_and_window();
        if its_window == window as u64 {
            return ticks;
        }
    }
    ticks_outside_window()
}

#[cold]
#[inline(never)]
fn ticks_outside_window() -> u64 {
    // Acquire: pairs with `calibrate`, so that the timeline has its rate.
    match RATE.load(Ordering::Acquire) {
        0 => {
            calibrate();
            ticks_outside_window()
        }
        SYSTEM_CLOCK_RATE => system_ns(),
        _ => check_counter().unwrap_or_else(|| TIMELINE.ticks_at(monotonic().as_nanos() as u64)),
    }
}

/// Compares the counter with the system clock. If they agree, moves the window and returns the counter.
fn check_counter() -> Option<u64> {
    let counter = TIMELINE.compare(read_both_clocks);
    let window = counter.map_or(CLOSED, |counter| (counter >> WINDOW_BITS) as i64);
    let change = |last| (last != CLOSED && last != window).then_some(window);
    let _ = WINDOW.fetch_update(Ordering::Relaxed, Ordering::Relaxed, change);
    if counter.is_none() {
        // The timeline's ticks now have exactly its own rate. Release: as in `calibrate`.
        let rate = TIMELINE.rate();
        let change = |last| (last != SYSTEM_CLOCK_RATE && last != rate).then_some(rate);
        let _ = RATE.fetch_update(Ordering::Release, Ordering::Relaxed, change);
    }
    counter
}

/// Nanoseconds from `start` to now; zero if the counter went backwards, as it can when a thread
/// moves to another CPU socket or a virtual machine migrates.
#[inline(always)]
pub(crate) fn elapsed_ns(start: u64) -> u64 {
    ns_between(start, ticks())
}

/// Returns the nanoseconds from `start` to `end`, or zero if `end` is earlier.
#[inline(always)]
pub(crate) fn ns_between(start: u64, end: u64) -> u64 {
    to_ns(end.saturating_sub(start))
}

#[inline(always)]
fn to_ns(ticks: u64) -> u64 {
    // Relaxed: the rate publishes no other data.
    ((ticks as u128 * RATE.load(Ordering::Relaxed) as u128) >> 32) as u64
}

/// The name of the clock in use, for the engine's status.
pub(crate) fn name() -> &'static str {
    if uses_counter() { COUNTER_NAME } else { "system" }
}

fn uses_counter() -> bool {
    // Relaxed: no other data is read.
    RATE.load(Ordering::Relaxed) != SYSTEM_CLOCK_RATE
        && counter_is_usable()
        && !has_counter_failed()
}

/// Whether timers have used the counter, and have had to switch to the system clock.
pub(crate) fn has_counter_failed() -> bool {
    TIMELINE.failure().is_some()
}

/// Returns a message about the counter's failure, once in the process. The thread that finds a failure
/// cannot log it, because it may be inside the allocator.
pub(crate) fn take_failure_message() -> Option<String> {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);
    let cause = match TIMELINE.failure()? {
        Failure::Jumped => "has jumped, as it can when a machine is suspended or migrates",
        Failure::Dropped => "is no longer trusted by the operating system",
    };
    // Relaxed: the flag publishes no other data.
    (!IS_TAKEN.swap(true, Ordering::Relaxed)).then(|| {
        format!(
            "the CPU's counter ({COUNTER_NAME}) {cause}: timers continue on the system clock, which \
             is slower to read"
        )
    })
}

/// Measures the rate unless it is already known.
pub(crate) fn calibrate() {
    // Acquire: pairs with the store below.
    if RATE.load(Ordering::Acquire) != 0 {
        return;
    }
    if !counter_is_usable() {
        RATE.store(SYSTEM_CLOCK_RATE, Ordering::Relaxed);
        return;
    }
    // No lock is needed: threads may race here, and any of their results is good enough.
    let first = read_both_clocks();
    while monotonic() < Duration::from_nanos(first.system_ns) + INITIAL_MEASUREMENT {
        std::hint::spin_loop();
    }
    // If the counter did not advance, use a placeholder. The next comparison finds the failure.
    TIMELINE.set_rate(rate(first, read_both_clocks()).unwrap_or(SYSTEM_CLOCK_RATE + 1));
    // Release: publishes the timeline's rate to the threads that compare the clocks.
    let _ = RATE.compare_exchange(0, TIMELINE.rate(), Ordering::Release, Ordering::Relaxed);
    // Open the window, so that the first timer takes the fast path.
    check_counter();
}

/// Refines the rate over the whole time since the first measurement. An engine's thread calls this
/// after each periodic snapshot, having [calibrated](calibrate) the clock.
pub(crate) fn refine_rate() {
    static CALIBRATION: Mutex<Option<Calibration>> = Mutex::new(None);
    static CALLS: AtomicU64 = AtomicU64::new(1);
    if !uses_counter() || check_counter().is_none() {
        return;
    }
    // The operating system may find the counter unstable at any time, so check again on every 64th
    // call. Relaxed: `CALLS` publishes no other data.
    if CALLS.fetch_add(1, Ordering::Relaxed).is_multiple_of(64) && !os_trusts_counter() {
        return drop_counter();
    }
    // Skip this round if another engine's thread holds the lock, or held it when this process was
    // forked.
    let Ok(mut calibration) = CALIBRATION.try_lock() else { return };
    let now = read_both_clocks();
    // Relaxed, here and below: the rate publishes no other data.
    let current_rate = RATE.load(Ordering::Relaxed);
    let rate = calibration.get_or_insert(Calibration::new(now)).update(now, current_rate);
    if rate != current_rate && current_rate != SYSTEM_CLOCK_RATE {
        // Fails if another thread has just switched to the system clock.
        let _ = RATE.compare_exchange(current_rate, rate, Ordering::Relaxed, Ordering::Relaxed);
    }
}

/// Makes timers continue on the system clock, as they do when the operating system drops the CPU's
/// counter. Stamps keep their meaning. Does nothing if timers do not use the counter.
pub fn drop_counter() {
    calibrate();
    if uses_counter() && check_counter().is_some() {
        TIMELINE.fail(Failure::Dropped);
        // This closes the window.
        check_counter();
    }
}

/// Makes ticks the nanoseconds of the system clock, or of the clock that replaces it on a thread, for the
/// rest of the process's life. A replacement has its own origin, so earlier stamps lose their meaning.
pub(super) fn use_system_clock() {
    // Relaxed: neither value publishes other data.
    RATE.store(SYSTEM_CLOCK_RATE, Ordering::Relaxed);
    WINDOW.store(CLOSED, Ordering::Relaxed);
}

/// The state of the rate measurement.
#[derive(Debug)]
struct Calibration {
    /// The start of the measurement.
    origin: Reading,
    last: Reading,
    /// Whether the measurement restarted after an unexpected rate. If so, the next rate is
    /// accepted.
    has_restarted: bool,
}

impl Calibration {
    fn new(origin: Reading) -> Calibration {
        Calibration { origin, last: origin, has_restarted: false }
    }

    /// Returns the rate since the origin, or `current_rate` if no new rate can be determined.
    /// `current_rate` is zero until the clock is calibrated.
    ///
    /// The initial calibration is accurate to about 50 ppm. If the rate since the last reading
    /// differs from `current_rate` by more than 0.1%, either a clock has jumped or `current_rate`
    /// is wrong. The measurement then restarts, and its next result is accepted.
    fn update(&mut self, now: Reading, current_rate: u64) -> u64 {
        if Duration::from_nanos(now.system_ns.saturating_sub(self.last.system_ns)) < MIN_MEASUREMENT
        {
            return current_rate;
        }
        let recent = rate(self.last, now);
        let is_consistent =
            |rate: u64| current_rate == 0 || rate.abs_diff(current_rate) <= current_rate / 1_000;
        if !recent.is_some_and(|rate| self.has_restarted || is_consistent(rate)) {
            *self = Calibration { has_restarted: true, ..Calibration::new(now) };
            return current_rate;
        }
        self.last = now;
        self.has_restarted = false;
        rate(self.origin, now).unwrap_or(current_rate)
    }
}

/// Returns the rate between two readings, or `None` if the counter did not advance.
fn rate(from: Reading, to: Reading) -> Option<u64> {
    let ticks = to.counter.wrapping_sub(from.counter);
    let span_ns = to.system_ns.saturating_sub(from.system_ns);
    // A huge difference means that the subtraction wrapped, because the counter went backwards.
    if ticks == 0 || ticks >= 1 << 62 {
        return None;
    }
    let rate = ((u128::from(span_ns) << 32) / u128::from(ticks)) as u64;
    // Avoid the sentinel values, zero and `SYSTEM_CLOCK_RATE`.
    Some(if rate == SYSTEM_CLOCK_RATE { SYSTEM_CLOCK_RATE + 1 } else { rate.max(1) })
}

/// Reads both clocks several times and returns the reading that took the least time, to filter out
/// preemption.
fn read_both_clocks() -> Reading {
    let sample = |_| {
        let before = read_counter();
        let system_ns = monotonic().as_nanos() as u64;
        let ticks_taken = read_counter().wrapping_sub(before);
        (ticks_taken, Reading { counter: before.wrapping_add(ticks_taken / 2), system_ns })
    };
    (0..8).map(sample).min_by_key(|(ticks_taken, _)| *ticks_taken).expect("eight readings").1
}

/// Reads the system's monotonic clock, or the clock that replaces it on this thread, in
/// nanoseconds. Adds 1, because callers use a timestamp of zero to mean "no time".
#[inline(never)]
fn system_ns() -> u64 {
    super::timer_clock::TimerInstant::now().0.as_nanos() as u64 + 1
}

#[cfg(all(target_arch = "x86_64", not(tachometer_portable), not(miri)))]
#[inline(always)]
fn read_counter_and_window() -> (u64, u64) {
    let (low, high): (u64, u64);
    // Unlike the intrinsic, this keeps the high half in its register, which saves a copy and a shift.
    // SAFETY: every x86-64 CPU has the instruction, and `counter_is_usable` has checked that this
    // process may use it.
    unsafe {
        core::arch::asm!("rdtsc", out("rax") low, out("rdx") high, options(nostack, preserves_flags))
    };
    (high << WINDOW_BITS | low, high)
}

#[cfg(not(all(target_arch = "x86_64", not(tachometer_portable), not(miri))))]
#[inline(always)]
fn read_counter_and_window() -> (u64, u64) {
    let ticks = read_counter();
    (ticks, ticks >> WINDOW_BITS)
}

#[cfg(all(target_arch = "x86_64", not(tachometer_portable)))]
#[inline(always)]
fn read_counter() -> u64 {
    // SAFETY: as for `read_counter_and_window`.
    unsafe { core::arch::x86_64::_rdtsc() }
}

#[cfg(all(target_arch = "aarch64", not(tachometer_portable)))]
#[inline(always)]
fn read_counter() -> u64 {
    let ticks;
    // SAFETY: this only reads a register, and `counter_is_usable` has checked that this process may
    // do so.
    unsafe {
        core::arch::asm!("mrs {}, cntvct_el0", out(reg) ticks, options(nomem, nostack, preserves_flags))
    };
    ticks
}

#[cfg(any(tachometer_portable, not(any(target_arch = "x86_64", target_arch = "aarch64"))))]
fn read_counter() -> u64 {
    system_ns()
}

/// The cached result of [`counter_is_usable`].
static COUNTER_STATUS: AtomicU64 = AtomicU64::new(UNKNOWN);
const UNKNOWN: u64 = 0;
const UNUSABLE: u64 = 1;
const USABLE: u64 = 2;

/// Whether the CPU has a usable counter, and the operating system trusts it.
fn counter_is_usable() -> bool {
    // The result is cached, because CPUID is slow under a hypervisor. Relaxed: the cache publishes
    // no other data.
    match COUNTER_STATUS.load(Ordering::Relaxed) {
        UNKNOWN => {
            // madsim simulates only the system clock, and calibration against it would never end.
            let is_allowed = !cfg!(any(madsim, miri, tachometer_portable));
            let is_usable = is_allowed && counter_is_invariant() && os_trusts_counter();
            COUNTER_STATUS.store(if is_usable { USABLE } else { UNUSABLE }, Ordering::Relaxed);
            is_usable
        }
        cached => cached == USABLE,
    }
}

/// Whether the counter ticks at one rate through all power states (CPUID 8000_0007h, EDX bit 8).
#[cfg(all(target_arch = "x86_64", not(tachometer_portable)))]
fn counter_is_invariant() -> bool {
    // SAFETY: every x86-64 CPU has the instruction. The function is safe since Rust 1.94.
    #[allow(unused_unsafe)]
    let cpuid = |leaf| unsafe { core::arch::x86_64::__cpuid(leaf) };
    cpuid(0x8000_0000).eax >= 0x8000_0007 && cpuid(0x8000_0007).edx & 1 << 8 != 0
}

/// The generic timer of ARM has a fixed rate, and Linux and macOS let applications read it.
#[cfg(any(tachometer_portable, not(target_arch = "x86_64")))]
fn counter_is_invariant() -> bool {
    cfg!(all(target_arch = "aarch64", any(target_os = "linux", target_os = "macos")))
}

/// Returns whether this thread may read the counter (see `PR_SET_TSC`), and the counter is still
/// among the available clock sources. Linux removes an unstable counter from that list.
///
/// This function must not allocate, because the application's allocator may use timers.
#[cfg(target_os = "linux")]
fn os_trusts_counter() -> bool {
    use std::io::Read as _;
    const NAMES: &str = "/sys/devices/system/clocksource/clocksource0/available_clocksource";
    let mut may_read = libc::PR_TSC_ENABLE;
    // SAFETY: `may_read` is a valid location for the result.
    unsafe { libc::prctl(libc::PR_GET_TSC, &mut may_read) };
    let mut names = [0; 256];
    let length = std::fs::File::open(NAMES).and_then(|mut file| file.read(&mut names));
    // If the list cannot be read, assume that the counter is stable.
    may_read == libc::PR_TSC_ENABLE && length.map_or(true, |length| has_counter(&names[..length]))
}

#[cfg(not(target_os = "linux"))]
fn os_trusts_counter() -> bool {
    true
}

/// Returns whether a list of clock sources includes the counter.
#[cfg(target_os = "linux")]
fn has_counter(names: &[u8]) -> bool {
    names.split(u8::is_ascii_whitespace).any(|name| matches!(name, b"tsc" | b"arch_sys_counter"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;

    #[test]
    fn a_span_agrees_with_the_system_clock() {
        let (outer, start, inner) = (Instant::now(), ticks(), Instant::now());
        std::thread::sleep(Duration::from_millis(20));
        refine_rate();
        // The inner and outer spans bracket the measured one, however long this thread is
        // preempted.
        let (least, measured, most) = (inner.elapsed(), elapsed_ns(start), outer.elapsed());
        let allowed = least.mul_f64(0.95)..most.mul_f64(1.05);
        assert!(
            allowed.contains(&Duration::from_nanos(measured)),
            "{measured} ns is not in {allowed:?}"
        );
    }

    /// Simulates a 3 GHz counter that is read once per second. Returns, for each second, whether
    /// the measured rate was a third of a nanosecond per tick.
    fn run(
        calibration: &mut Calibration,
        now: &mut Reading,
        rate: &mut u64,
        seconds: usize,
    ) -> Vec<bool> {
        let run_one_second = |_| {
            now.system_ns += 1_000_000_000;
            now.counter = now.counter.wrapping_add(3_000_000_000);
            *rate = calibration.update(*now, *rate);
            rate.abs_diff((1 << 32) / 3) < 10
        };
        (0..seconds).map(run_one_second).collect()
    }

    #[test]
    fn the_rate_survives_clock_jumps() {
        let mut now = Reading { counter: 5, system_ns: 0 };
        let (mut calibration, mut rate) = (Calibration::new(now), 0);
        assert_eq!(run(&mut calibration, &mut now, &mut rate, 100), [true; 100]);
        // The counter jumps while the system clock does not. This happens if the machine is
        // suspended (here for 10 ms, or an hour), or migrates to a host with a different counter.
        for counter in [
            now.counter + 30_000_000,
            now.counter + 3_600 * 3_000_000_000,
            17,
            u64::MAX / 3,
            u64::MAX - 5,
        ] {
            now.counter = counter;
            assert_eq!(run(&mut calibration, &mut now, &mut rate, 100), [true; 100], "{counter}");
        }
        // Two consecutive jumps disturb the rate only briefly.
        for _ in 0..2 {
            now.counter += 500_000_000;
            run(&mut calibration, &mut now, &mut rate, 1);
        }
        assert_eq!(run(&mut calibration, &mut now, &mut rate, 100)[4..], [true; 96]);
        // The rate also recovers if it is far off, as after a bad initial calibration or a
        // migration to a host whose counter has another rate.
        rate *= 2;
        assert_eq!(run(&mut calibration, &mut now, &mut rate, 100)[2..], [true; 98]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_counter_that_the_kernel_found_unstable_is_not_used() {
        assert!(has_counter(b"tsc hpet acpi_pm \n") && has_counter(b"kvm-clock tsc\n"));
        assert!(!has_counter(b"hpet acpi_pm \n") && !has_counter(b"tsc-early hpet\n"));
    }

    #[test]
    fn a_counter_that_went_backwards_counts_as_no_time() {
        assert_eq!(elapsed_ns(u64::MAX), 0);
    }
}
