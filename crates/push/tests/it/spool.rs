//! Tests of the spool, which is a target's queue of unsent payloads: its bounds, its order, and
//! persistence across restarts.
//!
//! `Node::step` adds 1 to the counter `n_total` and pushes a snapshot, so the counter's value
//! identifies each payload.

use crate::node::{
    Node, OK, OversizedProtocol, SHORT_DELAY, start, text_target, with_short_delays,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::push::{Payload, Protocol};
use tachometer::{Pusher, Snapshot, Target};
use tachometer_engine::runtime::EngineExt as _;
use test_support::push::fake::{FakeServer, free_address, send_text, wait_until};
use test_support::spool;

/// Like [`start`], for a target that is down when the test ends. The default timeout of the final
/// flush would only delay the test.
fn start_with_short_flush(node: &Node, target: Target) -> Pusher {
    Pusher::builder(&node.engine).target("t", target).flush_within(SHORT_DELAY).start().unwrap()
}

#[test]
fn queued_payloads_arrive_once_and_in_order() {
    let node = Node::new();
    let address = free_address();
    let pusher = start_with_short_flush(&node, text_target(format!("http://{address}/push")));
    for _ in 1..=30 {
        node.step(&pusher);
    }
    wait_until("a refused connection", || pusher.status()[0].last_error.is_some());
    assert!(pusher.status()[0].last_error.as_ref().unwrap().contains("cannot connect"));
    assert_eq!(pusher.status()[0].waiting, 30);
    let server = FakeServer::always_ok(&address.to_string());
    wait_until("all payloads", || pusher.status()[0].sent == 30);
    assert_eq!(server.values("n_total"), (1..=30).collect::<Vec<_>>());
    // The server restarts.
    drop(server);
    for _ in 1..=10 {
        node.step(&pusher);
    }
    let server = FakeServer::always_ok(&address.to_string());
    wait_until("all payloads", || pusher.status()[0].sent == 40);
    assert_eq!(server.values("n_total"), (31..=40).collect::<Vec<_>>());
}

#[test]
fn a_full_spool_drops_the_oldest_and_counts_them() {
    let node = Node::new();
    let address = free_address();
    let target = text_target(format!("http://{address}/push")).spool(5, 1 << 20);
    let pusher = start_with_short_flush(&node, target);
    for _ in 1..=20 {
        node.step(&pusher);
    }
    let status = pusher.status().remove(0);
    assert_eq!(status.waiting as u64 + status.dropped, 20);
    // The spool holds five payloads, and a sixth is kept if it is being sent.
    assert!((14..=15).contains(&status.dropped), "{status:?}");
    let server = FakeServer::always_ok(&address.to_string());
    wait_until("the remaining payloads", || pusher.status()[0].waiting == 0);
    let values = server.values("n_total");
    assert!(values.ends_with(&[17, 18, 19, 20]) && values.is_sorted_by(|a, b| a < b), "{values:?}");
    assert_eq!(values.len() as u64, 20 - status.dropped);
    assert_eq!(node.dropped("t", "full"), status.dropped);
}

#[test]
fn payload_in_flight_is_not_dropped() {
    let (node, released) = (Node::new(), Arc::new(AtomicBool::new(false)));
    let is_released = released.clone();
    let server = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
        wait_until("the release", || is_released.load(Ordering::SeqCst));
        send_text(stream, OK);
    });
    let pusher = start(&node, text_target(server.url()).spool(2, 1 << 20));
    node.step(&pusher);
    server.wait_for(1);
    for _ in 2..=5 {
        node.step(&pusher);
    }
    assert_eq!((pusher.status()[0].waiting, pusher.status()[0].dropped), (3, 2));
    released.store(true, Ordering::SeqCst);
    wait_until("the others", || pusher.status()[0].waiting == 0);
    assert_eq!(server.values("n_total"), [1, 4, 5]);
}

#[test]
fn a_payload_larger_than_the_spool_is_dropped() {
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let pusher = start(
        &node,
        with_short_delays(Target::http_with(server.url(), OversizedProtocol)).spool(5, 1 << 20),
    );
    node.step(&pusher);
    assert_eq!((node.dropped("t", "too_large"), pusher.status()[0].waiting), (1, 0));
}

/// A directory for one test, which is removed on drop.
struct TempDir(std::path::PathBuf);

