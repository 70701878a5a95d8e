//! The clock of timers: the processor's time-stamp counter (on ARM, the generic timer) where it is invariant and the kernel trusts it, the system's
//! monotonic clock elsewhere.
//!
//! A time stamp is one instruction and a time span one multiplication: the counter's rate, as nanoseconds a tick in
//! 32.32 fixed point. The first registration of a histogram measures the rate against the system clock for about two milliseconds; every tick
//! measures it again over all the time since, so that the error falls from about 50 ppm at first to below one within
//! seconds. Out-of-order execution may shift a stamp by some tens of cycles: no serializing instruction is spent on it.
//!
//! The two clocks part where a machine sleeps or is paused: the counter goes on, the system's monotonic clock does not; and
//! the counter may begin anew where a machine is moved. Over all the time since, the rate would then be wrong for as long
//! again, so a rate that is suddenly another is not believed, and the measurement begins anew ([`Track::settle`]).

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A reading of the clock that timers use. It is a single word, so a request can carry it from
/// where it starts to where it ends.
///
/// It is meaningful only in the process that took it.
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

/// Nanoseconds a tick, times 2³². Zero until the clock is calibrated.
static RATE: AtomicU64 = AtomicU64::new(0);
/// One nanosecond a tick: the system clock is in use.
const SYSTEM: u64 = 1 << 32;
/// How long the first calibration looks at both clocks.
const FIRST_LOOK: Duration = Duration::from_millis(2);
/// How long each later one does, at least.
const LOOK: Duration = Duration::from_millis(100);

/// A time stamp, in ticks since an arbitrary moment.
#[inline(always)]
pub(crate) fn ticks() -> u64 {
    // Relaxed: the rate publishes nothing but itself.
    match RATE.load(Ordering::Relaxed) {
        0 => first_ticks(),
        SYSTEM => system_ns(),
        _ => counter(),
    }
}

/// Nanoseconds from `start` to now; zero if the counter went backwards (another socket, a migrated machine).
#[inline(always)]
pub(crate) fn elapsed_ns(start: u64) -> u64 {
    ns_between(start, ticks())
}

/// Nanoseconds from one stamp to another; zero if they are the other way round.
#[inline(always)]
pub(crate) fn ns_between(start: u64, end: u64) -> u64 {
    to_ns(end.saturating_sub(start))
}

#[inline(always)]
fn to_ns(ticks: u64) -> u64 {
    // Relaxed: as above.
    ((ticks as u128 * RATE.load(Ordering::Relaxed) as u128) >> 32) as u64
}

#[cold]
#[inline(never)]
fn first_ticks() -> u64 {
    calibrate();
    ticks()
}

/// The name of the clock in use, for the engine's status.
pub(crate) fn name() -> &'static str {
    match counter_is_good() {
        true if cfg!(target_arch = "aarch64") => "cntvct",
        true => "tsc",
        false => "system",
    }
}

/// Measures the rate, if that was not done.
pub(crate) fn calibrate() {
    if RATE.load(Ordering::Relaxed) != 0 {
        return;
    }
    if !counter_is_good() {
        RATE.store(SYSTEM, Ordering::Relaxed);
        return;
    }
    // Without a lock: several threads may be here at once, each with a rate that will do.
    let first = reading();
    while first.at.elapsed() < FIRST_LOOK {
        std::hint::spin_loop();
    }
    // A counter that stands still is none; the next look will tell.
    let rate = rate(first, reading()).unwrap_or(SYSTEM + 1);
    // Relaxed: as above.
    let _ = RATE.compare_exchange(0, rate, Ordering::Relaxed, Ordering::Relaxed);
}

/// Measures the rate over all the time since the first look. Called after each cut.
pub(crate) fn refine() {
    static TRACK: Mutex<Option<Track>> = Mutex::new(None);
    static CALLS: AtomicU64 = AtomicU64::new(1);
    if !counter_is_good() {
        return;
    }
    // Relaxed, all: as above. The kernel may find out later, too. What was being timed then counts as no time.
    if CALLS.fetch_add(1, Ordering::Relaxed).is_multiple_of(64) && !kernel_trusts_counter() {
        return use_system_clock();
    }
    // Another engine's thread is at it, or was when this process was forked.
    let Ok(mut track) = TRACK.try_lock() else { return };
    let now = reading();
    // Relaxed, both: as above.
    let known = RATE.load(Ordering::Relaxed);
    let rate = track.get_or_insert(Track::from(now)).settle(now, known);
    if rate != known && known != SYSTEM {
        // Fails if another thread has just switched to the system clock.
        let _ = RATE.compare_exchange(known, rate, Ordering::Relaxed, Ordering::Relaxed);
    }
}

