//! Address space that is reserved once and committed (made writable) on demand.
//!
//! Uncommitted pages do not count against the commit limit under strict overcommit, and `mlockall`
//! does not make them resident. On Unix, every function here is async-signal-safe.

pub(crate) use system::*;

#[cfg(unix)]
mod system {
    use std::ops::Range;
    use std::ptr::NonNull;

    /// Reserves uncommitted address space, which reads as zero once it is committed.
    pub(crate) fn reserve(bytes: usize) -> Option<NonNull<u8>> {
        // SAFETY: a mapping at an address of the kernel's choice replaces nothing.
        unsafe { map(std::ptr::null_mut(), bytes, 0) }
    }

    /// Ends a reservation.
    ///
    /// # Safety
    /// `base` was returned by [`reserve`] for the same `bytes`, and the memory is not used again.
    pub(crate) unsafe fn unreserve(base: NonNull<u8>, bytes: usize) {
        // SAFETY: the caller's contract.
        unsafe { libc::munmap(base.as_ptr().cast(), bytes) };
    }

    /// Commits every page that overlaps `range`. Returns `false` if the system has no memory.
    ///
    /// # Safety
    /// `base` is page-aligned, and the range lies in a reservation.
    pub(crate) unsafe fn commit(base: NonNull<u8>, range: Range<usize>) -> bool {
        let page = page_bytes();
        let (start, end) = (range.start / page * page, range.end.next_multiple_of(page));
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the pages belong to our own mapping. Rounding `end` up stays within the mapping,
        // because the kernel has also rounded its length up to whole pages.
        unsafe { libc::mprotect(base.as_ptr().add(start).cast(), end - start, access) == 0 }
    }

    /// Makes every committed page that overlaps `range` resident, without changing its content.
    /// Returns `false` on failure, which is the only outcome except on Linux 5.14 or later.
    ///
    /// # Safety
    /// As for [`commit`].
    pub(crate) unsafe fn populate(base: NonNull<u8>, range: Range<usize>) -> bool {
        /// Older versions of the `libc` crate lack this constant.
        const MADV_POPULATE_WRITE: libc::c_int = 23;
        let page = page_bytes();
        let (start, end) = (range.start / page * page, range.end.next_multiple_of(page));
        // SAFETY: advice on our own mapping, as in `commit`.
        cfg!(target_os = "linux")
            && unsafe {
                libc::madvise(base.as_ptr().add(start).cast(), end - start, MADV_POPULATE_WRITE)
            } == 0
    }

    /// Offers the pages that lie entirely within `range` back to the system. They stay committed,
    /// and keep their content or become zero.
    ///
    /// # Safety
    /// As for [`commit`]. The caller must accept that the range may become zero.
    pub(crate) unsafe fn release(base: NonNull<u8>, range: Range<usize>) {
        let page = page_bytes();
        let (start, end) = (range.start.next_multiple_of(page), range.end / page * page);
        let bytes = end.saturating_sub(start);
        // SAFETY: the caller's contract. The call fails for locked pages, which is harmless.
        unsafe { libc::madvise(base.as_ptr().add(start).cast(), bytes, libc::MADV_DONTNEED) };
    }

    /// Spares `fork` the work of copying a range, which the child must [`reset`] before use.
    ///
    /// # Safety
    /// As for [`commit`].
    pub(crate) unsafe fn exclude_from_forks(base: NonNull<u8>, bytes: usize) {
        #[cfg(target_os = "linux")]
        // SAFETY: advice on our own mapping. Old kernels refuse it, which is harmless.
        unsafe {
            libc::madvise(base.as_ptr().cast(), bytes, libc::MADV_WIPEONFORK);
        }
        #[cfg(not(target_os = "linux"))]
        let _ = (base, bytes);
    }

    /// Makes a range uncommitted and zero again.
    ///
    /// # Safety
    /// As for [`commit`]. No thread uses the range until it is committed again.
    pub(crate) unsafe fn reset(base: NonNull<u8>, bytes: usize) {
        // SAFETY: the caller's contract.
        unsafe {
            map(base.as_ptr(), bytes, libc::MAP_FIXED);
            exclude_from_forks(base, bytes);
        }
    }

    /// The process's limit on address space (`ulimit -v`), if it has one.
    pub(crate) fn address_space_limit() -> Option<usize> {
        let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        // SAFETY: writes only to `limit`.
        let succeeded = unsafe { libc::getrlimit(libc::RLIMIT_AS, &mut limit) } == 0;
        (succeeded && limit.rlim_cur != libc::RLIM_INFINITY).then_some(limit.rlim_cur as usize)
    }