impl TempDir {
    fn new(name: &str) -> TempDir {
        let name = format!("push-{name}-{}", std::process::id());
        let path = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        std::fs::create_dir_all(&path).unwrap();
        TempDir(path)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

#[test]
fn spool_file_survives_a_restart_with_a_truncated_last_record() {
    let folder = TempDir::new("restart");
    let file = folder.0.join("spool");
    let address = free_address();
    let target = || text_target(format!("http://{address}/push")).spool_file(&file);
    let node = Node::new();
    // Three payloads are delivered and five are queued.
    let server = FakeServer::always_ok(&address.to_string());
    let pusher = start_with_short_flush(&node, target());
    for _ in 1..=3 {
        node.step(&pusher);
    }
    wait_until("three payloads", || pusher.status()[0].sent == 3);
    assert_eq!(server.values("n_total"), [1, 2, 3]);
    drop(server);
    for _ in 4..=8 {
        node.step(&pusher);
    }
    // A second pusher cannot use the file while the first has it open.
    let second = Node::new();
    let other = start_with_short_flush(&second, target());
    let in_use = other.status()[0].spool_error.clone().unwrap();
    assert!(
        in_use.contains(&format!("process {} is writing to the file", std::process::id())),
        "{in_use}"
    );
    assert_eq!(other.status()[0].waiting, 0);
    drop(other);
    let flush = pusher.stop();
    // The final snapshot adds one payload.
    assert_eq!((flush.targets[0].waiting, flush.targets[0].dropped), (6, 0));

    // Simulate a crash in the middle of writing the last record.
    let bytes = std::fs::read(&file).unwrap();
    std::fs::write(&file, &bytes[..bytes.len() - 3]).unwrap();

    let server = FakeServer::always_ok(&address.to_string());
    let next = Node::new();
    next.count.add(100);
    let pusher = start(&next, target());
    wait_until("the queued payloads", || pusher.status()[0].sent == 5);
    assert_eq!(next.dropped("t", "damaged"), 1);
    wait_until("the next snapshots", || server.requests().len() > 5);
    let values = server.values("n_total");
    assert_eq!(values[..6], [4, 5, 6, 7, 8, 100]);
    assert!(pusher.stop().is_complete());

    // Acknowledged payloads are not sent again.
    drop(server);
    let server = FakeServer::always_ok(&address.to_string());
    let pusher = start(&next, target().every(Duration::from_secs(3600)));
    assert_eq!(pusher.status()[0].waiting, 0);
    pusher.stop();
    assert_eq!(server.values("n_total"), [100]);
}

#[test]
fn unrelated_file_is_rejected_and_left_unchanged() {
    let folder = TempDir::new("foreign");
    let node = Node::new();
    let start_error = |file: std::path::PathBuf| {
        let target = text_target("http://127.0.0.1:1/").spool_file(file);
        Pusher::builder(&node.engine).target("t", target).start().unwrap_err().to_string()
    };
    let file = folder.0.join("diary");
    std::fs::write(&file, "Dear diary, today …").unwrap();
    assert!(start_error(file.clone()).contains("not a spool"));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "Dear diary, today …");
}

/// Releases must be able to read each other's spool files.
#[test]
fn file_format_is_unchanged() {
    // After the signature, each record starts with a length, checksum, type and payload number.
    // The first record holds payload 7. The second marks payload 6 as no longer queued.
    let file = b"tachometer-spl 1\
        \x22\x00\x00\x00\xff\x81\xef\xb0\x01\x07\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00a=1\
        \x01\x00\x00\x00\x01\x00\x00\x00A\x01\x00\x00\x00bn 1\n\
        \x09\x00\x00\x00\xaf5\x90\x0e\x02\x06\x00\x00\x00\x00\x00\x00\x00";
    let mut payload = Payload::default();
    payload.body = b"n 1\n".to_vec();
    payload.headers = vec![("A".to_owned(), "b".to_owned())];
    payload.query = "a=1".to_owned();
    assert_eq!(spool::write(&[(7, payload.clone())], &[6]), file);
    assert_eq!(spool::read(file), Some((vec![(7, payload)], file.len())));
}

/// A protocol that sends 50,000 bytes per snapshot.
#[derive(Debug)]
struct FixedSizeProtocol;

impl Protocol for FixedSizeProtocol {
    fn prepare(&mut self, _: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        payloads.push(Payload::new(vec![b'x'; 50_000], "text/plain"));
    }
}

#[test]
fn spool_file_size_stays_bounded() {
    let (node, folder) = (Node::new(), TempDir::new("small"));
    let file = folder.0.join("spool");
    let target = Target::http_with(format!("http://{}/", free_address()), FixedSizeProtocol);
    let target = with_short_delays(target).spool(4, 1 << 20).spool_file(&file);
    let pusher = start_with_short_flush(&node, target);
    // Four payloads are queued and one may be in flight. The file is compacted at twice their size
    // plus the slack. The last term allows for what is appended before the compaction.
    let max_len = 5 * 50_000 * 2 + tachometer::limits::PUSH_SPOOL_SLACK_BYTES + 100_000;
    for _ in 0..100 {
        node.step(&pusher);
        assert!(std::fs::metadata(&file).unwrap().len() < max_len);
    }
}

#[test]
fn payloads_stay_in_memory_until_the_directory_exists() {
    let (node, folder) = (Node::new(), TempDir::new("disk"));
    let mount = folder.0.join("mount");
    let address = free_address();
    let file = mount.join("spool");
    let target = || text_target(format!("http://{address}/")).spool_file(&file);
    let pusher = start_with_short_flush(&node, target());
    let spool_error = || pusher.status()[0].spool_error.clone();
    assert!(spool_error().unwrap().contains("create its directory first"));
    for _ in 1..=3 {
        node.step(&pusher);
    }
    // Wait until the pusher has tried to write each payload to the spool file. Otherwise it might
    // find the directory that is created below before the file is in place.
    wait_until("three queued payloads", || pusher.status()[0].waiting == 3);
    // The directory appears, and already holds an earlier process's payload.
    std::fs::create_dir(&mount).unwrap();
    let leftover = Payload::new(b"n_total 77\n".to_vec(), "text/plain");
    std::fs::write(&file, spool::write(&[(9, leftover)], &[])).unwrap();
    node.step(&pusher);
    wait_until("the file", || spool_error().is_none());
    // A copy of the open file is what a killed process would leave behind.
    let copy = folder.0.join("copy");
    std::fs::copy(&file, &copy).unwrap();
    // Check after copying, because `failures` takes a snapshot, which adds a payload.
    assert!(node.failures("t", "spool") >= 3);
    drop(pusher);
    let server = FakeServer::always_ok(&address.to_string());
    let next = Node::new();
    let pusher = start(&next, target().spool_file(&copy));
    wait_until("the queued payloads", || pusher.status()[0].waiting == 0);
    let mut values = server.values("n_total");
    values.truncate(5);
    values.sort_unstable();
    assert_eq!(values, [1, 2, 3, 4, 77]);
}

#[test]
fn a_target_that_is_down_and_its_full_spool_degrade_monitoring() {
    let (node, address) = (Node::new(), free_address());
    let problems =
        || node.engine.handle().degradations().into_iter().map(|degradation| degradation.what);
    let is_reported = |text| {
        problems().any(|what| what.starts_with("push target \"t\": ") && what.contains(text))
    };
    let pusher = start(&node, text_target(format!("http://{address}/push")).spool(2, 1 << 20));
    node.step(&pusher);
    wait_until("the failure", || is_reported("is retried"));
    assert!(!is_reported("is dropped"));
    for _ in 0..4 {
        node.step(&pusher);
    }
    assert!(is_reported("data is dropped: its spool is full"));
    let _server = FakeServer::always_ok(&address.to_string());
    wait_until("the recovery", || !is_reported("is retried"));
    assert!(is_reported("is dropped"), "a loss stays visible for a while");
    drop(pusher);
    assert_eq!(problems().count(), 0);
}

#[test]
fn a_spool_file_that_cannot_be_written_degrades_monitoring() {
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let _pusher = start(&node, text_target(server.url()).spool_file("/no/such/folder/spool"));
    let [problem] = &node.engine.handle().degradations()[..] else { panic!("one problem") };
    assert_eq!(problem.part.as_str(), "push");
    assert!(problem.what.contains("(/no/such/folder/spool) stays in memory"), "{problem:?}");
}
