//! A memory barrier that the system runs on all threads of the process.
//!
//! `register` prepares the process for `run`, and can sleep for milliseconds. `run` makes every
//! thread pass a full barrier. Both return `false` if the system refuses.

pub(crate) use system::{register, run};

#[cfg(all(target_os = "linux", not(tachometer_portable)))]
mod system {
    /// Registers the process for `membarrier`, and checks that the barrier works. A forked child
    /// inherits the registration.
    pub(crate) fn register() -> bool {
        call(libc::MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED) && run()
    }

    pub(crate) fn run() -> bool {
        call(libc::MEMBARRIER_CMD_PRIVATE_EXPEDITED)
    }

    fn call(command: libc::c_int) -> bool {
        // SAFETY: `membarrier` takes no pointers.
        unsafe { libc::syscall(libc::SYS_membarrier, command, 0, 0) == 0 }
    }
}

#[cfg(all(windows, not(tachometer_portable)))]
mod system {
    use windows_sys::Win32::System::LibraryLoader::{GetModuleHandleA, GetProcAddress};
    use windows_sys::Win32::System::Threading::FlushProcessWriteBuffers;

    /// Returns `false` under Wine, where `FlushProcessWriteBuffers` can be a stub that does
    /// nothing.
    pub(crate) fn register() -> bool {
        // SAFETY: both names are NUL-terminated, and `ntdll` is loaded for as long as the process
        // runs.
        unsafe {
            let library = GetModuleHandleA(c"ntdll.dll".as_ptr().cast());
            GetProcAddress(library, c"wine_get_version".as_ptr().cast()).is_none()
        }
    }

    pub(crate) fn run() -> bool {
        // SAFETY: takes no arguments.
        unsafe { FlushProcessWriteBuffers() };
        true
    }
}

/// The macOS implementation. Reading a thread's registers makes the kernel stop that thread, which
/// drains its store buffer.
#[cfg(all(target_os = "macos", not(tachometer_portable)))]
mod system {
    use libc::{kern_return_t, mach_port_t};

    /// An upper bound on the number of registers of a thread, on x86-64 and on ARM.
    const REGISTERS: usize = 128;
    // Error codes from `<mach/message.h>` and `<mach/mig_errors.h>`.
    const MACH_SEND_INVALID_DEST: kern_return_t = 0x1000_0003;
    const MIG_SERVER_DIED: kern_return_t = -308;
    /// The maximum number of attempts to read a thread's registers. The call can be aborted, or can
    /// race with the thread's exit.
    const ATTEMPTS: usize = 3;

    unsafe extern "C" {
        static mach_task_self_: mach_port_t;
        fn mach_port_deallocate(task: mach_port_t, name: mach_port_t) -> kern_return_t;
        fn thread_get_register_pointer_values(
            thread: mach_port_t,
            stack_pointer: *mut usize,
            length: *mut usize,
            values: *mut usize,
        ) -> kern_return_t;
    }

    /// Returns `false` under Rosetta, where reading a thread's registers can hang
    /// (<https://github.com/dotnet/runtime/issues/133797>).
    pub(crate) fn register() -> bool {
        !is_translated() && run()
    }

    /// Whether Rosetta runs this process. The sysctl does not exist on systems without Rosetta.
    fn is_translated() -> bool {
        let mut value: libc::c_int = 0;
        let name = c"sysctl.proc_translated";
        let mut size = size_of_val(&value);
        // SAFETY: the name is NUL-terminated, and the call writes at most `size` bytes to `value`.
        let result = unsafe {
            let value = (&raw mut value).cast();
            libc::sysctlbyname(name.as_ptr(), value, &mut size, std::ptr::null_mut(), 0)
        };
        result == 0 && value == 1
    }

    pub(crate) fn run() -> bool {
        let (mut threads, mut count) = (std::ptr::null_mut(), 0);
        // SAFETY: on success, `task_threads` returns an array of `count` ports, one for each
        // thread. The caller must free the array, and release one reference to each port.
        unsafe {
            let task = mach_task_self_;
            if libc::task_threads(task, &mut threads, &mut count) != libc::KERN_SUCCESS {
                return false;
            }
            let ports = std::slice::from_raw_parts(threads, count as usize);
            let mut is_complete = true;
            for &thread in ports {
                is_complete &= interrupt(thread);
                mach_port_deallocate(task, thread);
            }
            libc::vm_deallocate(task, threads as usize, size_of_val(ports));
            is_complete
        }
    }

    /// Returns `true` if the thread was interrupted or has ended.
    fn interrupt(thread: mach_port_t) -> bool {
        (0..ATTEMPTS).any(|_| read_registers(thread) || has_ended(thread))
    }

    fn read_registers(thread: mach_port_t) -> bool {
        let mut stack_pointer = 0;
        let mut values = [0; REGISTERS];
        let mut length = values.len();
        // SAFETY: writes at most `length` values.
        let result = unsafe {
            let values = values.as_mut_ptr();
            thread_get_register_pointer_values(thread, &mut stack_pointer, &mut length, values)
        };
        result == libc::KERN_SUCCESS
    }

    /// Whether a thread has exited.
    ///
    /// Calls on an exiting thread return various errors as its port is torn down. One of them,
    /// `KERN_INVALID_ARGUMENT`, could also mean that the request for registers is unsupported. So
    /// this function does not rely on the error of that request. It calls `thread_info`, which
    /// succeeds for every live thread.
    fn has_ended(thread: mach_port_t) -> bool {
        let mut info = [0; libc::THREAD_BASIC_INFO_COUNT as usize];
        let flavor = libc::THREAD_BASIC_INFO as _;
        let mut count = libc::THREAD_BASIC_INFO_COUNT;
        // SAFETY: writes at most `count` integers.
        let result = unsafe { libc::thread_info(thread, flavor, info.as_mut_ptr(), &mut count) };
        matches!(
            result,
            libc::KERN_TERMINATED
                | libc::KERN_INVALID_ARGUMENT
                | MACH_SEND_INVALID_DEST
                | MIG_SERVER_DIED
        )
    }
}

/// The fallback for systems without such a barrier, on which every update uses a fence instead.
#[cfg(any(tachometer_portable, not(any(target_os = "linux", target_os = "macos", windows))))]
mod system {
    pub(crate) fn register() -> bool {
        false
    }

    pub(crate) fn run() -> bool {
        false
    }
}
