//! A recording thread that may neither allocate nor make a system call.
//!
//! A seccomp filter, which applies to that thread alone, catches its system calls. Waiting for a
//! lock takes a system call, so the filter catches that too.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Instant, SystemTime};
use std::{hint::black_box, mem, thread};
use test_support::counting;

const NO_CALL: i64 = -1;
/// The number of the forbidden system call that ended a thread, or [`NO_CALL`].
static TRAPPED: AtomicI64 = AtomicI64::new(NO_CALL);

#[derive(Default)]
struct State {
    rounds: AtomicU64,
    allocations: AtomicU64,
    stop: AtomicBool,
    has_stopped: AtomicBool,
}

/// A thread that calls `prepare_thread` and then repeats a round of updates.
///
/// A forbidden system call ends the thread on the spot. The whole process then exits, because the
/// thread may have held a lock.
#[derive(Clone)]
pub struct Recorder(Arc<State>);

impl Recorder {
    /// Starts the thread. The argument of `round` is the number of completed rounds.
    pub fn start(mut round: impl FnMut(u64) + Send + 'static) -> Self {
        let recorder = Recorder(Arc::default());
        let allowed = allowed_calls();
        let state = recorder.0.clone();
        let (prepared, is_prepared) = mpsc::channel();
        thread::spawn(move || {
            tachometer::prepare_thread().unwrap();
            prepared.send(()).unwrap();
            assert!(allowed.is_none_or(|calls| allow_only(&calls)));
            let before = counting::count();
            for number in (0..).take_while(|_| !state.stop.load(Ordering::SeqCst)) {
                round(number);
                state.allocations.store(counting::count() - before, Ordering::SeqCst);
                state.rounds.store(number + 1, Ordering::SeqCst);
            }
            state.has_stopped.store(true, Ordering::SeqCst);
            exit_thread();
        });
        is_prepared.recv().unwrap();
        recorder
    }

    /// Waits for `rounds` whole rounds that begin after this call.
    pub fn wait_for_rounds(&self, rounds: u64) {
        let started_rounds = self.0.rounds.load(Ordering::SeqCst) + 1;
        wait(|| self.0.rounds.load(Ordering::SeqCst) >= started_rounds + rounds);
    }

    /// Stops the thread, checks that it has not allocated, and returns the number of its rounds.
    pub fn finish(self) -> u64 {
        self.0.stop.store(true, Ordering::SeqCst);
        wait(|| self.0.has_stopped.load(Ordering::SeqCst));
        assert_eq!(self.0.allocations.load(Ordering::SeqCst), 0, "allocations while recording");
        self.0.rounds.load(Ordering::SeqCst)
    }
}

/// Waits until `is_done` returns `true`. Exits the process if a thread makes a forbidden call.
fn wait(is_done: impl Fn() -> bool) {
    while !is_done() {
        let call = TRAPPED.load(Ordering::SeqCst);
        if call != NO_CALL {
            eprintln!("the recording thread made system call {call}");
            std::process::exit(1);
        }
        thread::yield_now();
    }
}

/// Installs the handler for forbidden system calls. Returns the calls that a recorder may make, or
/// `None` if seccomp is unavailable.
fn allowed_calls() -> Option<Vec<i64>> {
    // SAFETY: all zeros is a valid `sigaction`, and the handler is async-signal-safe.
    unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        action.sa_sigaction = on_trap as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO;
        assert_eq!(libc::sigaction(libc::SIGSYS, &action, std::ptr::null_mut()), 0);
    }
    let Some(call) = first_call_of(thread::yield_now) else {
        eprintln!("seccomp is unavailable: skipping the check for system calls");
        return None;
    };
    assert_eq!(call, libc::SYS_sched_yield, "the filter must catch a system call");
    // On some virtual machines, reading the clock takes a system call. If so, allow that call.
    let clock = first_call_of(|| _ = black_box((Instant::now(), SystemTime::now())))?;
    Some([libc::SYS_exit, clock].into_iter().filter(|&call| call != NO_CALL).collect())
}

/// Returns the first system call that `work` makes, or [`NO_CALL`] if it makes none. Returns `None`
/// if seccomp is unavailable.
fn first_call_of(work: fn()) -> Option<i64> {
    let flags = Arc::new([false; 2].map(AtomicBool::new));
    let shared = flags.clone();
    thread::spawn(move || {
        let [is_done, is_filtered] = &*shared;
        is_filtered.store(allow_only(&[libc::SYS_exit]), Ordering::SeqCst);
        work();
        is_done.store(true, Ordering::SeqCst);
        exit_thread();
    });
    let [is_done, is_filtered] = &*flags;
    while !is_done.load(Ordering::SeqCst) && TRAPPED.load(Ordering::SeqCst) == NO_CALL {
        thread::yield_now();
    }
    is_filtered.load(Ordering::SeqCst).then(|| TRAPPED.swap(NO_CALL, Ordering::SeqCst))
}

/// Makes every system call of this thread that is not in `calls` raise `SIGSYS`. Returns `false` if
/// seccomp is unavailable.
fn allow_only(calls: &[i64]) -> bool {
    let instruction = |code: u32, jf, k| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    // The number of the call is at offset zero of `struct seccomp_data`.
    let mut filter = vec![instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0)];
    // For each allowed call: if the number differs, skip one instruction, and otherwise allow it.
    for &call in calls {
        filter.push(instruction(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, 1, call as u32));
        filter.push(instruction(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW));
    }
    filter.push(instruction(libc::BPF_RET, 0, libc::SECCOMP_RET_TRAP));
    // Leak the filter, because freeing it afterwards could make a system call.
    let filter = filter.leak();
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    // SAFETY: gives up a privilege, and passes a valid program, which the kernel copies.
    unsafe {
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64) == 0
            && libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, 0, &program) == 0
    }
}

extern "C" fn on_trap(_: i32, info: *mut libc::siginfo_t, _: *mut libc::c_void) {
    // SAFETY: on 64-bit Linux, `si_syscall` follows a header of 16 bytes and an address.
    let call = unsafe { info.byte_add(24).cast::<i32>().read() };
    TRAPPED.store(call.into(), Ordering::SeqCst);
    exit_thread();
}

/// Ends the thread without the cleanup that would make other system calls.
fn exit_thread() {
    // SAFETY: the thread is detached and has lent nothing from its stack, which is leaked.
    unsafe { libc::syscall(libc::SYS_exit, 0) };
}
