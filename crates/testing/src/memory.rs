//! Reads the process's memory usage and thread count.

use std::fs;

/// The memory usage and thread count of this process at one moment. The `process` feature records
/// the same values as metrics.
///
/// ```
/// use tachometer::testing::ProcessMemory;
/// let now = ProcessMemory::read().expect("/proc is available");
/// assert!(now.resident_bytes < now.virtual_bytes && now.threads >= 1);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessMemory {
    /// The resident memory, in bytes.
    pub resident_bytes: u64,
    /// The size of the address space, in bytes. The engine reserves much more address space than it
    /// uses.
    pub virtual_bytes: u64,
    /// The number of threads.
    pub threads: u64,
}

impl ProcessMemory {
    /// Reads the current values from `/proc/self/status`, which takes about 20 µs. Returns `None`
    /// if they are unavailable.
    pub fn read() -> Option<ProcessMemory> {
        Self::parse(&fs::read("/proc/self/status").ok()?)
    }

    fn parse(status: &[u8]) -> Option<ProcessMemory> {
        // The process name may not be valid UTF-8.
        let status = String::from_utf8_lossy(status);
        let number = |name: &str| -> Option<u64> {
            let rest = status.lines().find_map(|line| line.strip_prefix(name))?;
            rest.split_whitespace().next()?.parse().ok()
        };
        // The file gives sizes in KiB.
        Some(ProcessMemory {
            resident_bytes: number("VmRSS:")?.checked_mul(1024)?,
            virtual_bytes: number("VmSize:")?.checked_mul(1024)?,
            threads: number("Threads:")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_a_status_file_and_rejects_malformed_ones() {
        let status = b"Name:\t\xFFx\nVmSize:\t  300 kB\nVmRSS:\t  20 kB\nThreads:\t7\n";
        let expected = ProcessMemory { resident_bytes: 20_480, virtual_bytes: 307_200, threads: 7 };
        assert_eq!(ProcessMemory::parse(status), Some(expected));
        for bad in ["", "VmRSS:\nVmSize: x kB\nThreads: 1", "VmRSS: 20 kB\nThreads: 7\n"] {
            assert_eq!(ProcessMemory::parse(bad.as_bytes()), None, "{bad}");
        }
    }
}
