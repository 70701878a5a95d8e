//! Threads: spawning them, reading their IDs and scheduler states, and hooks for thread exit and
//! for `fork`.
//!
//! Miri lacks most of these system calls, so it is treated like an unknown system.

#[cfg(all(unix, not(miri)))]
use std::sync::atomic::{AtomicPtr, AtomicUsize, Ordering};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

/// Whether this process can start threads. WebAssembly has none, and madsim forbids them.
pub const HAS_THREADS: bool = !cfg!(any(target_family = "wasm", madsim));

/// Starts a thread that blocks asynchronous signals.
///
/// The signals are blocked before the spawn, so the new thread inherits the mask and can never
/// receive one.
pub(crate) fn spawn<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<JoinHandle<T>> {
    // Without the box, the standard library's code for a thread is compiled for each closure.
    let run: Box<dyn FnOnce() -> T + Send> = Box::new(run);
    #[cfg(all(unix, not(miri)))]
    let _blocked = BlockedSignals::new();
    Builder::new().name(name.to_owned()).spawn(run)
}

/// Blocks asynchronous signals on the calling thread, and restores the previous mask when it is
/// dropped.
#[cfg(all(unix, not(miri)))]
struct BlockedSignals(libc::sigset_t);

#[cfg(all(unix, not(miri)))]
impl BlockedSignals {
    /// The signals that a thread causes itself. Blocking a fault would bypass crash handlers, and
    /// blocking a profiling timer would charge this thread's CPU time to another thread.
    const SYNCHRONOUS: [libc::c_int; 9] = [
        libc::SIGABRT,
        libc::SIGBUS,
        libc::SIGFPE,
        libc::SIGILL,
        libc::SIGPROF,
        libc::SIGSEGV,
        libc::SIGSYS,
        libc::SIGTRAP,
        libc::SIGVTALRM,
    ];

    fn new() -> Self {
        // SAFETY: a signal set is plain data, and each call writes only to the sets that it is
        // given.
        unsafe {
            let [mut blocked, mut previous]: [libc::sigset_t; 2] = std::mem::zeroed();
            libc::sigfillset(&mut blocked);
            for signal in Self::SYNCHRONOUS {
                libc::sigdelset(&mut blocked, signal);
            }
            libc::pthread_sigmask(libc::SIG_BLOCK, &blocked, &mut previous);
            BlockedSignals(previous)
        }
    }
}

#[cfg(all(unix, not(miri)))]
impl Drop for BlockedSignals {
    fn drop(&mut self) {
        // SAFETY: reads the set that `new` has saved.
        unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &self.0, std::ptr::null_mut()) };
    }
}

/// Returns the operating system's ID for the calling thread, or 1 if no 32-bit ID is available.
pub(crate) fn id() -> u32 {
    #[cfg(all(target_os = "linux", not(miri)))]
    // SAFETY: takes no arguments.
    return unsafe { libc::syscall(libc::SYS_gettid) } as u32;
    #[cfg(all(windows, not(miri)))]
    // SAFETY: takes no arguments.
    return unsafe { windows_sys::Win32::System::Threading::GetCurrentThreadId() };
    #[cfg(all(target_os = "macos", not(miri)))]
    {
        let mut id = 0;
        // SAFETY: writes only to `id`.
        unsafe { libc::pthread_threadid_np(libc::pthread_self(), &mut id) };
        // The ID has 64 bits and counts the threads since the system started, so the low 32 bits
        // are distinct in practice. Avoid zero, which callers use to mean "no thread".
        (id as u32).max(1)
    }
    #[cfg(any(miri, not(any(target_os = "linux", target_os = "macos", windows))))]
    1
}

/// Whether [`id`] is unique to each thread on this platform.
pub(crate) const HAS_IDS: bool =
    cfg!(all(any(target_os = "linux", target_os = "macos", windows), not(miri)));

