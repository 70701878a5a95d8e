//! Fuzzes HTTP requests. No request may cause a panic, and a naive implementation checks the
//! response's series, format and compression. Whether a network contains an address is checked by
//! comparing their prefixes bit by bit.

use arbitrary::Arbitrary;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::OnceLock;
use tachometer::rules::RuleManager;
use tachometer::serve::{Answer, Network, Responder};
use tachometer::{Encoder, Engine, History, Listener, ManualClock, Registry, Sink, Snapshot};

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Input {
    raw: RawRequest,
    filter: Filter,
    ranges: Vec<Range>,
    /// The entries of `Accept-Encoding`: an index into `CODINGS`, and a weight in thousandths.
    codings: Vec<(u8, u16)>,
    /// Whether to use IPv6, the network address, the prefix length, and an address to test.
    networks: Vec<(bool, u128, u8, u128)>,
}

/// An arbitrary request, which may be malformed.
#[derive(Arbitrary, Debug)]
struct RawRequest {
    method: u8,
    path: u8,
    query: String,
    headers: Vec<(u8, Vec<u8>)>,
    network: String,
}

/// The query parameters that select series.
#[derive(Arbitrary, Debug)]
struct Filter {
    names: Vec<u8>,
    labels: Vec<(u8, u8)>,
    /// A bit mask of the bytes to percent-encode unnecessarily.
    encoded: u64,
}

/// A media range, and its weight in thousandths.
#[derive(Arbitrary, Debug)]
struct Range {
    index: u8,
    weight: u16,
}

const NAMES: [&str; 4] = ["a_total", "b_total", "ab_total", "none"];
const KEYS: [&str; 3] = ["peer", "zone", "none"];
const VALUES: [&str; 4] = ["", "a b", "ü&=+%", "x"];
const CUSTOM_TYPE: &str = "application/x-own";
const CODINGS: [&str; 5] = ["identity", "gzip", "zstd", "br", "*"];

/// A custom encoder with one series per line, unlike any built-in format.
#[derive(Debug)]
struct CustomEncoder;

impl Encoder for CustomEncoder {
    fn content_type(&self) -> &str {
        CUSTOM_TYPE
    }

    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> std::io::Result<()> {
        for series in snapshot.series() {
            let (name, labels) = (&*series.definition.name, series.labels);
            sink.buffer.extend_from_slice(format!("{name} {labels:?}\n").as_bytes());
        }
        Ok(())
    }
}

fn fixture() -> &'static (Registry, Engine, Responder, RuleManager) {
    static FIXTURE: OnceLock<(Registry, Engine, Responder, RuleManager)> = OnceLock::new();
    FIXTURE.get_or_init(|| {
        let registry = Registry::new();
        for name in &NAMES[..3] {
            for peer in VALUES {
                for zone in VALUES {
                    let metric = registry.metric(*name, "Help.").label("peer", peer);
                    metric.label("zone", zone).counter().expect("they are all different");
                }
            }
        }
        let clock = ManualClock::at(std::time::Duration::ZERO);
        let engine = Engine::builder().registry(&registry).manual(&clock);
        let engine = engine.start().expect("a registry of its own");
        let history = History::builder().start(&engine).expect("a history");
        let manager = RuleManager::builder().start(&engine, &history).expect("rules");
        let builder =
            Listener::builder().format(CUSTOM_TYPE, || Box::new(CustomEncoder)).rules(&manager);
        let responder = builder.responder(&engine).expect("valid settings");
        (registry, engine, responder, manager)
    })
}

/// Runs an input against the oracle.
pub fn run(input: &Input) {
    check_raw_request(&input.raw);
    check_filter(&input.filter);
    check_content_type(&input.ranges);
    check_content_encoding(&input.codings);
    for network in &input.networks {
        check_network(network);
    }
}

fn get(target: &str, headers: &[(&str, &[u8])]) -> Answer {
    fixture().2.respond("GET", target, headers.iter().copied())
}

