//! The totals that StatsD servers compute from deltas match the recorded values. The servers are
//! modelled here, based on their source code:
//!
//! - the Datadog Agent at 095bb38e: `comp/dogstatsd/server/impl/parse.go`,
//!   `pkg/metrics/{counter,gauge,histogram}.go`;
//! - Telegraf at 010e2320: `plugins/inputs/statsd/{statsd,running_stats}.go`;
//! - statsd 0.10: `stats.js`, `lib/process_metrics.js`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::{
    Encoder, Engine, FamilyOf, ManualClock, Registry, Snapshot, StatsdEncoder, Unit, Value, limits,
};
use test_support::servers::{EDGE_CASE_LABEL_VALUES, edge_case_registry};
use test_support::{manual_engine, manual_engine_with_clock};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Server {
    /// The Datadog Agent.
    #[default]
    Agent,
    /// Telegraf with the setting `datadog_extensions`.
    Telegraf,
    /// The original statsd.
    Statsd,
}

impl Server {
    const ALL: [Server; 3] = [Server::Agent, Server::Telegraf, Server::Statsd];

    /// Returns the recommended encoder for this server.
    fn encoder(self) -> StatsdEncoder {
        match self {
            Server::Agent => StatsdEncoder::new(),
            Server::Telegraf => StatsdEncoder::new().whole_counters(),
            Server::Statsd => StatsdEncoder::plain(),
        }
    }
}

/// A server's aggregated state, by name and tags.
#[derive(Default)]
struct Receiver {
    server: Server,
    counters: BTreeMap<String, f64>,
    gauges: BTreeMap<String, f64>,
    /// Values and their counts.
    histograms: BTreeMap<String, Vec<(f64, u64)>>,
    /// The number of lines received.
    lines: usize,
}

impl Receiver {
    fn new(server: Server) -> Receiver {
        Receiver { server, ..Receiver::default() }
    }

    fn receive(&mut self, datagram: &[u8]) {
        let text = std::str::from_utf8(datagram).unwrap();
        assert!(!text.is_empty() && !text.ends_with('\n'));
        for line in text.lines() {
            self.receive_line(line);
        }
    }

    fn receive_line(&mut self, line: &str) {
        self.lines += 1;
        let (name, rest) = line.split_once(':').unwrap_or_else(|| panic!("{line:?}"));
        let mut parts = rest.split('|');
        let (value, kind) = (parts.next().unwrap(), parts.next().unwrap());
        let (mut rate, mut tags) = (1.0, String::new());
        for part in parts {
            match part.split_at(1) {
                ("@", digits) => {
                    assert!(digits.bytes().all(|b| b.is_ascii_digit() || b == b'.'), "{line:?}");
                    rate = digits.parse().unwrap();
                }
                ("#", tag_list) => tags = tag_list.to_owned(),
                _ => panic!("{line:?}"),
            }
        }
        assert!(self.server != Server::Statsd || tags.is_empty(), "{line:?}");
        for tag in tags.split(',').filter(|tag| !tag.is_empty()) {
            assert!(tag.split_once(':').is_some_and(|(k, v)| !k.is_empty() && !v.is_empty()));
        }
        let has_sign = value.starts_with(['+', '-']);
        let key = if tags.is_empty() { name.to_owned() } else { format!("{name}#{tags}") };
        let value: f64 = value.parse().unwrap_or_else(|_| panic!("{line:?}"));
        match (kind, self.server) {
            // Telegraf truncates both before and after it applies the rate.
            ("c", Server::Telegraf) => {
                *self.counters.entry(key).or_default() += (value.trunc() / rate).trunc();
            }
            ("c", _) => *self.counters.entry(key).or_default() += value / rate,
            ("g", Server::Telegraf | Server::Statsd) if has_sign => {
                *self.gauges.entry(key).or_default() += value;
            }
            ("g", _) => _ = self.gauges.insert(key, value),
            ("h" | "d" | "ms", _) => {
                assert!(!has_sign, "Telegraf rejects signed values: {line:?}");
                // Some servers round `1 / rate` and others truncate it, so the results must agree.
                assert_eq!((1.0 / rate) as u64, (1.0f64 / rate).round() as u64);
                self.histograms.entry(key).or_default().push((value, (1.0 / rate) as u64));
            }
            _ => panic!("{line:?}"),
        }
    }
}

