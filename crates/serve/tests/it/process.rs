//! The listener's behaviour after a fork, without free file descriptors, and when idle.
#![cfg(unix)]

use std::fs::File;
use std::time::Duration;
use tachometer::{Engine, Listener, ManualClock, Registry};
use test_support::http::client::{Client, get};
use test_support::process::cpu_time;
use test_support::run_isolated;

/// Sets the file descriptor limit, and returns the previous one.
fn limit_descriptors(max: libc::rlim_t) -> libc::rlim_t {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the call only accesses `limit`, which is valid.
    assert_eq!(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) }, 0);
    let before = std::mem::replace(&mut limit.rlim_cur, max);
    // SAFETY: as above.
    assert_eq!(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &limit) }, 0);
    before
}

fn serve() -> (Engine, Listener) {
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    (engine, listener)
}

#[test]
fn dropping_the_listener_in_a_forked_child_does_not_stop_it_in_the_parent() {
    run_isolated(|| {
        let (_engine, listener) = serve();
        let mut client = Client::connect(listener.local_addr());
        assert_eq!(client.get("/metrics").status, 200);
        // SAFETY: the child only drops the listener, which neither locks nor allocates, and then
        // exits without running any other code.
        let child = unsafe { libc::fork() };
        if child == 0 {
            drop(listener);
            // SAFETY: `_exit` has no preconditions.
            unsafe { libc::_exit(0) };
        }
        let mut status = -1;
        // SAFETY: `status` is valid for writes.
        assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child);
        assert_eq!(status, 0);
        assert_eq!(client.get("/metrics").status, 200);
        assert_eq!(get(listener.local_addr(), "/metrics").status, 200);
    });
}

#[test]
fn a_daemon_closes_its_parents_sockets_and_can_listen_on_the_same_port() {
    use std::io::{Read as _, Write as _};
    run_isolated(|| {
        let (_engine, listener) = serve();
        let address = listener.local_addr();
        let mut scraper = Client::connect(address);
        assert_eq!(scraper.get("/metrics").status, 200);
        let (mut to_child, mut to_parent) = std::os::unix::net::UnixStream::pair().unwrap();
        // SAFETY: a child may start an engine and a listener. It never returns to the test harness.
        let child = unsafe { libc::fork() };
        if child == 0 {
            drop(to_child);
            let served = std::panic::catch_unwind(move || {
                let engine = Engine::builder().registry(&Registry::new()).start().unwrap();
                to_parent.write_all(b"b").unwrap();
                // The parent may still be listening.
                let _listener = Listener::bind(&engine, address).unwrap();
                to_parent.write_all(b"l").unwrap();
                to_parent.read_to_end(&mut Vec::new()).unwrap();
            });
            // SAFETY: `_exit` has no preconditions.
            unsafe { libc::_exit(served.is_err().into()) };
        }
        drop(to_parent);
        to_child.read_exact(&mut [0]).unwrap();
        drop(listener);
        to_child.read_exact(&mut [0]).expect("the child listens");
        assert!(scraper.is_closed(), "the child keeps a connection that nothing serves");
        assert_eq!(get(address, "/metrics").status, 200);
        drop(to_child);
        let mut status = -1;
        // SAFETY: `status` is valid for writes.
        assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child);
        assert_eq!(status, 0);
    });
}

/// Returns the CPU time that the process uses while this thread sleeps.
fn cpu_time_during(sleep: Duration) -> Duration {
    let before = cpu_time();
    std::thread::sleep(sleep);
    cpu_time() - before
}

#[test]
fn descriptor_exhaustion_delays_only_new_connections() {
    run_isolated(|| {
        let (_engine, listener) = serve();
        let mut established = Client::connect(listener.local_addr());
        assert_eq!(established.get("/metrics").status, 200);

        let original_limit = limit_descriptors(256);
        let mut files = Vec::new();
        while let Ok(file) = File::open("/dev/null") {
            files.push(file);
        }
        drop(files.pop());
        // This client takes the last descriptor, so the listener cannot accept its connection.
        let mut waiting = Client::connect(listener.local_addr());
        waiting.send("GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n");
        for _ in 0..10 {
            assert_eq!(established.get("/metrics").status, 200);
            std::thread::sleep(Duration::from_millis(20));
        }
        let busy = cpu_time_during(Duration::from_secs(1));
        assert!(busy < Duration::from_millis(300), "the listener is spinning: {busy:?}");
        drop(files);
        limit_descriptors(original_limit);
        assert_eq!(waiting.read_response().status, 200);
    });
}

#[test]
fn an_idle_listener_sleeps() {
    run_isolated(|| {
        let (_engine, listener) = serve();
        let mut clients: Vec<_> = (0..50).map(|_| Client::connect(listener.local_addr())).collect();
        for client in &mut clients[..20] {
            client.send("GET / HT");
        }
        for client in &mut clients[20..40] {
            drop(client.get("/metrics"));
        }
        // These requests are malformed. The listener keeps their connections open for a while
        // after its error response.
        for client in &mut clients[40..] {
            client.send("?\r\n\r\n");
        }
        let busy = cpu_time_during(Duration::from_millis(500));
        assert!(busy < Duration::from_millis(150), "{busy:?}");
    });
}
