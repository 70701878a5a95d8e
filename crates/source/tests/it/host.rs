//! Tests of `HostSource`, with a fake procfs and the real one.

use crate::Fixture;
use std::fs;
use std::path::PathBuf;
use tachometer::source::{
    HostSource, PollLimits, PollSettings, Sample, Samples, Source, SourceError,
};

/// Creates a directory with the files that `HostSource` reads, and returns its path.
///
/// The CPU columns in `stat` start with `user`, `nice`, `system`, `idle` and `iowait`. In
/// `net/dev`, the first column is the received bytes and the ninth is the sent bytes.
fn fake_procfs(name: &str) -> PathBuf {
    let root =
        PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}", std::process::id()));
    fs::create_dir_all(root.join("net")).unwrap();
    fs::write(root.join("stat"), "cpu  100 0 100 700 100 0 0 0 0 0\n").unwrap();
    fs::write(root.join("meminfo"), "MemTotal: 4000 kB\nMemFree: 1 kB\nMemAvailable: 1000 kB\n")
        .unwrap();
    fs::write(root.join("uptime"), "3600.25 7000.00\n").unwrap();
    let devices = "Inter-| Receive\n face |bytes\n lo: 5 0 0 0 0 0 0 0 5 0\neth0: 70 0 0 0 0 0 0 0 30 0\n\
         eth1:1 0 0 0 0 0 0 0 2 0\n  bad: x\n";
    fs::write(root.join("net/dev"), devices).unwrap();
    root
}

fn number(samples: &Samples, name: &str) -> Option<f64> {
    samples.get(name, &[("node_id", "n1")]).and_then(Sample::as_number)
}

#[test]
fn usage_uptime_and_network_bytes_are_computed_from_procfs() {
    let root = fake_procfs("host");
    let mut host = HostSource::new("host").root(&root).node_id("n1");
    // Of the 200 ticks since the source was created, 100 are `idle` or `iowait`. The 60 ticks of
    // guest time do not count, because `user` already includes them.
    fs::write(root.join("stat"), "cpu  150 0 150 750 150 0 0 0 60 0\ncpu0 1 2 3 4\n").unwrap();
    let samples = host.poll(&PollLimits::default()).unwrap();
    assert_eq!(number(&samples, "node_cpu_usage"), Some(0.5));
    assert_eq!(number(&samples, "node_memory_usage"), Some(0.75));
    assert_eq!(number(&samples, "system_uptime_seconds"), Some(3600.25));
    assert!((0.0..=1.0).contains(&number(&samples, "node_disk_usage").unwrap()));
    let bytes = |direction| {
        let labels = [("node_id", "n1"), ("direction", direction)];
        samples.get("node_network_io_bytes_total", &labels).and_then(Sample::as_number)
    };
    assert_eq!((bytes("received"), bytes("sent")), (Some(71.0), Some(32.0)));
    // If a file is missing, its series are omitted. Only a missing `stat` fails the poll.
    fs::remove_file(root.join("meminfo")).unwrap();
    let samples = host.poll(&PollLimits::default()).unwrap();
    assert_eq!(number(&samples, "node_memory_usage"), None);
    assert_eq!(number(&samples, "node_cpu_usage"), None, "no time has passed");
    // The kernel's idle time can decrease slightly. The usage is then capped at 1.
    fs::write(root.join("stat"), "cpu  200 0 150 740 150 0 0 0 0 0\n").unwrap();
    let samples = host.poll(&PollLimits::default()).unwrap();
    assert_eq!(number(&samples, "node_cpu_usage"), Some(1.0));
    fs::remove_file(root.join("stat")).unwrap();
    let error = host.poll(&PollLimits::default()).unwrap_err();
    assert!(
        matches!(&error, SourceError::Unreachable { reason } if reason.contains("stat")),
        "{error}"
    );
    fs::remove_dir_all(&root).unwrap();
}

#[test]
fn exports_the_catalogue_metrics_of_this_machine() {
    let fixture = Fixture::new();
    fixture.sources.add(HostSource::new("host").node_id("n1"), PollSettings::new()).unwrap();
    // The kernel counts CPU time in hundredths of a second, so the first polls may have no usage.
    test_support::loopback::wait_until("time to pass", || {
        fixture.sources.poll_all();
        fixture.exposition().contains("node_cpu_usage{node_id=\"n1\"} ")
    });
    let exposition = fixture.exposition();
    for series in [
        "node_memory_usage{node_id=\"n1\"} 0.",
        "node_disk_usage{node_id=\"n1\"} 0.",
        "node_network_io_bytes_total{direction=\"received\",node_id=\"n1\"} ",
        "node_network_io_bytes_total{direction=\"sent\",node_id=\"n1\"} ",
        "system_uptime_seconds{node_id=\"n1\"} ",
        "# TYPE node_network_io_bytes_total counter",
    ] {
        assert!(exposition.contains(series), "{series}\n{exposition}");
    }
}

#[test]
fn network_bytes_do_not_fall_when_an_interface_disappears() {
    let root = fake_procfs("interfaces");
    let mut host = HostSource::new("host").root(&root);
    let mut received = |interfaces: &[(&str, u64)]| {
        let line = |(name, bytes): &(&str, u64)| format!("{name}: {bytes} 0 0 0 0 0 0 0 1 0\n");
        fs::write(root.join("net/dev"), interfaces.iter().map(line).collect::<String>()).unwrap();
        let samples = host.poll(&PollLimits::default()).unwrap();
        let labels = [("direction", "received")];
        samples.get("node_network_io_bytes_total", &labels).and_then(Sample::as_number)
    };
    assert_eq!(received(&[("eth0", 100), ("veth1", 900)]), Some(1_000.0));
    assert_eq!(received(&[("eth0", 110)]), Some(1_010.0));
    assert_eq!(received(&[("eth0", 120), ("veth1", 5)]), Some(1_025.0));
    assert_eq!(received(&[("eth0", 3), ("veth1", 6)]), Some(1_029.0), "eth0 was recreated");
    assert_eq!(received(&[]), Some(1_029.0));
    fs::remove_dir_all(&root).unwrap();
}
