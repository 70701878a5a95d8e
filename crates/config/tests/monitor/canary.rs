//! Canaries in a monitor. They make real requests, while the rules run on a manual clock.

use crate::{advance, manual_builder};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use tachometer::config::Config;
use tachometer::facade::canary::{Canary, CanaryBuilder};
use tachometer::rules::AlertState;
use tachometer::{ManualClock, Monitor, Registry};
use test_support::loopback::{refusing_address, wait_until};
use test_support::push::fake::{FakeServer, send_text};

struct Watched {
    registry: Registry,
    clock: ManualClock,
    monitor: Monitor,
}

impl Watched {
    fn new(text: &str) -> Watched {
        let registry = Registry::new();
        let config = Config::parse(text).unwrap();
        let (builder, clock) = manual_builder(&registry);
        let monitor = builder.config(config).start_without_listener().unwrap();
        Watched { registry, clock, monitor }
    }

    /// Configures a canary that is never late.
    fn with_keys(keys: &str) -> Watched {
        Watched::new(&format!("[canary.write]\ninterval = '2ms'\nlatency = '1m'\n{keys}"))
    }

    fn count(&self, result: &str) -> Option<u64> {
        let labels = [("canary", "write"), ("result", result)];
        self.monitor.engine().refresh().counter_with("canary_requests_total", &labels).ok()
    }

    fn wait_for_more(&self, result: &str) {
        let before = self.count(result);
        wait_until(result, || self.count(result) > before);
    }

    /// Lets `seconds` pass, in each of which the canary counts `result`.
    fn pass(&self, seconds: u32, result: &str) {
        for _ in 0..seconds {
            self.wait_for_more(result);
            advance(&self.monitor, &self.clock, 1);
        }
    }

    /// Returns the name and the description of each firing alert.
    fn firing(&self) -> Vec<String> {
        self.monitor.rules().unwrap().read(|rules| {
            let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
            firing
                .map(|(_, name, alert)| {
                    format!("{name}: {}", alert.annotations.get("description").unwrap())
                })
                .collect()
        })
    }
}

fn page(how: &str) -> String {
    format!("CanaryUnserved: 100% of the recent requests of the canary write were {how}.")
}

fn frequent() -> CanaryBuilder {
    Canary::builder("write").interval(Duration::from_millis(2))
}

/// Starts a server whose responses begin with `status`, which may include headers.
fn server(status: &str) -> FakeServer {
    let response = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n");
    FakeServer::with_handler("127.0.0.1:0", move |_, stream| send_text(stream, &response))
}

fn redirecting_to(leader: &FakeServer) -> FakeServer {
    server(&format!("307 Moved\r\nLocation: http://{}/other", leader.address))
}

fn urls(servers: &[&FakeServer]) -> String {
    let urls = servers.iter().map(|server| format!("http://{}/kv?key=canary", server.address));
    format!("urls = {:?}\n", Vec::from_iter(urls))
}

#[test]
#[ignore = "slow"]
fn a_listener_that_drops_its_connections_pages_until_it_recovers() {
    let is_alive = Arc::new(AtomicBool::new(true));
    let accepts = is_alive.clone();
    let node = FakeServer::start(
        "127.0.0.1:0",
        move |_, _| accepts.load(Ordering::SeqCst),
        |_, stream| send_text(stream, "HTTP/1.1 204 No Content\r\n\r\n"),
    );
    let watched = Watched::with_keys(&urls(&[&node]));
    watched.pass(30, "ok");
    assert_eq!(watched.firing(), [""; 0]);
    is_alive.store(false, Ordering::SeqCst);
    watched.pass(30, "error");
    assert_eq!(watched.firing(), [page("failing")]);
    assert!(!watched.monitor.health().report().ok);
    is_alive.store(true, Ordering::SeqCst);
    watched.pass(70, "ok");
    assert_eq!(watched.firing(), [""; 0]);
}

#[test]
fn an_attempt_that_never_returns_pages_and_is_neither_repeated_nor_awaited() {
    let watched = Watched::new("");
    assert_eq!(watched.count("ok"), None, "no canary runs by default");
    let (call, calls) = mpsc::channel();
    let (release, released) = mpsc::channel::<()>();
    let canary = frequent().latency(Duration::from_micros(1)).start(&watched.registry, move || {
        call.send(()).unwrap();
        released.recv()
    });
    calls.recv().unwrap();
    watched.pass(45, "hanging");
    assert_eq!(watched.firing(), [page("hanging")]);

    drop(canary);
    wait_until("its series have ended", || watched.count("hanging").is_none());
    drop(release);
    assert_eq!(calls.iter().count(), 0, "its thread ends without another attempt");
}

#[test]
fn a_panic_is_a_failure_and_the_canary_goes_on() {
    let watched = Watched::new("");
    let mut is_first = true;
    let _canary = frequent().start(&watched.registry, move || {
        assert!(!std::mem::take(&mut is_first), "the client has a bug");
        Ok::<(), String>(())
    });
    watched.wait_for_more("ok");
    assert_eq!(watched.count("error"), Some(1));
}