/// The scheduling state of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    /// The thread is running, or is waiting for a CPU or a memory page. Holds its CPU time so far.
    #[cfg_attr(
        any(miri, not(target_os = "linux")),
        allow(dead_code, reason = "only Linux reports it")
    )]
    Runnable(Duration),
    /// The thread is sleeping, is stopped or has exited.
    Blocked,
    /// The system does not report the state.
    Unknown,
}

/// The activity of a thread of this process.
#[cfg(all(target_os = "linux", not(miri)))]
pub(crate) fn activity(thread: u32) -> Activity {
    // The ID of a thread's CPU clock, as `pthread_getcpuclockid` computes it. The low bits are
    // the kernel's `CPUCLOCK_PERTHREAD_MASK` (4) and `CPUCLOCK_SCHED` (2).
    let clock = (!thread << 3 | 6) as libc::clockid_t;
    // A thread that has exited has no clock.
    let Some(cpu_time) = super::clock::read(clock) else { return Activity::Blocked };
    let Ok(stat) = std::fs::read(format!("/proc/self/task/{thread}/stat")) else {
        return Activity::Unknown;
    };
    // Field 3 is the state.
    match super::proc_stat::stat_field(&stat, 3) {
        // `R` is running or runnable. `D` is an uninterruptible wait, such as for a page.
        Some('R' | 'D') => Activity::Runnable(cpu_time),
        _ => Activity::Blocked,
    }
}

#[cfg(any(miri, not(target_os = "linux")))]
pub(crate) fn activity(_: u32) -> Activity {
    Activity::Unknown
}

/// Calls `hook` with `token` when the calling thread ends. Returns `false` if that cannot be
/// arranged.
///
/// All calls in the process must pass the same `hook`. A later call on the same thread replaces the
/// token, and cannot fail.
///
/// A thread-local destructor would allocate when it is registered, which a signal handler must not
/// do. Setting a pthread key does not allocate if the key is among the process's first 32. The
/// token is stored as the key's value rather than in a thread-local, because macOS frees
/// thread-locals before it calls the hook.
#[cfg(all(unix, not(miri)))]
pub(crate) fn on_exit(hook: fn(usize), token: usize) -> bool {
    // Relaxed: the value never changes, and each thread stores it before it loads it.
    EXIT_HOOK.store(hook as *mut (), Ordering::Relaxed);
    // Add one to the token, because a key's destructor is not called for a null value.
    let value = std::ptr::without_provenance(token + 1);
    // SAFETY: the key is valid.
    exit_key().is_some_and(|key| unsafe { libc::pthread_setspecific(key, value) } == 0)
}

/// Returns the token that the calling thread has passed to [`on_exit`]. Returns `None` if there is
/// none, or once the hook has been called.
#[cfg(all(unix, not(miri)))]
pub(crate) fn exit_token() -> Option<usize> {
    // SAFETY: the key is valid.
    unsafe { libc::pthread_getspecific(exit_key()?) }.addr().checked_sub(1)
}

/// Creates the pthread key now, so that the first call of [`on_exit`] does not have to.
#[cfg(all(unix, not(miri)))]
pub(crate) fn prepare_exit_hooks() {
    exit_key();
}

/// The `fn(usize)` that was passed to [`on_exit`].
#[cfg(all(unix, not(miri)))]
static EXIT_HOOK: AtomicPtr<()> = AtomicPtr::new(std::ptr::null_mut());

/// Returns the pthread key whose destructor calls the exit hook, creating it on first use.
#[cfg(all(unix, not(miri)))]
fn exit_key() -> Option<libc::pthread_key_t> {
    unsafe extern "C" fn run(value: *mut libc::c_void) {
        let hook = EXIT_HOOK.load(Ordering::Relaxed);
        // SAFETY: only `on_exit` sets the key, after it has stored a `fn(usize)`.
        let hook = unsafe { std::mem::transmute::<*mut (), fn(usize)>(hook) };
        hook(value.addr() - 1);
    }

    const NONE: usize = usize::MAX;
    static KEY: AtomicUsize = AtomicUsize::new(NONE);
    if KEY.load(Ordering::Acquire) == NONE {
        let mut key = 0;
        // SAFETY: writes only to `key`.
        if unsafe { libc::pthread_key_create(&mut key, Some(run)) } != 0 {
            return None;
        }
        // Threads that race here each create a key, and all use the first. Release: publishes the
        // key to the acquire loads.
        let _ = KEY.compare_exchange(NONE, key as usize, Ordering::Release, Ordering::Relaxed);
        keep_loaded(run as *const libc::c_void);
    }
    Some(KEY.load(Ordering::Acquire) as libc::pthread_key_t)
}

