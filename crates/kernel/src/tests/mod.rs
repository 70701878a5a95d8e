//! Tests of the recording core. Tests that depend on process-wide state run through
//! [`in_new_process`], and drive [`Worker`]s step by step. The [crate documentation](crate) defines
//! the terms.

mod buffer;
mod cohorts;
mod gauges;
mod groups;
mod latest;
#[cfg(all(target_os = "linux", not(tachometer_portable)))]
mod memory;
mod modes;
mod primitives;
#[cfg(target_os = "linux")]
mod process;
mod randomized;
mod recording;
mod refs;
#[cfg(all(target_os = "linux", not(tachometer_portable)))]
mod residency;
#[cfg(all(target_os = "linux", target_arch = "x86_64", not(tachometer_portable)))]
mod signals;
mod slots;
mod stuck;
mod table;

use crate::cut::Cut;
use crate::domain::domain;
use crate::record::{self, Access, GaugeChange, Group, Update};
use crate::shard::{FREE, Shard};
use crate::slots::Class;
use crate::storage::ArenaPtr;
use crate::storage::layout::{JOURNAL_BYTES, JOURNAL_END, JOURNAL_HEAD, JOURNAL_TAIL};
use crate::sync::barrier::{Mode, mode};
use crate::{locks, platform, sizes};
use std::cell::RefCell;
use std::process::Command;
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A timeout that is never reached.
const FOREVER: Duration = Duration::from_secs(3_600);

/// An update that changes nothing, for [`end_update`].
const NO_OP: Update = Update::Add { slot: 0, n: 0 };

/// Runs `test` in a new process, by starting the test binary with only the calling test selected.
fn in_new_process(test: fn()) {
    const IS_FRESH: &str = "TACHOMETER_KERNEL_TEST_IS_FRESH";
    if std::env::var_os(IS_FRESH).is_some() {
        #[cfg(target_os = "linux")]
        end_with_parent();
        return test();
    }
    // An emulated program cannot start another one without the emulator.
    let emulator = std::env::var_os("TACHOMETER_KERNEL_TEST_EMULATOR");
    let mut command = emulator.into_iter().chain([std::env::current_exe().unwrap().into()]);
    let output = Command::new(command.next().unwrap())
        .args(command)
        .args(["--exact", "--nocapture", thread::current().name().unwrap()])
        .env(IS_FRESH, "1")
        .output()
        .unwrap();
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success() && out.contains(" 1 passed"), "{}{out}{err}", output.status);
}

/// Arranges for this process to be killed when its parent exits, so that a hung test does not
/// outlive the test run.
#[cfg(target_os = "linux")]
fn end_with_parent() {
    // SAFETY: takes no pointers.
    unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) };
}

/// The SplitMix64 random number generator. The field is its state, and starts as the seed.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, end: usize) -> usize {
        self.next() as usize % end
    }
}

type Step = Box<dyn FnOnce() + Send>;

/// A thread that runs one step at a time. Dropping it ends the thread.
struct Worker {
    steps: Option<Sender<Step>>,
    thread: Option<JoinHandle<()>>,
}

impl Worker {
    fn new() -> Worker {
        let (steps, received) = channel::<Step>();
        let thread = thread::spawn(move || received.into_iter().for_each(|step| step()));
        Worker { steps: Some(steps), thread: Some(thread) }
    }

    /// Creates a worker that was refused a shard, and so records in the shared storage.
    /// It does not try again to get a shard for the next 1,024 updates.
    fn shardless() -> Worker {
        let (worker, limit) = (Worker::new(), sizes::max_shards());
        assert!(domain().shards.iter().all(Shard::is_owned));
        // Forbid new shards while the worker makes its first update.
        sizes::configure(None, 0);
        worker.run(|| drop(Access::enter()));
        sizes::configure(None, limit);
        worker
    }

    /// Runs `step` on the worker's thread, and waits for it to finish.
    fn run(&self, step: impl FnOnce() + Send + 'static) {
        self.run_boxed(Box::new(step));
    }

    fn run_boxed(&self, step: Step) {
        let (done, wait) = channel();
        let step = move || {
            step();
            done.send(()).unwrap();
        };
        self.steps.as_ref().unwrap().send(Box::new(step)).unwrap();
        wait.recv().expect("the step does not panic");
    }

    fn id(&self) -> u32 {
        let (send, id) = channel();
        self.run(move || send.send(platform::thread::id()).unwrap());
        id.recv().unwrap()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.steps = None;
        if !thread::panicking() {
            self.thread.take().unwrap().join().unwrap();
        }
    }
}

thread_local! {
    /// The groups that the thread has open, oldest first.
    static GROUPS: RefCell<Vec<Group>> = const { RefCell::new(Vec::new()) };
    /// The update that [`begin_update`] started.
    static ACCESS: RefCell<Option<Access>> = const { RefCell::new(None) };
}

/// Opens a group on the calling thread.
fn open_group() {
    GROUPS.with_borrow_mut(|groups| groups.push(Group::open()));
}

/// Closes the oldest group of the calling thread.
fn close_group() {
    let group = GROUPS.with_borrow_mut(|groups| groups.remove(0));
    // SAFETY: the group was open, and no test calls this between `begin_update` and `end_update`.
    unsafe { group.close() };
}