/// Sends one delta, and acknowledges it. Returns the number of datagrams.
fn send(encoder: &mut StatsdEncoder, engine: &Engine, receiver: &mut Receiver) -> usize {
    let snapshot = engine.refresh();
    let payload = encoder.to_vec(&snapshot);
    let mut datagrams = 0;
    for datagram in encoder.datagrams(&payload) {
        receiver.receive(datagram);
        datagrams += 1;
    }
    encoder.acknowledge(&snapshot);
    datagrams
}

#[test]
fn lines_match_the_documented_format() {
    let snapshot = manual_engine(&edge_case_registry()).refresh();
    let payload = String::from_utf8(StatsdEncoder::new().to_vec(&snapshot)).unwrap();
    // The values are those that `edge_case_registry` records. The last line has the midpoint of the
    // bucket that holds `u64::MAX`.
    for line in [
        "odd_total:1|c|#odd:plain",
        "odd_total:3|c|#odd:a_b=c d",
        "odd_total:6|c|#odd:a_line",
        "odd_total:9|c|#odd:~tilde;semi%25:colon_pipe#hash@at",
        "odd_total:201|c",
        "reserved_total:7|c|#name:n,time:t,value:v",
        "huge_total:18446744073709551615|c",
        "low:0|g\nlow:-9223372036854775808|g",
        "spent_seconds_total:2.500000001|c",
        "vast:1.5e300|g",
        "minus:0|g\nminus:-1.25|g",
        "size:0|h",
        "size:18410715276690587647|h",
    ] {
        assert!(payload.contains(&format!("{line}\n")), "{line}\n{payload}");
    }
    assert!(
        !payload.contains("nan") && !payload.contains("infinite") && !payload.contains("empty")
    );
    let plain = String::from_utf8(StatsdEncoder::plain().to_vec(&snapshot)).unwrap();
    for line in [
        "odd_total.odd.plain:1|c",
        "odd_total.odd._api_v1_a_b:2|c",
        "odd_total.odd._n_c_d___:8|c",
        "low:0|g\nlow:-9223372036854775808|g",
        "negative:0|g\nnegative:-17|g",
        "size:11|ms",
    ] {
        assert!(plain.contains(&format!("{line}\n")), "{line}\n{plain}");
    }
    assert!(!plain.contains('#'));
    let distributions = StatsdEncoder::new().distributions().to_vec(&snapshot);
    assert!(String::from_utf8(distributions).unwrap().contains("size:11|d\n"));
}

#[test]
fn unusual_labels_never_merge_two_series() {
    for server in Server::ALL {
        let (mut receiver, mut encoder) = (Receiver::new(server), server.encoder());
        send(&mut encoder, &manual_engine(&edge_case_registry()), &mut receiver);
        let odd = receiver.counters.iter().filter(|(name, _)| name.starts_with("odd_total"));
        let mut counts: Vec<_> = odd.map(|(_, count)| *count as u64).collect();
        counts.sort();
        // The series labelled with `EDGE_CASE_LABEL_VALUES` have the counts 1, 2 and so on. The
        // unlabelled series has the count 201.
        let expected: Vec<_> = (1..=EDGE_CASE_LABEL_VALUES.len() as u64).chain([201]).collect();
        assert_eq!(counts, expected);
        assert_eq!(receiver.gauges["negative"], -17.0);
        assert_eq!(receiver.gauges["minus"], -1.25);
    }
}

