//! Pushes that have separate series only for the worst groups, while the set of those groups
//! changes.

use super::{Process, groups, parse, samples_named};
use std::net::UdpSocket;
use std::time::Duration;
use tachometer::push::TargetStatus;
use tachometer::{Pusher, Target, TextEncoder, Worst};
use test_support::loopback::{uninterrupted, wait_until};
use test_support::prometheus::server::Prometheus;
use test_support::push::fake::FakeServer;
use test_support::push::fixture::with_short_intervals;
use test_support::servers::{http_request, percent_encoded};

/// The time between steps, in seconds.
const INTERVAL: u64 = 15;
const GROUPS: u64 = 20;
/// The total number of jobs of all groups in one step. Group `n` has `n` jobs.
const JOBS: u64 = GROUPS * (GROUPS + 1) / 2;

fn start(time: Duration) -> Process {
    Process::start_at(Worst::new("group", 3).by("lag").hold(Duration::from_secs(60)), time)
}

/// Pushes one snapshot per step, and calls `receive` after each push. The group with the largest
/// lag changes every fourth step. The last group is unregistered at each step, and a new group
/// takes its place.
fn push(
    process: &Process,
    targets: impl IntoIterator<Item = Target>,
    steps: u64,
    mut receive: impl FnMut(),
) {
    let mut pusher = Pusher::builder(&process.engine);
    for (index, target) in targets.into_iter().enumerate() {
        pusher = pusher.target(index.to_string(), with_short_intervals(target));
    }
    let pusher = pusher.start().unwrap();
    for step in 1..=steps {
        for group in 1..=GROUPS {
            let scope = process.group(if group == GROUPS { 100 + step } else { group });
            scope.counter("jobs_total", "Jobs.").unwrap().add(group);
            scope.histogram("size", "Sizes.").unwrap().record(group);
            let is_slow = group == 1 + step / 4 * 7 % (GROUPS - 1);
            scope.gauge("lag", "Lag.").unwrap().set(if is_slow { 100.0 } else { 1.0 });
            if group == GROUPS {
                scope.unregister();
            }
        }
        process.clock.advance(Duration::from_secs(INTERVAL));
        let sent: Vec<u64> = pusher.status().iter().map(|status| status.sent).collect();
        process.engine.refresh();
        let is_sent = |(now, before): (&TargetStatus, &u64)| now.sent > *before && now.waiting == 0;
        wait_until("the push of a step", || pusher.status().iter().zip(&sent).all(is_sent));
        receive();
    }
}

#[test]
fn targets_of_totals_and_of_increases_get_every_update_once() {
    const STEPS: u64 = 40;
    let process = start(Duration::from_secs(1_700_000_000));
    // The HTTP target receives totals, and the StatsD target receives increases.
    let totals = FakeServer::always_ok("127.0.0.1:0");
    let increases = UdpSocket::bind("127.0.0.1:0").unwrap();
    increases.set_nonblocking(true).unwrap();
    let targets = [
        Target::http(totals.url(), TextEncoder::new()),
        Target::statsd(increases.local_addr().unwrap().to_string()),
    ];
    let (mut jobs, mut expected, mut buffer) = (0, 0, [0; 65_536]);
    push(&process, targets, STEPS, || {
        expected += JOBS;
        wait_until("the increases of a step", || {
            while let Ok(len) = uninterrupted(|| increases.recv(&mut buffer)) {
                let lines = std::str::from_utf8(&buffer[..len]).unwrap().lines();
                for rest in lines.filter_map(|line| line.strip_prefix("jobs_total:")) {
                    jobs += rest.split('|').next().unwrap().parse::<u64>().unwrap();
                }
            }
            jobs >= expected
        });
        assert_eq!(jobs, expected);
    });

    let scrapes: Vec<_> = totals.requests().iter().map(|request| parse(&request.body)).collect();
    for (step, scrape) in (1..=STEPS).zip(&scrapes) {
        for name in ["jobs_total", "size_sum"] {
            assert_eq!(
                samples_named(scrape, name).map(|(_, value)| value).sum::<f64>(),
                (step * JOBS) as f64
            );
        }
        assert_eq!(groups(scrape, "lag").len(), 3, "{scrape:?}");
    }
    // The final values of groups that have left the selection are in a series that is labelled
    // `remainder="until <Unix time>"`.
    assert!(scrapes[STEPS as usize - 1].keys().any(|series| series.contains("until")));
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_computes_the_true_totals_and_rates() {
    const STEPS: u64 = 120;
    let prometheus = Prometheus::with_arguments(None, &["--web.enable-remote-write-receiver"]);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let start_seconds = now - (STEPS + 4) * INTERVAL;
    let process = start(Duration::from_secs(start_seconds));
    let target = Target::remote_write(format!("http://{}/api/v1/write", prometheus.address()));
    push(&process, [target.classic_histograms(true)], STEPS, || {});

    // Returns a query's values from the tenth step to the second-to-last step.
    let range = |query: &str| -> Vec<f64> {
        let (start, end) = (start_seconds + 10 * INTERVAL, start_seconds + (STEPS - 1) * INTERVAL);
        let query = percent_encoded(query);
        let path =
            format!("/api/v1/query_range?query={query}&start={start}&end={end}&step={INTERVAL}");
        let (_, body) = http_request(prometheus.address(), "GET", &path, "", b"").unwrap();
        let body: serde_json::Value = serde_json::from_str(&body).unwrap();
        let values = body["data"]["result"][0]["values"].as_array().expect(&query);
        assert_eq!(values.len() as u64, STEPS - 10);
        values.iter().map(|pair| pair[1].as_str().unwrap().parse().unwrap()).collect()
    };
    // The selection must have changed often for the checks below to mean anything.
    let selected = range("count(count by (group) (last_over_time(jobs_total[1h])))");
    assert!(selected[selected.len() - 1] >= 15.0, "{selected:?}");
    let rate = JOBS as f64 / INTERVAL as f64;
    for name in ["jobs_total", "size_sum"] {
        let totals: Vec<_> = (10..STEPS).map(|step| (step * JOBS) as f64).collect();
        assert_eq!(range(&format!("sum({name})")), totals);
        let max_error = |query: String| {
            range(&query).iter().map(|found| (found / rate - 1.0).abs()).fold(0.0, f64::max)
        };
        assert!(max_error(format!("sum(irate({name}[20s]))")) < 1e-9);
        // At each end of a series, `rate` extrapolates by up to one interval, which is an eighth of
        // this window. Two groups can end in one window, and each has under a tenth of the jobs.
        // The relative error is therefore below 2 * 0.1 / 8.
        let error = max_error(format!("sum(rate({name}[2m]))"));
        println!("the largest error of the rate of {name} is {:.2} %", 100.0 * error);
        assert!(error < 2.0 * 0.1 / 8.0, "{error}");
    }
}