fn check_raw_request(raw: &RawRequest) {
    let method = ["GET", "HEAD", "POST", ""][usize::from(raw.method % 4)];
    let path =
        ["/metrics", "/", "/health", "/stats", "", "http://h/metrics", "//", "*", "/api/v1/events"];
    let path = path[usize::from(raw.path % 9)];
    let names = ["Accept", "accept-encoding", "Authorization", "Last-Event-ID"];
    let headers = raw.headers.iter().map(|(name, value)| (names[usize::from(name % 4)], &**value));
    let answer = fixture().2.respond(method, &format!("{path}?{}", raw.query), headers);
    assert!([200, 400, 404, 405, 406, 501].contains(&answer.status()), "{}", answer.status());
    // Event streams need a server that keeps connections open.
    assert!(answer.status() != 501 || path == "/api/v1/events");
    assert!(answer.headers().all(|(_, value)| !value.contains(['\r', '\n'])));
    if let Ok(network) = raw.network.parse::<Network>() {
        assert_eq!(network.to_string().parse(), Ok(network));
    }
}

fn check_filter(filter: &Filter) {
    let mut position = 0;
    let mut encoded = |text: &str| -> String {
        let encode = |char: u8| {
            position += 1;
            let is_unreserved = char.is_ascii_alphanumeric() || b"_[]".contains(&char);
            if is_unreserved && filter.encoded >> (position % 64) & 1 == 0 {
                char::from(char).to_string()
            } else {
                format!("%{char:02X}")
            }
        };
        text.bytes().map(encode).collect()
    };
    let names: Vec<_> = filter.names.iter().take(20).map(|at| NAMES[usize::from(at % 4)]).collect();
    let label =
        |(key, value): &(u8, u8)| (KEYS[usize::from(key % 3)], VALUES[usize::from(value % 4)]);
    let labels: Vec<_> = filter.labels.iter().take(20).map(label).collect();
    let mut query = String::from("refresh=0");
    for name in &names {
        query += &format!("&{}={}", encoded("name[]"), encoded(name));
    }
    for (key, value) in &labels {
        query += &format!("&{}={}", encoded(&format!("label[{key}]")), encoded(value));
    }
    let answer = get(&format!("/metrics?{query}"), &[("accept", CUSTOM_TYPE.as_bytes())]);
    assert_eq!(answer.status(), 200, "{query}");
    let passes_label_filter = |key: &str, actual: Option<&str>| {
        let mut wanted = labels.iter().filter(|(wanted, _)| *wanted == key).peekable();
        wanted.peek().is_none() || wanted.any(|(_, value)| *value == actual.unwrap_or_default())
    };
    let mut expected = String::new();
    for series in fixture().1.snapshot().series() {
        let (name, labels) = (&*series.definition.name, series.labels);
        let named = names.is_empty() || names.contains(&name);
        if named && KEYS.iter().all(|key| passes_label_filter(key, series.label(key))) {
            expected += &format!("{name} {labels:?}\n");
        }
    }
    assert_eq!(String::from_utf8_lossy(answer.body()), expected, "{query}");
}

/// Reduces `weight` to at most 1,000 thousandths, and returns it with its text as a `q` value.
fn weight_text(weight: u16) -> (u16, String) {
    let weight = weight % 1_001;
    (weight, format!("{}.{:03}", weight / 1_000, weight % 1_000))
}

/// Checks the choice between the text and custom formats. Each format takes its weight from the
/// most specific media range that matches it, and the higher weight must win.
fn check_content_type(ranges: &[Range]) {
    const RANGES: [&str; 6] =
        ["text/plain", CUSTOM_TYPE, "text/*", "application/*", "*/*", "text/plain;version=1"];
    let mut accept = Vec::new();
    // Per format: the specificity and weight of the best matching range.
    let mut best = [(-1, 0); 2];
    for range in ranges.iter().take(20) {
        let index = usize::from(range.index % 6);
        let (weight, text) = weight_text(range.weight);
        accept.push(format!("{};q={text}", RANGES[index]));
        for (format, best) in best.iter_mut().enumerate() {
            // Format 0 is text and format 1 is the custom format. An exact type is the most
            // specific, followed by `type/*` and then `*/*`.
            let specificity = match (index, format) {
                (0, 0) | (1, 1) => 2,
                (2, 0) | (3, 1) => 1,
                (4, _) => 0,
                _ => continue,
            };
            *best = (*best).max((specificity, weight));
        }
    }
    // A wildcard can also select one of the other formats.
    let answer = get("/metrics?refresh=0", &[("Accept", accept.join(", ").as_bytes())]);
    let content_type_header =
        answer.headers().find(|(name, _)| *name == "Content-Type").expect("one").1;
    let weights = best.map(|(_, weight)| weight);
    match content_type_header {
        CUSTOM_TYPE => assert!(weights[1] > 0 && weights[1] >= weights[0], "{accept:?}"),
        text if text.starts_with("text/plain") => assert!(weights[0] >= weights[1], "{accept:?}"),
        _ => {}
    }
}