/// Stops using the processor's counter, for the rest of the process.
pub(super) fn use_system_clock() {
    // Relaxed, both: each publishes nothing but itself.
    IS_GOOD.store(1, Ordering::Relaxed);
    RATE.store(SYSTEM, Ordering::Relaxed);
}

/// Both clocks at one moment.
#[derive(Clone, Copy, Debug)]
struct Reading {
    tick: u64,
    at: Instant,
}

/// The measurement of the rate.
#[derive(Debug)]
struct Track {
    /// Where it began.
    origin: Reading,
    last: Reading,
    /// It began anew, as the last rate was not the known one: whichever comes next holds.
    doubted: bool,
}

impl Track {
    fn from(origin: Reading) -> Track {
        Track { origin, last: origin, doubted: false }
    }

    /// The rate since the origin, or the `known` one (zero: none) where that cannot be told.
    ///
    /// The first look is off by some 50 ppm. Where the rate since the last reading differs by more than a thousandth, one
    /// of the clocks has jumped, which says nothing of the rate; or the known rate is wrong. The next reading tells.
    fn settle(&mut self, now: Reading, known: u64) -> u64 {
        if now.at.saturating_duration_since(self.last.at) < LOOK {
            return known;
        }
        let recent = rate(self.last, now);
        let is_known = |rate: u64| known == 0 || rate.abs_diff(known) <= known / 1_000;
        if !recent.is_some_and(|rate| self.doubted || is_known(rate)) {
            *self = Track { doubted: true, ..Track::from(now) };
            return known;
        }
        (self.last, self.doubted) = (now, false);
        rate(self.origin, now).unwrap_or(known)
    }
}

/// The rate between two moments; `None` if the counter did not go forward.
fn rate(from: Reading, to: Reading) -> Option<u64> {
    let (ticks, span) = (to.tick.wrapping_sub(from.tick), to.at.saturating_duration_since(from.at));
    let is_forward = ticks > 0 && ticks < 1 << 62;
    let rate = is_forward.then(|| ((span.as_nanos() << 32) / u128::from(ticks)) as u64)?;
    // Never the two values that have another meaning.
    Some(if rate == SYSTEM { SYSTEM + 1 } else { rate.max(1) })
}

/// Both clocks now: the closest of a few readings, so that a preemption in between does not spoil it.
fn reading() -> Reading {
    let one = |_| {
        let before = counter();
        let at = Instant::now();
        let width = counter().wrapping_sub(before);
        (width, Reading { tick: before.wrapping_add(width / 2), at })
    };
    (0..8).map(one).min_by_key(|(width, _)| *width).expect("eight readings").1
}

/// The system's monotonic clock, or the manual clock that replaces it on this thread. Never zero, which callers use for "no time".
#[inline(never)]
fn system_ns() -> u64 {
    let manual = super::manual_time::now();
    manual.map_or_else(tachometer_kernel::monotonic, |now| now.elapsed).as_nanos() as u64 + 1
}

#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn counter() -> u64 {
    // SAFETY: every x86-64 processor has the instruction; and `counter_is_good` has asked whether this process may use it.
    unsafe { core::arch::x86_64::_rdtsc() }
}

