//! A listener and push targets keep and drop series, and sum over a label.

use released::server::{Server, ask};
use std::error::Error;
use std::time::Duration;
use tachometer::{Engine, Listener, Pusher, Registry, Target, TextEncoder};

const KEEP: [&str; 3] = ["sent_*", "size", r#"queue_length{queue="mail"}"#];
const DROP: [&str; 3] = ["sent_bytes_total", "size_bucket", r#"{peer="test"}"#];
const TIMEOUT: Duration = Duration::from_secs(60);

fn assert_filtered(page: &str) {
    let sample = |line: &str| {
        let name = line.split(['{', ' ']).next()?;
        Some((name.to_owned(), line.rsplit(' ').next()?.parse().ok()?))
    };
    let mut samples: Vec<(String, f64)> =
        page.lines().filter(|line| !line.starts_with('#')).filter_map(sample).collect();
    samples.sort_by(|a, b| a.0.cmp(&b.0));
    let expected =
        [("queue_length", 5.0), ("sent_total", 4.0), ("size_count", 2.0), ("size_sum", 14.0)];
    assert_eq!(samples, expected.map(|(name, value)| (name.to_owned(), value)), "{page}");
}

fn main() -> Result<(), Box<dyn Error>> {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).start()?;
    let listener = Listener::builder().keep_series(KEEP).drop_series(DROP);
    let listener = listener.drop_label("peer", ["*"]).bind(&engine, "127.0.0.1:0")?;
    let server = Server::start(|_| (200, "", Vec::new()))?;
    let filter =
        |target: Target| target.keep_series(KEEP).drop_series(DROP).drop_label("peer", ["*"]);
    let pusher = Pusher::builder(&engine).flush_within(TIMEOUT);
    let pusher = pusher.target("text", filter(Target::http(server.url("/"), TextEncoder::new())));
    #[cfg(unix)]
    let (pusher, agent, _folder) = {
        let folder = tempfile::tempdir()?;
        let path = folder.path().join("statsd.sock");
        let agent = std::os::unix::net::UnixDatagram::bind(&path)?;
        agent.set_read_timeout(Some(TIMEOUT))?;
        let target = Target::statsd(format!("unix:{}", path.display()));
        (pusher.target("agent", filter(target)), agent, folder)
    };
    let _pusher = pusher.start()?;

    for peer in ["a", "b", "test"] {
        let scope = registry.scope([("peer", peer)])?;
        scope.counter("sent_total", "Messages sent.")?.add(2);
        scope.counter("sent_bytes_total", "Bytes sent.")?.add(100);
        scope.histogram("size", "Sizes.")?.record(7);
    }
    for queue in ["mail", "print"] {
        registry.scope([("queue", queue)])?.gauge("queue_length", "Jobs waiting.")?.set(5.0);
    }
    engine.refresh();
    assert_filtered(&ask(listener.local_addr(), "/metrics", "")?.1);
    assert!(engine.shutdown(TIMEOUT));
    assert_filtered(&server.requests().last().ok_or("no push")?.text());
    #[cfg(unix)]
    loop {
        let mut datagram = [0; 8192];
        let length = agent.recv(&mut datagram)?;
        let lines = std::str::from_utf8(&datagram[..length])?;
        assert!(!lines.contains("sent_bytes") && !lines.contains("peer"), "{lines}");
        if lines.contains("queue_length:5|g") {
            break;
        }
    }
    Ok(())
}
