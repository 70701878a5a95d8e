//! A monitor delivers its updates on request without stopping, and its successor continues from it.

use super::config_file;
use std::net::UdpSocket;
use std::sync::mpsc::channel;
use std::time::Duration;
use tachometer::notify::Callback;
use tachometer::rules::RuleFile;
use tachometer::{History, Monitor, Registry};
use test_support::loopback::{WAIT_TIMEOUT, refusing_address};
use test_support::push::fake::{FakeServer, send_text};

fn start(name: &str, registry: &Registry, settings: &str) -> tachometer::MonitorBuilder {
    let text = format!("engine.interval = '1h'\npush.flush_within = '1h'\n{settings}");
    Monitor::builder().registry(registry).config_file(config_file(name, &text))
}

fn http_target(url: &str) -> String {
    format!(
        "targets.a = {{ type = 'http', format = 'text', url = '{url}', proxy = '', interval = '1h' }}\n"
    )
}

#[test]
fn a_flush_reaches_every_destination_and_stops_nothing() {
    const RULES: &str = "groups: [{name: g, rules: [{alert: Busy, expr: jobs_total > 0}]}]";
    let server = FakeServer::always_ok("127.0.0.1:0");
    let directory = config_file("flush-data", "").with_file_name("history");
    let settings = format!("{}history.directory = {directory:?}", http_target(&server.url()));
    let registry = Registry::new();
    let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
    let (sender, notices) = channel();
    let monitor = start("flush", &registry, &settings)
        .rules(RuleFile::parse("job.yml", RULES).unwrap())
        .notify("pager", Callback::new(move |notice| sender.send(notice.rule.clone()).unwrap()))
        .start_without_listener()
        .unwrap();
    for count in 1..=3 {
        jobs.inc();
        assert!(monitor.flush());
        assert_eq!(server.values("jobs_total"), Vec::from_iter(1..=count));
        let history = History::builder().directory(&directory).open().unwrap();
        let window = history.window("jobs_total", &[], Duration::from_secs(600)).unwrap();
        assert_eq!(window.increase().unwrap(), count);
        assert_eq!(
            notices.try_iter().filter(|rule| rule == "Busy").count(),
            usize::from(count == 1)
        );
    }
    assert!(monitor.engine().is_running() && monitor.stop() && monitor.flush());
}

#[test]
fn a_flush_reports_only_its_own_failure() {
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
        send_text(stream, &format!("HTTP/1.1 {} X\r\n\r\n", if number == 0 { 400 } else { 200 }));
    });
    let refusing = format!("http://{}", refusing_address());
    for (url, expected) in [(server.url(), [false, true]), (refusing, [false, false])] {
        let builder = start("flush-failure", &Registry::new(), &http_target(&url));
        let monitor = builder.start_without_listener().unwrap();
        assert_eq!([monitor.flush(), monitor.flush()], expected, "{url}");
    }
}

#[test]
fn a_restarted_monitor_sends_no_increase_twice() {
    let agent = UdpSocket::bind("127.0.0.1:0").unwrap();
    agent.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let settings = format!(
        "targets.a = {{ type = 'statsd', address = '{}', interval = '1h', keep = ['jobs_total'] }}",
        agent.local_addr().unwrap()
    );
    let registry = Registry::new();
    let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
    let mut datagram = [0; 1_500];
    for _ in 0..4 {
        jobs.add(10);
        let monitor = start("restart", &registry, &settings).start_without_listener().unwrap();
        jobs.inc();
        assert!(monitor.stop());
        let len = agent.recv(&mut datagram).unwrap();
        assert_eq!(String::from_utf8_lossy(&datagram[..len]), "jobs_total:11|c\n");
    }
}
