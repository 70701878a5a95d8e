//! Fuzzes HTTP requests. No request may cause a panic, and a naive implementation checks the
//! response's series, format and compression. The target also checks `Network::contains`, by
//! comparing the network's prefix with the address bit by bit.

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
    /// The entries of `Accept`.
    ranges: Vec<MediaRange>,
    /// The entries of `Accept-Encoding`: an index into `CODINGS`, and a weight in thousandths.
    codings: Vec<(u8, u16)>,
    /// Whether to use IPv6, the network address, the prefix length, and an address to test.
    networks: Vec<(bool, u128, u8, u128)>,
}

/// An arbitrary request, which may be malformed. The method, the path and each header name are
/// indexes into the lists in `check_raw_request`.
#[derive(Arbitrary, Debug)]
struct RawRequest {
    method: u8,
    path: u8,
    query: String,
    headers: Vec<(u8, Vec<u8>)>,
    /// Text to parse as a [`Network`]. It is not part of the request.
    network: String,
}

/// The query parameters that select series.
#[derive(Arbitrary, Debug)]
struct Filter {
    /// Indexes into `NAMES`.
    names: Vec<u8>,
    /// Pairs of indexes into `KEYS` and `VALUES`.
    labels: Vec<(u8, u8)>,
    /// A bit mask that selects bytes to percent-encode even though they need no encoding.
    encode_mask: u64,
}

/// A media range, and its weight in thousandths.
#[derive(Arbitrary, Debug)]
struct MediaRange {
    /// An index into `RANGES` in `check_content_type`.
    index: u8,
    weight: u16,
}

/// Metric names. The last one is not registered.
const NAMES: [&str; 4] = ["a_total", "b_total", "ab_total", "none"];
/// Label names. No series has the last one.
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

/// The responder that all inputs share, with the registry, engine and rules that it serves.
struct Fixture {
    _registry: Registry,
    engine: Engine,
    responder: Responder,
    _rules: RuleManager,
}

fn fixture() -> &'static Fixture {
    static FIXTURE: OnceLock<Fixture> = OnceLock::new();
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
        let engine = engine.start().expect("a new registry");
        let history = History::builder().start(&engine).expect("a history");
        let manager = RuleManager::builder().start(&engine, &history).expect("rules");
        let builder =
            Listener::builder().format(CUSTOM_TYPE, || Box::new(CustomEncoder)).rules(&manager);
        let responder =
            builder.responder(&engine).expect("valid settings").for_peer([127, 0, 0, 1].into());
        Fixture { _registry: registry, engine, responder, _rules: manager }
    })
}

/// Runs an input against the oracle.
pub fn run(input: &Input) {
    check_raw_request(&input.raw);
    check_filter(&input.filter);
    check_content_type(&input.ranges);
    check_content_encoding(&input.codings);
    for &(is_ipv6, address, prefix, candidate) in &input.networks {
        check_network(is_ipv6, address, prefix, candidate);
    }
}

fn get(target: &str, headers: &[(&str, &[u8])]) -> Answer {
    fixture().responder.respond("GET", target, headers.iter().copied())
}

fn check_raw_request(raw: &RawRequest) {
    let method = ["GET", "HEAD", "POST", ""][usize::from(raw.method % 4)];
    let path =
        ["/metrics", "/", "/health", "/stats", "", "http://h/metrics", "//", "*", "/api/v1/events"];
    let path = path[usize::from(raw.path % 9)];
    let names = ["Accept", "accept-encoding", "Authorization", "Last-Event-ID"];
    let headers = raw.headers.iter().map(|(name, value)| (names[usize::from(name % 4)], &**value));
    let response = fixture().responder.respond(method, &format!("{path}?{}", raw.query), headers);
    assert!([200, 400, 404, 405, 406, 501].contains(&response.status()), "{}", response.status());
    // Only the event stream may return 501. It needs an open connection, which a `Responder` lacks.
    assert!(response.status() != 501 || path == "/api/v1/events");
    assert!(response.headers().all(|(_, value)| !value.contains(['\r', '\n'])));
    if let Ok(network) = raw.network.parse::<Network>() {
        assert_eq!(network.to_string().parse(), Ok(network));
    }
}

fn check_filter(filter: &Filter) {
    let mut position = 0;
    let mut percent_encode = |text: &str| -> String {
        let encode = |byte: u8| {
            position += 1;
            let is_unreserved = byte.is_ascii_alphanumeric() || b"_[]".contains(&byte);
            if is_unreserved && filter.encode_mask >> (position % 64) & 1 == 0 {
                char::from(byte).to_string()
            } else {
                format!("%{byte:02X}")
            }
        };
        text.bytes().map(encode).collect()
    };
    let names: Vec<_> = filter.names.iter().take(20).map(|i| NAMES[usize::from(i % 4)]).collect();
    let label =
        |(key, value): &(u8, u8)| (KEYS[usize::from(key % 3)], VALUES[usize::from(value % 4)]);
    let labels: Vec<_> = filter.labels.iter().take(20).map(label).collect();
    // `refresh=0` selects the latest snapshot, which the expected body is also computed from.
    let mut query = String::from("refresh=0");
    for name in &names {
        query += &format!("&{}={}", percent_encode("name[]"), percent_encode(name));
    }
    for (key, value) in &labels {
        let parameter = format!("label[{key}]");
        query += &format!("&{}={}", percent_encode(&parameter), percent_encode(value));
    }
    let response = get(&format!("/metrics?{query}"), &[("accept", CUSTOM_TYPE.as_bytes())]);
    assert_eq!(response.status(), 200, "{query}");
    let passes_label_filter = |key: &str, actual: Option<&str>| {
        let mut filters = labels.iter().filter(|(name, _)| *name == key).peekable();
        filters.peek().is_none() || filters.any(|(_, value)| *value == actual.unwrap_or_default())
    };
    let mut expected = String::new();
    for series in fixture().engine.snapshot().series() {
        let (name, labels) = (&*series.definition.name, series.labels);
        let is_name_selected = names.is_empty() || names.contains(&name);
        if is_name_selected && KEYS.iter().all(|key| passes_label_filter(key, series.label(key))) {
            expected += &format!("{name} {labels:?}\n");
        }
    }
    assert_eq!(String::from_utf8_lossy(response.body()), expected, "{query}");
}

