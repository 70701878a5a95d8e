//! Makes the resident memory of a soak test follow the memory that is in use.

/// Makes the allocator return large blocks to the system when they are freed.
///
/// Once glibc has freed a large block, it keeps later ones of up to that size in the heap of their
/// thread. A node reads whole segments of its log when it restarts, on any thread, so each restart
/// could add up to 16 MiB, like a leak. Setting the threshold, even to its default, prevents that.
pub fn return_large_blocks() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: `mallopt` takes no pointers, and this setting does not affect existing blocks.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 128 << 10);
    }
}
