//! Everything that depends on the operating system.
//!
//! | | Linux | macOS | other Unix | Windows |
//! |---|---|---|---|---|
//! | [`memory`] | `mmap`, made writable as needed | as on Linux | as on Linux | `VirtualAlloc`, committed as needed |
//! | [`barrier`] | `membarrier` | reads each thread's registers, except under Rosetta | none: updates use fences | `FlushProcessWriteBuffers` |
//! | [`thread`] | exit hook, ID, scheduler state | exit hook, ID | exit hook | exit hook, ID |
//! | [`ending`] | `atexit`, `SIGABRT` | as on Linux | as on Linux | `atexit` |
//! | [`clock`] | boot time, CPU time | monotonic time, CPU time | as on macOS | as on macOS |

pub(crate) mod barrier;
pub mod clock;
pub mod ending;
#[cfg(not(tachometer_portable))]
pub(crate) mod memory;
pub(crate) mod proc_stat;
pub(crate) mod thread;
pub mod time;