#[cfg(target_arch = "aarch64")]
#[inline(always)]
fn counter() -> u64 {
    let ticks;
    // SAFETY: reads a register; `counter_is_good` has asked whether this process may.
    unsafe {
        core::arch::asm!("mrs {}, cntvct_el0", out(reg) ticks, options(nomem, nostack, preserves_flags))
    };
    ticks
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn counter() -> u64 {
    system_ns()
}

/// The answer of [`counter_is_good`]: not known yet, no, yes.
static IS_GOOD: AtomicU64 = AtomicU64::new(0);

/// Whether the CPU has a usable counter, and the kernel trusts it.
fn counter_is_good() -> bool {
    // Relaxed: a cached answer; CPUID is slow under a hypervisor.
    match IS_GOOD.load(Ordering::Relaxed) {
        0 => {
            let yes = counter_is_invariant() && kernel_trusts_counter();
            IS_GOOD.store(1 + yes as u64, Ordering::Relaxed);
            yes
        }
        known => known == 2,
    }
}

/// Whether the counter ticks at one rate through all power states (CPUID 8000_0007h, EDX bit 8).
#[cfg(target_arch = "x86_64")]
fn counter_is_invariant() -> bool {
    // SAFETY: every x86-64 processor has the instruction. Compilers since 1.94 know that.
    #[allow(unused_unsafe)]
    let cpuid = |leaf| unsafe { core::arch::x86_64::__cpuid(leaf) };
    cpuid(0x8000_0000).eax >= 0x8000_0007 && cpuid(0x8000_0007).edx & 1 << 8 != 0
}

/// The generic timer of ARM has a fixed rate, and these systems let applications read it.
#[cfg(not(target_arch = "x86_64"))]
fn counter_is_invariant() -> bool {
    cfg!(all(target_arch = "aarch64", any(target_os = "linux", target_os = "macos")))
}

/// Whether this thread may read the counter (`PR_SET_TSC`), and the kernel has not found it unstable: then it is no longer among
/// the clocks to choose from. Allocates nothing, as a host's allocator may be timed.
#[cfg(target_os = "linux")]
fn kernel_trusts_counter() -> bool {
    use std::io::Read as _;
    const NAMES: &str = "/sys/devices/system/clocksource/clocksource0/available_clocksource";
    let mut may_read = libc::PR_TSC_ENABLE;
    // SAFETY: a valid place for the answer.
    unsafe { libc::prctl(libc::PR_GET_TSC, &mut may_read) };
    let mut names = [0; 256];
    let length = std::fs::File::open(NAMES).and_then(|mut file| file.read(&mut names));
    // Where the kernel does not say, the processor's word counts.
    may_read == libc::PR_TSC_ENABLE && length.map_or(true, |length| has_counter(&names[..length]))
}

#[cfg(not(target_os = "linux"))]
fn kernel_trusts_counter() -> bool {
    true
}

/// Whether the counter is among the names of clocks.
#[cfg(target_os = "linux")]
fn has_counter(names: &[u8]) -> bool {
    names.split(u8::is_ascii_whitespace).any(|name| matches!(name, b"tsc" | b"arch_sys_counter"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_agrees_with_the_system_clock() {
        let (outer, start, inner) = (Instant::now(), ticks(), Instant::now());
        std::thread::sleep(Duration::from_millis(20));
        refine();
        // One span of the system clock lies inside ours and one around it, however long this thread is preempted.
        let (least, ours, most) = (inner.elapsed(), elapsed_ns(start), outer.elapsed());
        let allowed = least.mul_f64(0.95)..most.mul_f64(1.05);
        assert!(allowed.contains(&Duration::from_nanos(ours)), "{ours} ns is not in {allowed:?}");
    }

    /// A counter of three ticks a nanosecond, read each second for `seconds`; whether the rate is right at each.
    fn run(track: &mut Track, now: &mut Reading, rate: &mut u64, seconds: usize) -> Vec<bool> {
        let second = |_| {
            now.at += Duration::from_secs(1);
            now.tick = now.tick.wrapping_add(3_000_000_000);
            *rate = track.settle(*now, *rate);
            rate.abs_diff((1 << 32) / 3) < 10
        };
        (0..seconds).map(second).collect()
    }

    #[test]
    fn the_rate_outlives_clocks_that_jump() {
        let mut now = Reading { tick: 5, at: Instant::now() };
        let (mut track, mut rate) = (Track::from(now), 0);
        assert_eq!(run(&mut track, &mut now, &mut rate, 100), [true; 100]);
        // The machine slept for a while, of which the system's clock knows nothing; was moved to one whose counter had
        // just begun, or to one that was years old.
        for tick in [
            now.tick + 30_000_000,
            now.tick + 3_600 * 3_000_000_000,
            17,
            u64::MAX / 3,
            u64::MAX - 5,
        ] {
            now.tick = tick;
            assert_eq!(run(&mut track, &mut now, &mut rate, 100), [true; 100], "{tick}");
        }
        // Two jumps, one right after the other, spoil it for moments only.
        for _ in 0..2 {
            now.tick += 500_000_000;
            run(&mut track, &mut now, &mut rate, 1);
        }
        assert_eq!(run(&mut track, &mut now, &mut rate, 100)[4..], [true; 96]);
        // A first look that was far off, or a machine whose counter runs at another rate.
        rate *= 2;
        assert_eq!(run(&mut track, &mut now, &mut rate, 100)[2..], [true; 98]);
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
