//! The attributes of `#[derive(Labels)]`. Those that are refused are in `mistakes.txt`.

use crate::samples;
use renamed::{Counter, FamilyOf, Labels, Metrics, Registry};
use std::fmt;
use std::net::Ipv4Addr;
use test_support::counting::allocations;
use test_support::manual_engine;

#[derive(Labels, Clone, Copy)]
#[metrics(rename_all = "verbatim")]
enum Protocol {
    IPv4,
    IPv6,
}

#[derive(Labels, Clone, Copy)]
struct Link {
    protocol: Protocol,
    is_secure: bool,
}

#[test]
fn a_struct_includes_the_labels_of_others() {
    #[derive(Labels, Clone, Copy)]
    struct Peer<'a> {
        address: Ipv4Addr,
        #[metrics(flatten)]
        link: Link,
        zone: &'a str,
    }
    #[derive(Labels)]
    struct Topic {
        topic: String,
    }
    #[derive(Labels)]
    struct Message<'m> {
        #[metrics(flatten)]
        peer: Peer<'m>,
        hops: u8,
        #[metrics(flatten)]
        topic: &'m Topic,
    }
    #[derive(Metrics)]
    struct Gossip {
        sent: FamilyOf<Counter, Message<'static>>,
        received: FamilyOf<Counter, &'static Message<'static>>,
    }
    let registry = Registry::new();
    let gossip = Gossip::register(&registry).unwrap();
    let (zone, topic) = ("west".to_owned(), Topic { topic: "blocks".to_owned() });
    let message = |protocol| {
        let link = Link { protocol, is_secure: true };
        let peer = Peer { address: Ipv4Addr::LOCALHOST, link, zone: &zone };
        Message { peer, hops: 3, topic: &topic }
    };
    gossip.received.at(&message(Protocol::IPv4)).inc();
    gossip.sent.at(message(Protocol::IPv4)).inc();
    gossip.sent.at(message(Protocol::IPv6)).inc();
    assert_eq!(allocations(|| gossip.sent.at(message(Protocol::IPv6)).inc()), 0);
    let first = r#"address="127.0.0.1",hops="3",is_secure="true""#;
    let last = r#"topic="blocks",zone="west""#;
    let expected = [
        format!(r#"received_total{{{first},protocol="IPv4",{last}}} 1"#),
        format!(r#"sent_total{{{first},protocol="IPv4",{last}}} 1"#),
        format!(r#"sent_total{{{first},protocol="IPv6",{last}}} 2"#),
    ];
    assert_eq!(samples(&manual_engine(&registry)), expected);
}

#[test]
fn a_product_of_enums_need_not_start_at_zero() {
    #[derive(Labels)]
    struct EveryLink {
        #[metrics(flatten)]
        link: Link,
    }
    #[derive(Labels)]
    #[metrics(start_at_zero = false)]
    struct UsedLink {
        #[metrics(flatten)]
        link: Link,
    }
    #[derive(Metrics)]
    struct Links {
        every: FamilyOf<Counter, EveryLink>,
        used: FamilyOf<Counter, UsedLink>,
    }
    let registry = Registry::new();
    let link = Link { protocol: Protocol::IPv6, is_secure: false };
    Links::register(&registry).unwrap().used.at(UsedLink { link }).inc();
    let expected = [
        r#"every_total{is_secure="false",protocol="IPv4"} 0"#,
        r#"every_total{is_secure="false",protocol="IPv6"} 0"#,
        r#"every_total{is_secure="true",protocol="IPv4"} 0"#,
        r#"every_total{is_secure="true",protocol="IPv6"} 0"#,
        r#"used_total{is_secure="false",protocol="IPv6"} 1"#,
    ];
    assert_eq!(samples(&manual_engine(&registry)), expected);
}

#[test]
fn a_variant_of_an_enum_with_fields_can_have_a_name() {
    #[derive(Labels, Hash, Debug)]
    enum Outcome {
        #[metrics(name = "ok")]
        Served,
        #[metrics(name = "timeout")]
        TimedOut {
            after_ms: u64,
        },
        Status(u16),
    }
    impl fmt::Display for Outcome {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "{self:?}")
        }
    }
    #[derive(Metrics)]
    struct Client {
        #[metrics(limit = 3)]
        calls: FamilyOf<Counter, Outcome>,
    }
    let registry = Registry::new();
    let calls = Client::register(&registry).unwrap().calls;
    (0..5).for_each(|after_ms| calls.at(Outcome::TimedOut { after_ms }).inc());
    calls.at(Outcome::Served).inc();
    calls.at(Outcome::Status(503)).inc();
    let expected = [
        r#"calls_total{outcome="Status(503)"} 1"#,
        r#"calls_total{outcome="ok"} 1"#,
        r#"calls_total{outcome="timeout"} 5"#,
    ];
    assert_eq!(samples(&manual_engine(&registry)), expected);
}
