//! Runs a destructor after the engine's exit hook has released the thread's shard.
//!
//! The hook is the destructor of a pthread key. On Linux, Rust's thread-local destructors all run
//! before those, so they cannot test what happens afterwards.

use std::any::Any;
use std::ffi::c_void;
use std::sync::LazyLock;

/// Whether the first round of destructors has run, and the value to drop in the second round.
type Pending = (bool, Box<dyn Any>);

static KEY: LazyLock<libc::pthread_key_t> = LazyLock::new(|| {
    let mut key = 0;
    // SAFETY: `key` is valid for writes.
    assert_eq!(unsafe { libc::pthread_key_create(&mut key, Some(destroy)) }, 0);
    key
});

fn store(pending: Box<Pending>) {
    // SAFETY: the key exists, and `destroy` takes the box back.
    assert_eq!(unsafe { libc::pthread_setspecific(*KEY, Box::into_raw(pending).cast()) }, 0);
}

unsafe extern "C" fn destroy(pending: *mut c_void) {
    // SAFETY: the pointer is from `store`, and the system passes it here once.
    let mut pending = unsafe { Box::<Pending>::from_raw(pending.cast()) };
    if !std::mem::replace(&mut pending.0, true) {
        store(pending);
    }
}

/// Drops `value` when the calling thread exits, in the second round of key destructors. A thread
/// may call this once.
pub(super) fn drop_after_exit_hook(value: impl Any) {
    store(Box::new((false, Box::new(value))));
}