/// Prevents `dlclose` from unloading the shared library that contains `code`, because threads call
/// that code when they end. Does nothing if `code` is part of the main program.
#[cfg(all(unix, not(miri)))]
pub(super) fn keep_loaded(code: *const libc::c_void) {
    #[cfg(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static")))]
    // SAFETY: `dladdr` fills the structure with a valid name, and `RTLD_NOLOAD` runs no code.
    unsafe {
        let [mut library, mut program]: [libc::Dl_info; 2] = std::mem::zeroed();
        libc::dladdr(libc::getauxval(libc::AT_PHDR) as *const _, &mut program);
        if libc::dladdr(code, &mut library) != 0 && library.dli_fbase != program.dli_fbase {
            let flags = libc::RTLD_LAZY | libc::RTLD_NOLOAD | libc::RTLD_NODELETE;
            libc::dlopen(library.dli_fname, flags);
        }
    }
    let _ = code;
}

/// Prevents `dlclose` from unloading the shared library that contains `item`, if this crate is in
/// another library or in the main program, and so could outlive it. This needs glibc.
pub fn keep_plugin_loaded<T>(item: &'static T) {
    keep_other_library_loaded(std::ptr::from_ref(item).cast());
}

#[inline(never)]
fn keep_other_library_loaded(item: *const ()) {
    #[cfg(all(
        target_os = "linux",
        target_env = "gnu",
        not(target_feature = "crt-static"),
        not(miri)
    ))]
    // SAFETY: `dladdr` only compares the address, and writes only to the structure.
    unsafe {
        let [mut plugin, mut own]: [libc::Dl_info; 2] = std::mem::zeroed();
        libc::dladdr((&raw const EXIT_HOOK).cast(), &mut own);
        if libc::dladdr(item.cast(), &mut plugin) != 0 && plugin.dli_fbase != own.dli_fbase {
            keep_loaded(item.cast());
        }
    }
    let _ = item;
}

/// Like the Unix version, but calls `hook` from the destructor of a thread-local.
#[cfg(any(miri, not(unix)))]
pub(crate) fn on_exit(hook: fn(usize), token: usize) -> bool {
    struct Hook(std::cell::Cell<(fn(usize), usize)>);
    impl Drop for Hook {
        fn drop(&mut self) {
            let (hook, token) = self.0.get();
            hook(token);
        }
    }
    fn ignore(_: usize) {}
    thread_local!(static HOOK: Hook = const { Hook(std::cell::Cell::new((ignore as fn(usize), 0))) });
    HOOK.try_with(|current| current.0.set((hook, token))).is_ok()
}

/// Returns `None`. The token is only needed to restore thread-locals that were freed before the
/// exit hook, which does not happen on this platform.
#[cfg(any(miri, not(unix)))]
pub(crate) fn exit_token() -> Option<usize> {
    None
}

#[cfg(any(miri, not(unix)))]
pub(crate) fn prepare_exit_hooks() {}

/// Installs fork handlers: `prepare` runs before a fork, and `parent` or `child` after it. `child`
/// must be async-signal-safe.
pub(crate) fn on_fork(prepare: extern "C" fn(), parent: extern "C" fn(), child: extern "C" fn()) {
    #[cfg(all(unix, not(miri)))]
    // SAFETY: the handlers are safe functions.
    unsafe {
        libc::pthread_atfork(Some(prepare), Some(parent), Some(child));
    }
    #[cfg(any(miri, not(unix)))]
    let _ = (prepare, parent, child);
}
