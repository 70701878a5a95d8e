//! Tests the features `process`, `push` and `nightly` of the replacement for `prometheus` 0.13.

use ours13::*;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::thread::{self, JoinHandle};

#[test]
#[cfg(target_os = "linux")]
fn the_default_registry_describes_the_process() {
    let mut families = gather();
    families.retain(|family| family.get_name().starts_with("process_"));
    let gauge = |name: &str| {
        let family = families.iter().find(|family| family.get_name() == name).expect(name);
        family.get_metric()[0].get_gauge().get_value()
    };
    assert_eq!(families[0].get_name(), "process_cpu_seconds_total");
    assert_eq!(families[0].get_field_type(), proto::MetricType::COUNTER);
    assert!(gauge("process_threads") >= 1.0);
    assert!((3.0..gauge("process_max_fds")).contains(&gauge("process_open_fds")));
    let resident = gauge("process_resident_memory_bytes");
    assert!((1e5..gauge("process_virtual_memory_bytes")).contains(&resident));
    assert!(gauge("process_start_time_seconds") > 1e9);
}

#[test]
fn each_coarse_timer_records_one_observation() {
    let histogram = Histogram::with_opts(histogram_opts!("t", "Help.")).unwrap();
    histogram.start_coarse_timer().observe_duration();
    histogram.observe_closure_duration_coarse(|| ());
    assert_eq!(histogram.get_sample_count(), 2);
}

/// Starts a server that answers one request with `status`. Returns its address, and a thread that
/// returns the head and body of the request.
fn gateway(status: u16) -> (String, JoinHandle<(String, Vec<u8>)>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = thread::spawn(move || {
        let (mut stream, mut head) = (BufReader::new(listener.accept().unwrap().0), String::new());
        // The head ends with an empty line, which is two bytes long.
        while stream.read_line(&mut head).unwrap() > 2 {}
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
        let mut body = vec![0; length.parse().unwrap()];
        stream.read_exact(&mut body).unwrap();
        write!(stream.get_mut(), "HTTP/1.1 {status} Status\r\ncontent-length: 0\r\n\r\n").unwrap();
        (head, body)
    });
    (address, server)
}

#[test]
fn metrics_are_pushed_to_their_group() {
    let registry = Registry::new();
    let counter = register_int_counter_with_registry!("c", "Help.", registry).unwrap();
    let grouping = || labels! {"instance".to_owned() => "a b".to_owned()};
    let credentials = BasicAuthentication { username: "u".to_owned(), password: "p".to_owned() };

    let (address, server) = gateway(202);
    push_metrics("batch", grouping(), &address, registry.gather(), Some(credentials)).unwrap();
    let (head, body) = server.join().unwrap();
    assert!(head.starts_with("PUT /metrics/job/batch/instance/a%20b HTTP/1.1"), "{head}");
    // `dTpw` is `u:p` in Base64.
    assert!(head.contains("authorization: Basic dTpw") && head.contains(PROTOBUF_FORMAT), "{head}");
    let mut expected = Vec::new();
    ProtobufEncoder::new().encode(&registry.gather(), &mut expected).unwrap();
    assert_eq!(body, expected);

    let (address, server) = gateway(500);
    let failed = push_add_collector("batch", grouping(), &address, vec![Box::new(counter)], None);
    assert!(failed.unwrap_err().to_string().contains("500"));
    assert!(server.join().unwrap().0.starts_with("POST "));

    let refused = push_metrics("a/b", grouping(), &address, Vec::new(), None);
    assert!(refused.unwrap_err().to_string().contains("contains a '/'"));
}
