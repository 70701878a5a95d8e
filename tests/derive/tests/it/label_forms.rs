//! Every form of `#[derive(Labels)]`, every type of value, and the texts that they are exported as.

use crate::samples;
use renamed::testing::Collector;
use renamed::{Counter, Error, FamilyOf, LabelEnum, Labels, Metrics};
use std::borrow::Cow;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::num::NonZero;
use std::sync::Arc;

#[derive(Labels, Clone, Copy, Debug, PartialEq)]
enum MessageKind {
    RequestVote = 7,
    #[metrics(name = "append")]
    AppendEntries = 3,
}

/// An enum can have the traits that a port from another library brings along.
#[derive(Labels, Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[metrics(name = "mode", rename_all = "kebab-case")]
#[non_exhaustive]
enum Access {
    #[default]
    ReadOnly,
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not exported")
    }
}

macro_rules! cased {
    ($($case:literal),+) => {
        [$({
            #[derive(Labels, Clone, Copy)]
            #[metrics(rename_all = $case)]
            enum Cased {
                ReadOnly,
            }
            Cased::VALUES[0]
        }),+]
    };
}

#[test]
fn an_enum_names_its_label_and_its_values() {
    #[derive(Labels, Clone, Copy)]
    #[metrics(crate = ::renamed)]
    enum Shapes {
        Unit,
        Tuple(),
        Braces {},
        r#Type,
    }
    assert_eq!(Shapes::VALUES, ["unit", "tuple", "braces", "type"]);
    assert_eq!((MessageKind::NAME, Access::NAME), ("message_kind", "mode"));
    assert_eq!(MessageKind::VALUES, ["request_vote", "append"]);
    assert_eq!(MessageKind::ALL, [MessageKind::RequestVote, MessageKind::AppendEntries]);
    assert_eq!(MessageKind::AppendEntries.index(), 1);
    let texts = cased!("snake_case", "kebab-case", "SCREAMING_SNAKE_CASE", "lowercase");
    assert_eq!(texts, ["read_only", "read-only", "READ_ONLY", "readonly"]);
    assert_eq!(
        cased!("UPPERCASE", "camelCase", "PascalCase"),
        ["READONLY", "readOnly", "ReadOnly"]
    );
}

/// Stands for a type of another crate. It has nothing but `Hash` and `Display`.
#[derive(Hash)]
struct Foreign(u8);

impl fmt::Display for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// A value that is neither `Send` nor `Sync`.
#[derive(Labels, Hash)]
struct ShardId(std::rc::Rc<u8>);

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02x}", *self.0)
    }
}

#[derive(Labels, Hash)]
#[metrics(name = "path")]
struct Route<'r>(&'r str, u8);

impl fmt::Display for Route<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/v{}/{}", self.1, self.0)
    }
}

#[derive(Labels, Hash)]
enum Outcome {
    Served,
    Status(u16),
    Failed { reason: String },
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Served => f.write_str("Served!"),
            Outcome::Status(code) => write!(f, "{code}"),
            Outcome::Failed { reason } => f.write_str(reason),
        }
    }
}

renamed::labels! { enum Disk("disk") { Log = "log" } }

/// Needs no other trait.
#[derive(Labels)]
pub(crate) struct Request<'a> {
    pub table: &'a str,
    owner: String,
    fixed: &'static str,
    either: Cow<'a, str>,
    #[metrics(name = "code")]
    status: Option<i16>,
    r#type: MessageKind,
    disk: Disk,
    peer: Foreign,
    borrowed: &'a Foreign,
    leader: Option<Foreign>,
    hint: Option<&'a str>,
    route: Route<'a>,
}

#[derive(Labels)]
struct Table {
    name: String,
}

#[derive(Labels)]
struct Vote {
    kind: MessageKind,
    granted: bool,
}

#[derive(Metrics)]
struct Forms {
    requests: FamilyOf<Counter, Request<'static>>,
    kept: FamilyOf<Counter, &'static Table>,
    // A struct with one field is like one label.
    #[metrics(labels = ["table"])]
    renamed: FamilyOf<Counter, Table>,
    votes: FamilyOf<Counter, Vote>,
    opens: FamilyOf<Counter, Access>,
    #[metrics(labels = ["how"])]
    closes: FamilyOf<Counter, Access>,
    disks: FamilyOf<Counter, Disk>,
    shards: FamilyOf<Counter, ShardId>,
    routes: FamilyOf<Counter, Route<'static>>,
    outcomes: FamilyOf<Counter, Outcome>,
    optional: FamilyOf<Counter, Option<MessageKind>>,
}