#[test]
fn the_configured_latency_applies_to_a_canary_in_code() {
    let watched = Watched::new("[rules]\nexpected_latency = '1ms'");
    let _canary = frequent().start(&watched.registry, || {
        std::thread::sleep(Duration::from_millis(2));
        Ok::<(), String>(())
    });
    watched.wait_for_more("late");
    assert_eq!(watched.count("ok"), Some(0));
}

#[test]
fn an_attempt_moves_on_to_the_leader_and_the_next_begins_there() {
    let (failing, skipped, leader) = (server("503 Busy"), server("200 OK"), server("200 OK"));
    let follower = redirecting_to(&leader);
    let keys = urls(&[&failing, &follower, &skipped, &leader]);
    let keys = keys.replace('[', &format!("['http://{}', ", refusing_address()));
    let watched =
        Watched::with_keys(&(keys + "method = 'PUT'\nbody = 'alive'\nbearer_token = 'key'"));
    leader.wait_for(3);
    assert_eq!([&failing, &follower, &skipped].map(|node| node.requests().len()), [1, 1, 0]);
    assert_eq!(watched.count("error"), Some(0));
    let request = &leader.requests()[0];
    assert!(request.head.starts_with("PUT /kv?key=canary "), "{request:?}");
    assert_eq!((&*request.body, request.header("authorization")), ("alive", Some("Bearer key")));
    assert_eq!(request.header("user-agent"), Some("tachometer-canary"));
}

#[test]
fn an_attempt_moves_on_from_a_server_that_does_not_respond() {
    let connections = Mutex::new(Vec::new());
    let silent = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
        connections.lock().unwrap().push(stream.try_clone().unwrap());
    });
    let leader = server("200 OK");
    Watched::with_keys(&(urls(&[&silent, &leader]) + "timeout = '200ms'")).wait_for_more("ok");
}

#[test]
fn only_a_complete_success_from_a_configured_url_serves() {
    let stranger = server("200 OK");
    let cut_off = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nali");
    });
    for node in [redirecting_to(&stranger), server("404 Not Found"), cut_off] {
        let watched = Watched::with_keys(&urls(&[&node]));
        watched.wait_for_more("error");
        assert_eq!((watched.count("ok"), stranger.requests().len()), (Some(0), 0));
    }
}

#[test]
#[cfg(unix)]
fn a_command_is_judged_by_its_exit_status_within_its_timeout() {
    for (script, timeout, result, other) in [
        ("echo any text", "1h", "ok", "error"),
        ("exit 3", "1h", "error", "ok"),
        // A child holds the output open.
        ("sleep 90 & exit 0", "1m", "ok", "error"),
        // The output ends before the command, which then writes more than a pipe holds.
        ("exec >/dev/null; sleep 0.1; head -c 300000 /dev/zero >&2", "1h", "ok", "error"),
        ("sleep 30", "10ms", "error", "ok"),
    ] {
        let keys = format!("command = ['/bin/sh', '-c', '{script}']\ntimeout = '{timeout}'");
        let watched = Watched::with_keys(&keys);
        watched.wait_for_more(result);
        assert_eq!(watched.count(other), Some(0), "{script}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn commands_end_with_their_monitor() {
    for section in ["[canary.write]\ntimeout", "[sources.backup]\ntype = 'command'\ntime_limit"] {
        for is_dropped in [false, true] {
            let file = crate::config_file("commands", "");
            let script = format!("echo $$ >{file:?}; exec sleep 600");
            let text = format!("{section} = '1h'\ncommand = ['/bin/sh', '-c', '{script}']");
            let config = Config::parse(&text).unwrap();
            let builder = Monitor::builder().registry(&Registry::new()).config(config);
            let monitor = builder.process_metrics(false).start_without_listener().unwrap();
            let read = || std::fs::read_to_string(&file).unwrap();
            wait_until("the command to start", || read().ends_with('\n'));
            if is_dropped {
                drop(monitor);
            } else {
                assert!(monitor.stop());
            }
            let process = format!("/proc/{}", read().trim());
            assert!(!std::path::Path::new(&process).exists(), "{section} {is_dropped}");
        }
    }
}

#[test]
fn the_expected_text_decides_for_urls_and_commands() {
    let node = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nalive");
    });
    for request in [
        urls(&[&node]),
        #[cfg(unix)]
        "command = ['/bin/echo', 'alive']\n".to_owned(),
    ] {
        for (text, result, other) in [("live", "ok", "error"), ("dead", "error", "ok")] {
            let watched = Watched::with_keys(&format!("{request}expected_text = '{text}'"));
            watched.wait_for_more(result);
            assert_eq!(watched.count(other), Some(0), "{request}{text}");
        }
    }
}
