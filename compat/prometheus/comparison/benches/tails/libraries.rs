//! The metrics of the workload in each library.

use std::hint::black_box;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

/// `unprepared` and `prepared` are tachometer, without and with `prepare_thread`.
pub const LIBRARIES: [&str; 5] = ["nothing", "prometheus", "drop-in", "unprepared", "prepared"];

/// Records five values in the metrics of the group with the given index.
pub type Step = Arc<dyn Fn(usize, &[u64; 5]) + Send + Sync>;
/// Renders all metrics as text.
pub type Scrape = Box<dyn Fn() + Send>;

/// Registers the metrics with the original `prometheus` crate or with its replacement.
macro_rules! like_prometheus {
    ($prometheus:ident, $groups:expr) => {{
        use $prometheus::*;
        let buckets = exponential_buckets(1e-6, 2.0, 16).unwrap();
        let counters: [_; 8] = std::array::from_fn(|index| {
            register_int_counter_vec!(format!("c{index}_total"), "c", &["group"]).unwrap()
        });
        let histograms: [_; 5] = std::array::from_fn(|index| {
            let name = format!("h{index}_seconds");
            register_histogram_vec!(name, "h", &["group"], buckets.clone()).unwrap()
        });
        let gauges: [_; 2] = std::array::from_fn(|index| {
            register_int_gauge_vec!(format!("g{index}"), "g", &["group"]).unwrap()
        });
        let groups = Vec::from_iter((0..$groups).map(|group| {
            let labels = [group.to_string()];
            (
                counters.each_ref().map(|family| family.with_label_values(&labels)),
                histograms.each_ref().map(|family| family.with_label_values(&labels)),
                gauges.each_ref().map(|family| family.with_label_values(&labels)),
            )
        }));
        let step: Step = Arc::new(move |group, values| {
            let (counters, histograms, gauges) = &groups[group];
            for counter in counters {
                counter.inc();
            }
            for (histogram, &value) in histograms.iter().zip(values) {
                histogram.observe(value as f64 * 1e-9);
            }
            for (gauge, &value) in gauges.iter().zip(values) {
                gauge.set(value as i64);
            }
        });
        let scrape: Scrape =
            Box::new(|| drop(black_box(TextEncoder::new().encode_to_string(&gather()))));
        (step, scrape)
    }};
}

/// Registers `groups` groups of metrics with one of the [`LIBRARIES`].
pub fn register(library: &str, groups: usize) -> (Step, Scrape) {
    match library {
        "nothing" => (Arc::new(|_, _| ()), Box::new(|| ())),
        "prometheus" => like_prometheus!(real14, groups),
        "drop-in" => like_prometheus!(ours14, groups),
        _ => start_monitor(groups),
    }
}

fn start_monitor(groups: usize) -> (Step, Scrape) {
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    std::mem::forget(tachometer::start(address.to_string()).unwrap());
    let register_group = |group: usize| -> ([_; 8], [_; 5], [_; 2]) {
        let scope = tachometer::Registry::global().scope([("group", &*group.to_string())]).unwrap();
        (
            std::array::from_fn(|index| scope.counter(&format!("c{index}_total"), "c").unwrap()),
            std::array::from_fn(|index| scope.histogram(&format!("h{index}"), "h").unwrap()),
            std::array::from_fn(|index| scope.gauge(&format!("g{index}"), "g").unwrap()),
        )
    };
    let groups = Vec::from_iter((0..groups).map(register_group));
    let step: Step = Arc::new(move |group, values| {
        let (counters, histograms, gauges) = &groups[group];
        for counter in counters {
            counter.inc();
        }
        for (histogram, &value) in histograms.iter().zip(values) {
            histogram.record(value);
        }
        for (gauge, &value) in gauges.iter().zip(values) {
            gauge.set(value as f64);
        }
    });
    let scrape: Scrape = Box::new(move || {
        let mut server = TcpStream::connect(address).unwrap();
        let request = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        server.write_all(request).unwrap();
        let mut part = [0; 65_536];
        while server.read(&mut part).unwrap() > 0 {}
    });
    (step, scrape)
}
