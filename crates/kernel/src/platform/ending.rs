//! Hooks for the end of the process.

/// Whether [`before_abort`] has any effect on this platform.
pub const HAS_ABORT_HOOK: bool = cfg!(all(unix, not(miri)));

/// Calls `hook` when the process returns from `main` or calls the C library's `exit`. The
/// thread-locals of the exiting thread may already be destroyed. Forked children inherit the hook.
///
/// On Windows, [`std::process::exit`] bypasses the C library, and so the hook.
pub fn at_exit(hook: extern "C" fn()) {
    #[cfg(all(any(unix, windows), not(miri)))]
    // SAFETY: the hook is a safe function.
    unsafe {
        libc::atexit(hook);
    }
    #[cfg(any(miri, not(any(unix, windows))))]
    let _ = hook;
}

/// Calls `hook`, which must be async-signal-safe, on the thread that receives `SIGABRT`. The signal
/// then has the effect that it had before this call. Only the first call has an effect.
#[cfg(all(unix, not(miri)))]
pub fn before_abort(hook: fn()) {
    use std::ptr::{null, null_mut};
    use std::sync::OnceLock;

    /// The hook, and the action that the handler has replaced.
    static INSTALLED: OnceLock<(fn(), libc::sigaction)> = OnceLock::new();

    extern "C" fn handle(signal: libc::c_int) {
        let Some((hook, previous)) = INSTALLED.get() else { return };
        // The handler stays installed during the hook, so a second thread that aborts waits too.
        hook();
        // The signal is blocked until this handler returns, so a crash reporter or a core dump
        // sees the stack of the original abort.
        // SAFETY: `previous` came from `sigaction`, and both calls are async-signal-safe.
        unsafe {
            libc::sigaction(signal, previous, null_mut());
            libc::raise(signal);
        }
    }

    let handler = handle as extern "C" fn(libc::c_int);
    // SAFETY: an action is plain data, each call writes only to what it is given, and the handler
    // has the signature that an action without `SA_SIGINFO` needs.
    unsafe {
        let [mut previous, mut action]: [libc::sigaction; 2] = std::mem::zeroed();
        libc::sigaction(libc::SIGABRT, null(), &mut previous);
        if INSTALLED.set((hook, previous)).is_ok() {
            super::thread::keep_loaded(handler as *const libc::c_void);
            action.sa_sigaction = handler as libc::sighandler_t;
            libc::sigemptyset(&mut action.sa_mask);
            libc::sigaction(libc::SIGABRT, &action, null_mut());
        }
    }
}

/// Does nothing, because this platform has no signals.
#[cfg(any(miri, not(unix)))]
pub fn before_abort(_: fn()) {}