/// The response must use the encoding with the highest weight, or be a 406 if none is acceptable.
fn check_content_encoding(codings: &[(u8, u16)]) {
    let mut accept = Vec::new();
    let mut weights = [None; CODINGS.len()];
    for (index, weight) in codings.iter().take(8) {
        let index = usize::from(*index) % CODINGS.len();
        let (weight, text) = weight_text(*weight);
        accept.push(format!("{};q={text}", CODINGS[index]));
        // The first occurrence wins.
        weights[index].get_or_insert(weight);
    }
    let answer = get("/metrics?refresh=0", &[("accept-encoding", accept.join(",").as_bytes())]);
    let [identity, gzip, zstd, _, others] = weights;
    // Unlisted encodings are unacceptable, except for `identity`, which is the fallback.
    let compressed = [gzip, zstd].map(|weight| weight.or(others).unwrap_or(0));
    let best = compressed.into_iter().max().unwrap_or(0);
    let identity_weight = identity.or(others);
    let coding = answer.headers().find(|(name, _)| *name == "Content-Encoding");
    let is_correct = match (answer.status(), coding.map(|header| header.1)) {
        (406, _) => best == 0 && identity_weight == Some(0),
        (200, None) => identity_weight != Some(0) && identity_weight.unwrap_or(0) >= best,
        (200, Some("gzip")) => {
            compressed[0] > 0 && compressed[0] >= best.max(identity_weight.unwrap_or(0))
        }
        (200, Some("zstd")) => {
            compressed[1] > 0 && compressed[1] >= best.max(identity_weight.unwrap_or(0))
        }
        _ => false,
    };
    assert!(is_correct, "{} {coding:?} for {accept:?}", answer.status());
}

fn check_network(&(is_ipv6, address, prefix, probe): &(bool, u128, u8, u128)) {
    let ip = |bits: u128| {
        if is_ipv6 {
            IpAddr::from(Ipv6Addr::from(bits))
        } else {
            IpAddr::from(Ipv4Addr::from(bits as u32))
        }
    };
    let width = if is_ipv6 { 128 } else { 32 };
    let (address, probe) = (ip(address), ip(probe));
    // Skip IPv4-mapped IPv6 addresses, which follow different rules.
    if address != address.to_canonical() || probe != probe.to_canonical() {
        return;
    }
    let bits = |address: IpAddr| -> Vec<bool> {
        let octets = match address {
            IpAddr::V4(v4) => v4.octets().to_vec(),
            IpAddr::V6(v6) => v6.octets().to_vec(),
        };
        octets.iter().flat_map(|octet| (0..8).rev().map(move |at| octet >> at & 1 == 1)).collect()
    };
    let prefix = usize::from(prefix) % (width + 1);
    let parsed = format!("{address}/{prefix}").parse::<Network>();
    if bits(address)[prefix..].contains(&true) {
        // The error suggests the intended network.
        let error = parsed.expect_err("bits after the prefix").to_string();
        let suggested = error.rsplit(' ').next().expect("a word").parse::<Network>();
        let contained = suggested.expect("the suggestion is a network").contains(address);
        return assert!(contained, "{error}");
    }
    let contained = bits(probe)[..prefix] == bits(address)[..prefix];
    assert_eq!(parsed.expect("a network").contains(probe), contained, "{address}/{prefix} {probe}");
}