/// Reduces `weight` to at most 1,000 thousandths, and returns it with its text as a `q` value.
fn weight_text(weight: u16) -> (u16, String) {
    let weight = weight % 1_001;
    (weight, format!("{}.{:03}", weight / 1_000, weight % 1_000))
}

/// Checks the choice between the text and custom formats. Each format takes its weight from the
/// most specific media range that matches it, and the higher weight must win.
fn check_content_type(ranges: &[MediaRange]) {
    const RANGES: [&str; 6] =
        ["text/plain", CUSTOM_TYPE, "text/*", "application/*", "*/*", "text/plain;version=1"];
    let mut accept = Vec::new();
    // Per format: the specificity and weight of the best matching range. A specificity of -1 means
    // that no range has matched.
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
    let response = get("/metrics?refresh=0", &[("Accept", accept.join(", ").as_bytes())]);
    let content_type_header =
        response.headers().find(|(name, _)| *name == "Content-Type").expect("one").1;
    let weights = best.map(|(_, weight)| weight);
    match content_type_header {
        CUSTOM_TYPE => assert!(weights[1] > 0 && weights[1] >= weights[0], "{accept:?}"),
        text if text.starts_with("text/plain") => assert!(weights[0] >= weights[1], "{accept:?}"),
        // A wildcard can also select a third format, which is not checked.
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
    let response = get("/metrics?refresh=0", &[("accept-encoding", accept.join(",").as_bytes())]);
    let [identity, gzip, zstd, _, wildcard] = weights;
    // An unlisted encoding gets the weight of `*`. Without `*`, an unlisted compression is
    // unacceptable, but `identity` remains the fallback.
    let gzip_weight = gzip.or(wildcard).unwrap_or(0);
    let zstd_weight = zstd.or(wildcard).unwrap_or(0);
    let best = gzip_weight.max(zstd_weight);
    let identity_weight = identity.or(wildcard);
    let coding = response.headers().find(|(name, _)| *name == "Content-Encoding");
    let is_correct = match (response.status(), coding.map(|header| header.1)) {
        (406, _) => best == 0 && identity_weight == Some(0),
        (200, None) => identity_weight != Some(0) && identity_weight.unwrap_or(0) >= best,
        (200, Some("gzip")) => {
            gzip_weight > 0 && gzip_weight >= best.max(identity_weight.unwrap_or(0))
        }
        (200, Some("zstd")) => {
            zstd_weight > 0 && zstd_weight >= best.max(identity_weight.unwrap_or(0))
        }
        _ => false,
    };
    assert!(is_correct, "{} {coding:?} for {accept:?}", response.status());
}

fn check_network(is_ipv6: bool, address: u128, prefix: u8, candidate: u128) {
    let ip = |bits: u128| {
        if is_ipv6 {
            IpAddr::from(Ipv6Addr::from(bits))
        } else {
            IpAddr::from(Ipv4Addr::from(bits as u32))
        }
    };
    let width = if is_ipv6 { 128 } else { 32 };
    let (address, candidate) = (ip(address), ip(candidate));
    // Skip IPv4-mapped IPv6 addresses, which follow different rules.
    if address != address.to_canonical() || candidate != candidate.to_canonical() {
        return;
    }
    let bits = |address: IpAddr| -> Vec<bool> {
        let octets = match address {
            IpAddr::V4(v4) => v4.octets().to_vec(),
            IpAddr::V6(v6) => v6.octets().to_vec(),
        };
        octets.iter().flat_map(|octet| (0..8).rev().map(move |bit| octet >> bit & 1 == 1)).collect()
    };
    let prefix = usize::from(prefix) % (width + 1);
    let parsed = format!("{address}/{prefix}").parse::<Network>();
    if bits(address)[prefix..].contains(&true) {
        // Bits are set after the prefix, so parsing must fail. The last word of the error suggests
        // the intended network.
        let error = parsed.expect_err("bits after the prefix").to_string();
        let suggested = error.rsplit(' ').next().expect("a word").parse::<Network>();
        let contained = suggested.expect("the suggestion is a network").contains(address);
        return assert!(contained, "{error}");
    }
    let contained = bits(candidate)[..prefix] == bits(address)[..prefix];
    let network = parsed.expect("a network");
    assert_eq!(network.contains(candidate), contained, "{address}/{prefix} {candidate}");
}