#[test]
fn a_send_that_failed_loses_nothing_and_counts_nothing_twice() {
    let registry = Registry::new();
    let requests = registry.counter("requests_total", "Requests.").unwrap();
    let sizes = registry.histogram("size", "Sizes.").unwrap();
    let engine = manual_engine(&registry);
    let (mut encoder, mut receiver) = (StatsdEncoder::new(), Receiver::default());
    for round in 1..=20u64 {
        requests.add(round);
        sizes.record_n(round, round);
        if round % 3 == 0 {
            // Encoded, but never delivered.
            let lost = encoder.to_vec(&engine.refresh());
            assert!(lost.starts_with(b"requests_total:"));
        } else {
            send(&mut encoder, &engine, &mut receiver);
        }
    }
    send(&mut encoder, &engine, &mut receiver);
    // 210 is the sum of 1 to 20.
    assert_eq!(receiver.counters["requests_total"], 210.0);
    let mut values = BTreeMap::<u64, u64>::new();
    for &(value, count) in &receiver.histograms["size"] {
        *values.entry(value as u64).or_default() += count;
    }
    assert!(values.into_iter().eq((1..=20).map(|round| (round, round))), "small values are exact");
    // Nothing is sent if nothing changed.
    let lines = receiver.lines;
    assert_eq!(send(&mut encoder, &engine, &mut receiver), 0);
    assert_eq!(receiver.lines, lines);
}

/// Each delta is a fraction of a second, which Telegraf would truncate to zero.
#[test]
fn fractional_seconds_are_not_lost() {
    for server in Server::ALL {
        let registry = Registry::new();
        let metric = registry.metric("busy_seconds_total", "Busy.").unit(Unit::Nanoseconds);
        let busy = metric.counter().unwrap();
        let engine = manual_engine(&registry);
        let (mut receiver, mut encoder) = (Receiver::new(server), server.encoder());
        for _ in 0..10 {
            busy.add(400_000_000);
            send(&mut encoder, &engine, &mut receiver);
        }
        let seconds = receiver.counters["busy_seconds_total"];
        assert!((seconds - 4.0).abs() < 1e-9, "{server:?}: {seconds}");
    }
}

/// Telegraf keeps 1,000 values, and each further value replaces a random one. The values that
/// remain must still be spread over the whole distribution.
#[test]
fn percentiles_survive_telegraf_sampling() {
    const VALUES: u64 = 5_000;
    for server in [Server::Telegraf, Server::Statsd] {
        let registry = Registry::new();
        let sizes = registry.histogram("size", "Sizes.").unwrap();
        // The values span two decades, evenly spaced on a logarithmic scale.
        let value = |rank: f64| 1_000.0 * 100f64.powf(rank);
        for at in 0..VALUES {
            sizes.record(value(at as f64 / VALUES as f64) as u64);
        }
        let mut receiver = Receiver::new(server);
        send(&mut server.encoder(), &manual_engine(&registry), &mut receiver);
        let (mut kept, mut random) = (Vec::new(), 1u64);
        for &(value, count) in &receiver.histograms["size"] {
            for _ in 0..count {
                // A linear congruential generator, whose high bits are the most random.
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                match kept.len() {
                    1_000 => kept[(random >> 33) as usize % 1_000] = value,
                    _ => kept.push(value),
                }
            }
        }
        kept.sort_by(f64::total_cmp);
        for q in [0.1, 0.5, 0.9] {
            let rank = (kept[(q * 1_000.0) as usize] / 1_000.0).log(100.0);
            assert!((rank - q).abs() < 0.1, "{server:?}, {q}: the value of {rank}");
        }
    }
}

#[test]
fn totals_are_correct_when_series_expire_and_restart() {
    let registry = Registry::new();
    let metric = registry.metric("requests_total", "Requests.");
    let metric = metric.expire_after(Duration::from_secs(10));
    let family: FamilyOf<tachometer::Counter, [String; 1]> =
        metric.keys(["path"]).family_of().unwrap();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = manual_engine_with_clock(&registry, &clock);
    let (mut encoder, mut receiver) = (StatsdEncoder::new(), Receiver::default());
    let mut sent = BTreeMap::<String, u64>::new();
    for round in 0..30u64 {
        // The paths take turns being idle past their expiry, and new paths appear over time.
        for path in (0..6).filter(|path| (round / 4) % 3 == path % 3 || round > 4 * path) {
            let path = format!("/{path}");
            family.at([&*path]).add(round + 1);
            *sent.entry(path).or_default() += round + 1;
        }
        clock.advance(Duration::from_secs(4));
        send(&mut encoder, &engine, &mut receiver);
    }
    for (path, count) in sent {
        assert_eq!(receiver.counters[&format!("requests_total#path:{path}")], count as f64);
    }
}