#[test]
fn each_form_of_labels_is_exported() -> Result<(), Error> {
    let test = Collector::new();
    let forms = Forms::register(test.registry())?;
    let (text, foreign) = ("orders".to_owned(), Foreign(3));
    for is_known in [true, true, false] {
        let request = Request {
            table: &text,
            owner: "me".into(),
            fixed: "f",
            either: text[..1].into(),
            status: is_known.then_some(-1),
            r#type: MessageKind::AppendEntries,
            disk: Disk::Log,
            peer: Foreign(1),
            borrowed: &foreign,
            leader: is_known.then_some(Foreign(2)),
            hint: is_known.then_some(&text[1..]),
            route: Route(&text, 1),
        };
        forms.requests.at(request).inc();
    }
    let table = Table { name: text.clone() };
    forms.kept.at(&table).inc();
    forms.kept.at(&Box::new(Table { name: text.clone() })).inc();
    forms.kept.handle(&table).inc();
    forms.renamed.at(table).inc();
    forms.votes.at(Vote { kind: MessageKind::RequestVote, granted: true }).inc();
    forms.opens.at(Default::default()).inc();
    forms.shards.at(ShardId(10.into())).inc();
    forms.routes.at(Route(&text, 2)).inc();
    for outcome in [Outcome::Served, Outcome::Status(404), Outcome::Failed { reason: text }] {
        forms.outcomes.at(outcome).inc();
    }
    forms.optional.at(None).inc();
    forms.optional.at(Some(MessageKind::RequestVote)).add(2);

    let rest = r#"owner="me",peer="n1",route="/v1/orders",table="orders",type="append"}"#;
    let common = r#"disk="log",either="o",fixed="f""#;
    let expected = [
        r#"closes_total{how="read-only"} 0"#,
        r#"disks_total{disk="log"} 0"#,
        r#"kept_total{name="orders"} 3"#,
        r#"opens_total{mode="read-only"} 1"#,
        "optional_total 1",
        r#"optional_total{message_kind="request_vote"} 2"#,
        r#"outcomes_total{outcome="404"} 1"#,
        r#"outcomes_total{outcome="Served!"} 1"#,
        r#"outcomes_total{outcome="orders"} 1"#,
        r#"renamed_total{table="orders"} 1"#,
        &format!(
            r#"requests_total{{borrowed="n3",code="-1",{common},hint="rders",leader="n2",{rest} 2"#
        ),
        &format!(r#"requests_total{{borrowed="n3",{common},{rest} 1"#),
        r#"routes_total{path="/v2/orders"} 1"#,
        r#"shards_total{shard_id="0a"} 1"#,
        r#"votes_total{granted="false",kind="append"} 0"#,
        r#"votes_total{granted="false",kind="request_vote"} 0"#,
        r#"votes_total{granted="true",kind="append"} 0"#,
        r#"votes_total{granted="true",kind="request_vote"} 1"#,
    ];
    assert_eq!(samples(test.engine()), expected);
    // The family does not depend on the auto traits of its labels.
    std::thread::spawn(move || drop(forms)).join().unwrap();
    Ok(())
}

/// Checks each type as the only label, in an `Option`, in a tuple and in a struct.
macro_rules! assert_exported {
    ($($type:ty: $value:expr, $owned:expr => $text:literal;)+) => {$({
        #[derive(Labels)]
        struct Named {
            v: $type,
        }
        #[derive(Metrics)]
        struct Values {
            #[metrics(labels = ["v"])]
            a: FamilyOf<Counter, $type>,
            #[metrics(labels = ["v"])]
            b: FamilyOf<Counter, Option<$type>>,
            #[metrics(labels = ["v", "w"])]
            c: FamilyOf<Counter, ($type, Option<u8>)>,
            d: FamilyOf<Counter, Named>,
        }
        let test = Collector::new();
        let values = Values::register(test.registry())?;
        values.a.at($value).inc();
        values.b.at(Some($value)).inc();
        values.c.at(($value, None)).inc();
        values.d.at(Named { v: $owned($value) }).inc();
        let mut samples = samples(test.engine());
        samples.retain(|sample| sample.ends_with(" 1"));
        assert_eq!(samples, ["a", "b", "c", "d"].map(|it| format!("{it}_total{{v={:?}}} 1", $text)));
    })+};
}

#[test]
#[allow(clippy::type_complexity, reason = "it lists the types of labels")]
fn each_type_of_value_is_exported_in_each_position() -> Result<(), Error> {
    use std::convert::identity;
    assert_exported! {
        u64: u64::MAX, identity => "18446744073709551615";
        i8: -128, identity => "-128";
        bool: true, identity => "true";
        char: 'é', identity => "é";
        SocketAddr: ([10, 0, 0, 1], 80).into(), identity => "10.0.0.1:80";
        String: "a \"text\" of more than thirty-two bytes", String::from
            => "a \"text\" of more than thirty-two bytes";
        Arc<str>: "text", Arc::from => "text";
    }

    #[derive(Metrics)]
    struct Tuples {
        #[metrics(labels = ["a", "b", "c", "d", "e", "f"])]
        unsigned: FamilyOf<Counter, (u8, u16, u32, u64, u128, usize)>,
        #[metrics(labels = ["a", "b", "c", "d", "e", "f"])]
        signed: FamilyOf<Counter, (i8, i16, i32, i64, i128, isize)>,
        #[metrics(labels = ["a", "b", "c", "d", "e"])]
        text: FamilyOf<Counter, (&'static str, String, Box<str>, Arc<str>, Cow<'static, str>)>,
        #[metrics(labels = ["a", "b", "c", "d", "e"])]
        positive: FamilyOf<
            Counter,
            (NonZero<u8>, NonZero<u16>, NonZero<u32>, NonZero<u64>, NonZero<usize>),
        >,
        #[metrics(labels = ["a", "b", "c", "d"])]
        hosts: FamilyOf<Counter, (IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4)>,
        #[metrics(labels = ["a", "b", "c"])]
        mixed: FamilyOf<Counter, (SocketAddrV6, Outcome, Route<'static>)>,
    }
    let test = Collector::new();
    let tuples = Tuples::register(test.registry())?;
    tuples.unsigned.at((1, 2, 3, 1 << 40, 1 << 70, 6)).inc();
    tuples.signed.at((-1, -2, -3, -1 << 40, -1 << 70, -6)).inc();
    let (owned, shared) = (String::from("b"), Arc::<str>::from("d"));
    tuples.text.at((&owned[..], &owned, "c", &shared, "e")).inc();
    let one = NonZero::<u8>::MIN;
    tuples.positive.at((one, one.into(), one.into(), one.into(), one.into())).inc();
    let (v4, v6) = (Ipv4Addr::LOCALHOST, Ipv6Addr::LOCALHOST);
    tuples.hosts.at((v6.into(), v4, v6, SocketAddrV4::new(v4, 80))).inc();
    tuples.mixed.at((SocketAddrV6::new(v6, 80, 0, 0), Outcome::Status(1), Route(&owned, 1))).inc();
    let expected = [
        r#"hosts_total{a="::1",b="127.0.0.1",c="::1",d="127.0.0.1:80"} 1"#,
        r#"mixed_total{a="[::1]:80",b="1",c="/v1/b"} 1"#,
        r#"positive_total{a="1",b="1",c="1",d="1",e="1"} 1"#,
        r#"signed_total{a="-1",b="-2",c="-3",d="-1099511627776",e="-1180591620717411303424",f="-6"} 1"#,
        r#"text_total{a="b",b="b",c="c",d="d",e="e"} 1"#,
        r#"unsigned_total{a="1",b="2",c="3",d="1099511627776",e="1180591620717411303424",f="6"} 1"#,
    ];
    assert_eq!(samples(test.engine()), expected);
    Ok(())
}

#[test]
fn a_struct_of_labels_removes_its_series() -> Result<(), Error> {
    #[derive(Labels)]
    struct Peer {
        peer: Foreign,
    }
    #[derive(Metrics)]
    struct Peers {
        sent: FamilyOf<Counter, Peer>,
    }
    let test = Collector::new();
    let (sent, peer) = (Peers::register(test.registry())?.sent, |id| Peer { peer: Foreign(id) });
    let settled = || {
        (0..5).for_each(|_| drop(test.cut()));
        samples(test.engine())
    };
    (1..=4).for_each(|id| sent.at(peer(id)).inc());
    assert_eq!([sent.remove(peer(1)), sent.remove(peer(1))], [true, false]);
    sent.handle(peer(2)).unregister();
    sent.forget("peer", "n3");
    assert_eq!(settled(), [r#"sent_total{peer="n4"} 1"#]);
    sent.clone().clear();
    assert!(settled().is_empty());
    sent.at(peer(1)).add(7);
    assert_eq!(settled(), [r#"sent_total{peer="n1"} 7"#]);
    Ok(())
}
