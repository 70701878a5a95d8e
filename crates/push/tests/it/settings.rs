//! Tests that invalid settings have actionable errors, and that no message contains a secret.

use crate::node::{Node, SHORT_DELAY, text_target};
use std::io::Read as _;
use std::time::Duration;
use tachometer::{Error, Pusher, Target, TextEncoder};
use test_support::loopback::{WAIT_TIMEOUT, uninterrupted};
use test_support::push::fake::{FakeServer, send_text, wait_until};

#[test]
fn invalid_settings_have_actionable_errors() {
    let node = Node::new();
    let start_error = |target: Target| -> String {
        let started = Pusher::builder(&node.engine).target("store", target).start();
        started.unwrap_err().to_string()
    };
    let good = || text_target("http://127.0.0.1:1/");
    let udp = || Target::datagrams("127.0.0.1:1", TextEncoder::new());
    for (target, expected) in [
        (text_target("http://h/").ca_file("ca.pem"), "ca_file"),
        (text_target("h:80"), "scheme"),
        (text_target("http://u:hunter2@h/"), "credentials"),
        (Target::lines("h", TextEncoder::new()), "port"),
        (Target::graphite("udp://h:2003"), "tcp://host:port"),
        (Target::statsd("tcp://h:8125"), "udp://host:port, or unix:PATH"),
        (Target::statsd("unixstream:///run/statsd.sock"), "unix:PATH"),
        (Target::statsd("/run/statsd.sock"), "unix:PATH"),
        (Target::statsd("statsd.sock"), "unix:PATH"),
        (Target::statsd("udp://h"), "no port"),
        (Target::victoria_metrics("http://h:x"), "port"),
        (good().every(Duration::ZERO), "every"),
        (good().time_limit(Duration::ZERO), "time_limit"),
        (good().retry(SHORT_DELAY, Duration::ZERO), "retry"),
        (good().spool(0, 1), "spool"),
        (good().spool(1, usize::MAX), "spool"),
        (good().header("Content-Length", "1"), "sets"),
        (good().header("A", "hunter2\r\nB: c"), "line"),
        (good().grouping("a-b", "b"), "label"),
        (udp().header("A", "hunter2"), "HTTP"),
        (udp().datagram_bytes(0), "datagram"),
        (good().datagram_bytes(9), "datagram"),
        (udp().method(tachometer::push::Method::Put), "HTTP"),
        (Target::pushgateway("http://h", ""), "job"),
        (good().header("a b", "x"), "letters"),
        (good().header("a", "\0"), "line"),
        (Target::pushgateway("http://h/?x", "j"), "a query"),
        (Target::pushgateway("http://h/metrics/job/x", "j"), "without /metrics/job"),
        (Target::pushgateway("http://h", "j").grouping("job", "b"), "twice"),
        (Target::pushgateway("http://h", "j").grouping("1", "b"), "label"),
        (Target::pushgateway("http://h", "j").grouping("__x", "b"), "label"),
    ] {
        let error = start_error(target);
        assert!(error.contains(expected) && error.contains("\"store\""), "{expected}: {error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
    let builder = || Pusher::builder(&node.engine);
    assert!(builder().start().unwrap_err().to_string().contains("has no target"));
    let twice = builder().target("a", good()).target("a", good()).start().unwrap_err();
    assert!(twice.to_string().contains("twice"), "{twice}");
    let many = (0..=tachometer::limits::MAX_PUSH_TARGETS)
        .fold(builder(), |builder, index| builder.target(index.to_string(), good()));
    assert!(matches!(many.start(), Err(Error::TooMany { .. })));
    node.engine.stop();
    assert!(matches!(builder().target("a", good()).start(), Err(Error::NotRunning(_))));
}

#[test]
fn an_address_may_name_its_transport() {
    let node = Node::new();
    let statsd = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    statsd.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let carbon = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (udp, tcp) = (statsd.local_addr().unwrap(), carbon.local_addr().unwrap());
    let _pusher = Pusher::builder(&node.engine)
        .target("udp", Target::datagrams(format!("udp://{udp}"), TextEncoder::new()))
        .target("tcp", Target::lines(format!("tcp://{tcp}"), TextEncoder::new()))
        .flush_within(SHORT_DELAY)
        .start()
        .unwrap();
    node.engine.refresh();
    assert!(uninterrupted(|| statsd.recv(&mut [0; 2_048])).unwrap() > 0);
    assert!(carbon.accept().unwrap().0.read(&mut [0; 64]).unwrap() > 0);
}

#[test]
fn messages_contain_no_secrets() {
    let node = Node::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 401 Unauthorized\r\n\r\nnot with hunter2, hunter3 or hunter4");
    });
    let target = text_target(format!("{}?token=hunter4", server.url()));
    let target = target.header("Authorization", "Bearer hunter2").header("X-Key", "hunter3");
    let output = format!("{target:?}");
    let builder = Pusher::builder(&node.engine).target("t", target);
    let output = format!("{output}{builder:?}");
    let pusher = builder.start().unwrap();
    node.step(&pusher);
    wait_until("the response", || pusher.status()[0].last_error.is_some());
    let output = format!(
        "{output}{pusher:?}{:?}{}",
        pusher.status(),
        test_support::render_text(&node.engine)
    );
    assert!(output.contains("401") && !output.contains("hunter"), "{output}");
    assert_eq!(server.requests()[0].header("Authorization"), Some("Bearer hunter2"));
}

#[test]
fn a_pushgateway_group_without_the_engines_instance_is_reported() {
    let Some(log) = test_support::process::isolated_stderr(|| {
        let gateway = FakeServer::always_ok("127.0.0.1:0");
        let target = || Target::pushgateway(format!("http://{}", gateway.address), "db");
        for label in ["instance", "cluster"] {
            let engine = tachometer::Engine::builder().registry(&tachometer::Registry::new());
            let engine = engine.label(label, "n1").start().unwrap();
            let pusher = Pusher::builder(&engine)
                .target(label, target())
                .target("own group", target().grouping("instance", "n1"))
                .target("other key", target().grouping("node", "n1"))
                .target("other kind", text_target(gateway.url()));
            let _pusher = pusher.start().unwrap();
            engine.shutdown(WAIT_TIMEOUT);
        }
    }) else {
        return;
    };
    let warnings = Vec::from_iter(log.lines().filter(|line| line.contains("overwrite each other")));
    assert!(matches!(warnings[..], [line] if line.contains("target \"instance\"")), "{log}");
}