#[test]
fn a_histogram_keeps_its_count_and_its_shape() {
    use Server::{Agent, Statsd};
    for (server, decades) in [(Agent, 1), (Agent, 3), (Statsd, 3), (Agent, 9), (Agent, 15)] {
        let registry = Registry::new();
        let metric = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
        let histogram = metric.histogram().unwrap();
        let engine = manual_engine(&registry);
        let (mut receiver, mut encoder) = (Receiver::new(server), server.encoder());
        for round in 0..3 {
            for step in 0..20_000u32 {
                let power = f64::from(step) / 20_000.0 * f64::from(decades);
                histogram.record((1_000.0 * 10f64.powf(power)) as u64 * (round + 1));
            }
            let lines_before = receiver.lines;
            send(&mut encoder, &engine, &mut receiver);
            assert!(receiver.lines - lines_before <= limits::MAX_STATSD_LINES);
        }
        let cumulative = engine.refresh().histogram("wait_seconds").unwrap();
        // Plain StatsD timers are in milliseconds, and DogStatsD histograms are in seconds.
        let divisor = if server == Statsd { 1e6 } else { 1e9 };
        let mut values = receiver.histograms["wait_seconds"].clone();
        values.sort_by(|a, b| a.0.total_cmp(&b.0));
        let count: u64 = values.iter().map(|(_, count)| count).sum();
        assert_eq!(count, cumulative.count());
        let sum: f64 = values.iter().map(|(value, count)| value * *count as f64).sum();
        let exact = cumulative.sum() as f64 / divisor;
        assert!((sum - exact).abs() <= 0.004 * exact, "{decades} decades: {sum}, not {exact}");
        // The allowed relative error, by number of decades. It grows with the range, because more
        // buckets are merged.
        let error = [(1, 0.02), (3, 0.05), (9, 0.2), (15, 0.5)];
        let error = error.iter().find(|(max_decades, _)| decades <= *max_decades).unwrap().1;
        for q in [0.1, 0.5, 0.9, 0.99] {
            let rank = (q * count as f64).ceil() as u64;
            let mut below = 0;
            let sent = values.iter().find(|(_, count)| {
                below += count;
                below >= rank
            });
            let sent = sent.unwrap().0;
            let exact = cumulative.quantile(q).unwrap() as f64 / divisor;
            assert!((sent - exact).abs() <= error * exact, "{decades}, {q}: {sent}, not {exact}");
        }
    }
}

/// statsd computes a timer's count from the rates, but its mean and percentiles from the unweighted
/// lines.
#[test]
fn a_plain_statsd_timer_keeps_the_mean_and_percentiles() {
    for values in [10, 1_000, 1_000_003u64] {
        let registry = Registry::new();
        let metric = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
        let wait = metric.histogram().unwrap();
        // Most values are about a millisecond. One in fifty is a hundred times as long.
        for at in 0..values {
            wait.record(if at % 50 == 7 { 100_000_000 } else { 1_000_000 + at % 1_000 * 100 });
        }
        let snapshot = manual_engine(&registry).refresh();
        let cumulative = snapshot.histogram("wait_seconds").unwrap();
        let payload = String::from_utf8(StatsdEncoder::plain().to_vec(&snapshot)).unwrap();
        let (mut timers, mut count) = (Vec::new(), 0.0);
        for line in payload.lines() {
            let parts: Vec<&str> = line.split([':', '|']).collect();
            timers.push(parts[1].parse::<f64>().unwrap());
            let rate = parts.get(3).map_or(1.0, |rate| rate[1..].parse::<f64>().unwrap());
            count += 1.0 / rate;
        }
        assert_eq!(count.round() as u64, values);
        let is_close = |value: f64, expected: f64| (value / expected - 1.0).abs() < 0.02;
        let mean = timers.iter().sum::<f64>() / timers.len() as f64;
        assert!(is_close(mean, cumulative.sum() as f64 / values as f64 / 1e6), "{mean}");
        timers.sort_by(f64::total_cmp);
        for q in [0.5, 0.9] {
            let upper = timers[(q * timers.len() as f64).round() as usize - 1];
            assert!(is_close(upper, cumulative.quantile(q).unwrap() as f64 / 1e6), "{q}: {upper}");
        }
    }
}

