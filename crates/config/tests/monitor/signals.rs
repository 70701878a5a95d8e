//! Signals that are sent to the process go to the application's threads.

use super::config_file;
use std::collections::BTreeSet;
use tachometer::Monitor;
use test_support::loopback::wait_until;
use test_support::run_isolated;

/// Returns the name and the mask of blocked signals of a thread. `task` is the thread's directory
/// in `/proc`.
fn read_name_and_mask(task: &std::path::Path) -> Option<(String, u64)> {
    let status = std::fs::read_to_string(task.join("status")).ok()?;
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    Some((field("Name:")?.to_owned(), u64::from_str_radix(field("SigBlk:")?, 16).ok()?))
}

#[test]
fn background_threads_block_asynchronous_signals() {
    run_isolated(|| {
        let own_mask = || read_name_and_mask("/proc/thread-self".as_ref()).unwrap().1;
        let original_mask = own_mask();
        let receiver = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = receiver.local_addr().unwrap();
        let config =
            config_file("signals", &format!("[targets.t]\ntype = 'statsd'\naddress = '{address}'"));
        let monitor = Monitor::builder().config_file(config).listen("127.0.0.1:0").start().unwrap();
        assert_eq!(own_mask(), original_mask, "the caller's mask is restored");

        let threads = || {
            let tasks = std::fs::read_dir("/proc/self/task").unwrap();
            let all = tasks.filter_map(|task| read_name_and_mask(&task.unwrap().path()));
            Vec::from_iter(all.filter(|(name, _)| name.starts_with("tachometer")))
        };
        // Linux truncates names to 15 bytes.
        let expected = [
            "tachometer",
            "tachometer-http",
            "tachometer-push",
            "tachometer-quer",
            "tachometer-rule",
            "tachometer-send",
        ];
        wait_until("the threads to set their names", || {
            let names = BTreeSet::from_iter(threads().into_iter().map(|(name, _)| name));
            expected.iter().all(|name| names.contains(*name))
        });
        let bit = |signal: i32| 1_u64 << (signal - 1);
        for (name, mask) in threads() {
            for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGTERM, libc::SIGUSR1, libc::SIGCHLD]
            {
                assert_ne!(mask & bit(signal), 0, "{name} takes signal {signal}");
            }
            // Fault and profiling signals must stay unblocked. Check this on one thread only,
            // because the C library briefly blocks all signals in a thread that spawns or exits.
            if name == "tachometer-http" {
                assert_eq!(mask & (bit(libc::SIGSEGV) | bit(libc::SIGPROF)), 0, "{name}");
            }
        }
        monitor.stop();
    });
}
