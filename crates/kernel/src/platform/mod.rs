//! Everything that depends on the operating system.
//!
//! | | Linux | other Unix | elsewhere |
//! |---|---|---|---|
//! | [`memory`] | `mmap`, opened as needed | the same | allocated whole |
//! | [`barrier`] | `membarrier` | none: updates use fences | none |
//! | [`thread`] | exit hook, ID, scheduler state | exit hook | exit hook |
//! | [`clock`] | boot time, thread CPU time | monotonic time, thread CPU time | monotonic time |

pub(crate) mod barrier;
pub mod clock;
pub(crate) mod memory;
pub(crate) mod thread;