#[test]
fn datagrams_respect_the_limit_and_keep_lines_whole() {
    let registry = edge_case_registry();
    for index in 0..100 {
        let metric = registry.metric("more", "More.").label("index", format!("{index}"));
        metric.up_down_counter().unwrap().add(-index);
    }
    let long = registry.metric("n".repeat(limits::MAX_NAME_BYTES), "Long.");
    let long = long.label("l", "x".repeat(limits::MAX_LABEL_VALUE_BYTES));
    long.gauge().unwrap().set(-f64::MAX / 3.0);
    let snapshot = manual_engine(&registry).refresh();
    for limit in [limits::MIN_STATSD_DATAGRAM_BYTES, limits::STATSD_DATAGRAM_BYTES, 8_000] {
        for encoder in [StatsdEncoder::new(), StatsdEncoder::plain()] {
            let mut encoder = encoder.datagram_bytes(limit).unwrap();
            let payload = encoder.to_vec(&snapshot);
            let datagrams: Vec<_> = encoder.datagrams(&payload).collect();
            assert!(datagrams.iter().all(|datagram| datagram.len() <= limit));
            let mut rejoined = datagrams.join(&b'\n');
            rejoined.push(b'\n');
            assert_eq!(rejoined, payload, "nothing is lost or split");
            let ends_with_reset = |datagram: &&[u8]| datagram.ends_with(b":0|g");
            let splits_negative_gauge =
                |pair: &[&[u8]]| ends_with_reset(&pair[0]) && pair[1].starts_with(b"more.index");
            assert!(
                !datagrams.windows(2).any(splits_negative_gauge),
                "the reset of a negative gauge was separated from its value"
            );
        }
    }
    let error = StatsdEncoder::new().datagram_bytes(100).unwrap_err().to_string();
    assert_eq!(error, "setting datagram_bytes: 100 is below the minimum of 512");
}

#[test]
fn a_delta_has_only_the_changes_since_the_acknowledged_snapshot() {
    let registry = edge_case_registry();
    let engine = manual_engine(&registry);
    let (mut encoder, mut receiver) = (StatsdEncoder::new(), Receiver::default());
    let acknowledged = engine.refresh();
    encoder.acknowledge(&acknowledged);
    registry.counter("large_total", "At the end of i64.").unwrap().add(5);
    registry.counter("late_total", "A late one.").unwrap().add(3);
    registry.histogram("empty", "Nothing.").unwrap().record_n(77, 1_000_000);
    send(&mut encoder, &engine, &mut receiver);
    let names: BTreeSet<_> = receiver.counters.keys().map(String::as_str).collect();
    assert_eq!(names, BTreeSet::from(["large_total", "late_total"]));
    assert_eq!(receiver.counters["large_total"], 5.0);
    assert_eq!(receiver.histograms.len(), 1);
    assert_eq!(receiver.histograms["empty"], [(77.0, 1_000_000)]);
    let gauge_count = |snapshot: &Snapshot| {
        let is_sent_as_gauge = |value| match value {
            Value::UpDownCounter(_) => true,
            Value::Gauge(value) => value.is_finite(),
            _ => false,
        };
        snapshot.series().filter(|series| is_sent_as_gauge(series.value)).count()
    };
    assert_eq!(receiver.gauges.len(), gauge_count(&acknowledged), "gauges are always sent");
}
