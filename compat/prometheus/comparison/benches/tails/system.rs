//! The choice of CPUs, and the interrupts that Linux reports for them.

/// Confines the calling thread, and the threads that it starts later, to one CPU.
pub fn pin(cpu: usize) {
    // SAFETY: an empty set is all zeros, and the call only reads the set.
    let result = unsafe {
        let mut set = std::mem::zeroed();
        libc::CPU_SET(cpu, &mut set);
        libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &set)
    };
    assert_eq!(result, 0, "this benchmark needs CPU {cpu}: {}", std::io::Error::last_os_error());
}

/// The function-call and TLB interrupts that a CPU has received. Only x86 has these rows.
pub fn interrupts(cpu: usize) -> f64 {
    let table = std::fs::read_to_string("/proc/interrupts").unwrap();
    let rows = table.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    let rows = rows.filter(|row| matches!(row[..], ["CAL:" | "TLB:", ..]));
    rows.map(|row| row[1 + cpu].parse::<f64>().unwrap()).sum()
}