    fn page_bytes() -> usize {
        // SAFETY: takes no pointers.
        unsafe { libc::sysconf(libc::_SC_PAGESIZE) as usize }
    }

    /// Maps `bytes` of uncommitted, anonymous memory. `flags` holds any extra flags for `mmap`.
    ///
    /// # Safety
    /// With `MAP_FIXED` in `flags`, the range is ours and not in use.
    unsafe fn map(address: *mut u8, bytes: usize, flags: i32) -> Option<NonNull<u8>> {
        let flags = flags | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
        // SAFETY: the caller's contract.
        let base = unsafe { libc::mmap(address.cast(), bytes, libc::PROT_NONE, flags, -1, 0) };
        if base == libc::MAP_FAILED {
            return None;
        }
        // Unlock the mapping. After `mlockall(MCL_FUTURE)`, committing a page would otherwise make
        // it resident.
        // SAFETY: the range is our own mapping.
        unsafe { libc::munlock(base, bytes) };
        #[cfg(target_os = "linux")]
        // Disable huge pages, or a thread with a single counter would use 2 MiB. Also exclude the
        // range from core dumps, because debuggers would dump even the uncommitted pages.
        // SAFETY: advice on our own mapping.
        unsafe {
            libc::madvise(base, bytes, libc::MADV_NOHUGEPAGE);
            libc::madvise(base, bytes, libc::MADV_DONTDUMP);
        }
        NonNull::new(base.cast())
    }
}

/// The Windows implementation. Its functions have the same contracts as the Unix functions.
#[cfg(windows)]
mod system {
    use std::ops::Range;
    use std::ptr::NonNull;
    use windows_sys::Win32::System::Memory::{
        MEM_COMMIT, MEM_DECOMMIT, MEM_RELEASE, MEM_RESERVE, MEM_RESET, PAGE_NOACCESS,
        PAGE_READWRITE, VirtualAlloc, VirtualFree,
    };

    /// The page size of Windows on x86-64 and on ARM.
    const PAGE_BYTES: usize = 4096;

    pub(crate) fn reserve(bytes: usize) -> Option<NonNull<u8>> {
        // SAFETY: a reservation at an address of the system's choice replaces nothing.
        let base = unsafe { VirtualAlloc(std::ptr::null(), bytes, MEM_RESERVE, PAGE_NOACCESS) };
        NonNull::new(base.cast())
    }

    pub(crate) unsafe fn unreserve(base: NonNull<u8>, _: usize) {
        // SAFETY: the caller's contract.
        unsafe { VirtualFree(base.as_ptr().cast(), 0, MEM_RELEASE) };
    }

    pub(crate) unsafe fn commit(base: NonNull<u8>, range: Range<usize>) -> bool {
        if range.is_empty() {
            return true;
        }
        // SAFETY: pages of our own reservation. Those that are already committed keep their
        // content.
        unsafe {
            let start = base.as_ptr().add(range.start);
            !VirtualAlloc(start.cast(), range.len(), MEM_COMMIT, PAGE_READWRITE).is_null()
        }
    }

    pub(crate) unsafe fn populate(_: NonNull<u8>, _: Range<usize>) -> bool {
        false
    }

    pub(crate) unsafe fn release(base: NonNull<u8>, range: Range<usize>) {
        let pages = range.start.next_multiple_of(PAGE_BYTES)..range.end / PAGE_BYTES * PAGE_BYTES;
        if !pages.is_empty() {
            // SAFETY: the caller's contract. With `MEM_RESET`, the system ignores the protection
            // argument, and does not discard a page that is written again.
            unsafe {
                let start = base.as_ptr().add(pages.start);
                VirtualAlloc(start.cast(), pages.len(), MEM_RESET, PAGE_READWRITE);
            }
        }
    }

    pub(crate) unsafe fn exclude_from_forks(_: NonNull<u8>, _: usize) {}

    pub(crate) unsafe fn reset(base: NonNull<u8>, bytes: usize) {
        // SAFETY: the caller's contract.
        unsafe { VirtualFree(base.as_ptr().cast(), bytes, MEM_DECOMMIT) };
    }

    pub(crate) fn address_space_limit() -> Option<usize> {
        None
    }
}