/// Leaves the calling thread in the middle of an update.
fn begin_update() {
    ACCESS.set(Some(Access::enter()));
}

/// Finishes the update that [`begin_update`] started, by applying `update`.
fn end_update(update: Update) {
    ACCESS.take().unwrap().apply(update);
}

/// Applies an update as a handle would: by a fast path if possible. Returns whether a fast path was
/// used.
fn update(update: Update) -> bool {
    let is_fast = GROUPS.with_borrow(|groups| match (update, groups.first()) {
        (Update::Add { slot, n }, Some(group)) => group.try_add(slot, n),
        (Update::Add { slot, n }, None) => record::try_add(slot, n),
        (Update::Record { slot, value, n }, Some(group)) => group.try_record(slot, value, n),
        (Update::Record { slot, value, n }, None) => record::try_record(slot, value, n),
        (Update::AddFloat { slot, value }, _) => record::try_add_float(slot, value),
        (Update::Gauge { slot, change }, _) => record::try_change_gauge(slot, change),
        (Update::Traced { .. }, _) => false,
    });
    if !is_fast {
        record::apply(update);
    }
    is_fast
}

fn add(slot: u32, n: u64) {
    update(Update::Add { slot, n });
}

fn observe(slot: u32, value: u64) {
    update(Update::Record { slot, value, n: 1 });
}

fn set_gauge(slot: u32, value: f64) {
    update(Update::Gauge { slot, change: GaugeChange::Set(value.to_bits()) });
}

fn add_to_gauge(slot: u32, value: f64) {
    update(Update::Gauge { slot, change: GaugeChange::Add(value) });
}

/// Whether the asymmetric barrier, which the fast paths need, is in use.
fn has_fast_paths() -> bool {
    mode() == Mode::Membarrier
}

/// Allocates `len` adjacent slots, and returns the first.
fn allocate(class: Class, len: usize) -> u32 {
    locks::setup().allocate(class, len).unwrap().slot as u32
}

/// Allocates a scalar slot.
fn new_scalar() -> u32 {
    allocate(Class::Scalar, 1)
}

/// Allocates a histogram slot.
fn new_histogram() -> u32 {
    allocate(Class::Histogram(2), 1)
}

/// Takes a cut without waiting for any thread.
fn cut() -> Cut {
    locks::cut(&mut locks::cutter(), Duration::ZERO)
}

/// Takes a cut once `time` has passed. In these tests, no time passes otherwise.
fn cut_after(time: Duration) -> Cut {
    locks::cutter().skip_time(time);
    cut()
}

/// Reads the journals once `time` has passed.
fn poll_after(time: Duration) {
    locks::cutter().skip_time(time);
    locks::cutter().poll();
}

/// Starts a cut without a timeout on another thread, and returns once that cut has switched to the
/// next epoch. Some thread must be in an update or a group of the current epoch, so that the cut
/// has to wait.
fn begin_cut() -> JoinHandle<Cut> {
    let next = epoch() + 1;
    let cut = thread::spawn(|| locks::cut(&mut locks::cutter(), FOREVER));
    wait_for_epoch(next, &cut);
    cut
}

/// Waits until `cut` has switched to the epoch `number`. Panics if the cut finishes before that.
fn wait_for_epoch(number: u64, cut: &JoinHandle<Cut>) {
    while epoch() < number && !cut.is_finished() {
        thread::yield_now();
    }
    assert_eq!(epoch(), number);
}

fn epoch() -> u64 {
    domain().epoch.load().number()
}

/// The value of a scalar as of the last cut.
fn total(slot: u32) -> u64 {
    locks::cutter().scalar(slot as usize)
}

fn gauge_value(slot: u32) -> f64 {
    f64::from_bits(total(slot))
}

/// The count and the sum of a histogram.
fn count_and_sum(slot: u32) -> (u64, u128) {
    locks::cutter().counts(slot as usize).map_or((0, 0), |counts| (counts.count(), counts.sum()))
}

fn local_shard() -> &'static Shard {
    domain().shards.iter().find(|shard| shard.owner() == platform::thread::id()).unwrap()
}

/// Returns the calling thread's buffer for the current epoch, after making an empty update so that
/// the thread has one.
fn local_buffer() -> ArenaPtr {
    drop(Access::enter());
    let shard = local_shard();
    let index = (0..2).max_by_key(|&buffer| shard.stamp(buffer)).unwrap();
    assert_ne!(shard.stamp(index), FREE);
    shard.arena.buffers[index]
}

/// Runs `record` while the calling thread's journal appears full, which is much faster than filling
/// it.
fn with_full_journal(record: impl FnOnce()) {
    let buffer = local_buffer();
    let (head, bytes) = (buffer.load(JOURNAL_HEAD), JOURNAL_BYTES as u64);
    // A journal is full when its write position (the head) is one word behind its read position.
    buffer.store(JOURNAL_HEAD, (buffer.load(JOURNAL_TAIL) + bytes - 8) % bytes);
    buffer.store(JOURNAL_END, 0);
    record();
    buffer.store(JOURNAL_HEAD, head);
}
