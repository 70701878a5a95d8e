//! Fuzzes configuration files and environment variables. Each input must produce either an error
//! with a location or a configuration that survives a round trip. No output may reveal a secret.
//! Random text is rarely TOML, so most inputs combine real keys with arbitrary values.

use arbitrary::Arbitrary;
use tachometer::config::Config;

/// A marker that occurs in every secret and nowhere else.
const SECRET: &str = "hunter2";

/// The lines of a configuration file, and environment variables.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    lines: Vec<Line>,
    variables: Vec<Variable>,
}

#[derive(Arbitrary, Debug)]
enum Line {
    /// A table header, given as an index into `TABLES`.
    Table(u8),
    /// An index into `KEYS`, and a value.
    Key(u8, Value),
    /// An index into `SECRET_KEYS`, and how to write the secret that is the key's value.
    Secret(u8, SecretSyntax),
    /// Arbitrary text.
    Raw(String),
}

#[derive(Arbitrary, Debug)]
enum Value {
    Number(i32),
    Bool(bool),
    Text(String),
    /// An index into `CHOICES`.
    Choice(u8),
    /// A duration: a number and the index of a unit.
    Time(u16, u8),
    List(Vec<String>),
    Raw(String),
}

/// The syntax around a secret, valid or invalid.
#[derive(Arbitrary, Debug)]
enum SecretSyntax {
    Text,
    List,
    Unquoted,
    /// A string without its closing quote.
    Unterminated,
    InTable,
    UrlQuery,
    UrlUser,
    /// A string with an invalid escape sequence.
    InvalidEscape,
}

/// An environment variable whose name starts with `TACHOMETER_`.
#[derive(Arbitrary, Debug)]
enum Variable {
    /// A byte that selects both a table and a key, and the value.
    Plain(u8, String),
    /// A byte that selects the variable's name. The value is `SECRET`.
    Secret(u8),
    /// The rest of the name, and the value.
    Raw(String, String),
}

const TABLES: &[&str] = &[
    "process",
    "engine",
    "engine.labels",
    "recording",
    "recording.precision",
    "listener",
    "listener.users",
    "listener.tls",
    "push",
    "targets.a",
    "targets.a.headers",
    "targets.a.grouping",
    "targets.b",
    "targets.b.resource",
];

const KEYS: &[&str] = &[
    "max_shards",
    "arena_bytes",
    "barrier",
    "interval",
    "cut_timeout",
    "own_metrics",
    "node",
    "default_precision",
    "family_limit",
    "sample_every",
    "\"raft_*\"",
    "enabled",
    "address",
    "socket_mode",
    "prefix",
    "allow",
    "protect_health",
    "connections",
    "header_bytes",
    "request_time",
    "concurrent_renders",
    "page",
    "certificate",
    "key",
    "flush_within",
    "type",
    "time_limit",
    "retry_first",
    "retry_longest",
    "spool_entries",
    "spool_bytes",
    "spool_file",
    "user",
    "format",
    "job",
    "database",
    "org",
    "bucket",
    "temporality",
    "version",
    "gzip",
    "plain",
    "datagram_bytes",
    "ca_file",
    "client_certificate",
    "client_key",
    "classic_histograms",
    "end_series",
];

/// Keys whose values must be treated as secrets, even in the wrong table.
const SECRET_KEYS: &[&str] =
    &["password", "bearer_token", "token", "bearer_tokens", "headers", "users", "url"];

/// Strings that are valid values of some key.
const CHOICES: &[&str] = &[
    "http",
    "pushgateway",
    "victoria-metrics",
    "otlp",
    "otlp-json",
    "remote-write",
    "influx",
    "influx2",
    "graphite",
    "statsd",
    "telegraf",
    "text",
    "openmetrics",
    "csv",
    "delta",
    "1.0",
    "2.0",
    "fence",
    "http://h:1/p",
    "127.0.0.1:0",
    "10.0.0.0/8",
];

fn pick<'a>(list: &[&'a str], index: u8) -> &'a str {
    list[usize::from(index) % list.len()]
}

/// Removes `SECRET` from `text`. Also removes triple quotes, which would make the following lines
/// part of a multi-line string.
fn sanitize(text: &str) -> String {
    text.replace(SECRET, "").replace("\"\"\"", "").replace("'''", "")
}

impl Value {
    fn render(&self) -> String {
        match self {
            Value::Number(number) => number.to_string(),
            Value::Bool(flag) => flag.to_string(),
            Value::Text(text) => format!("{:?}", sanitize(text)),
            Value::Choice(choice) => format!("{:?}", pick(CHOICES, *choice)),
            Value::Time(number, unit) => {
                format!("\"{number}{}\"", pick(&["ns", "us", "ms", "s", "m", "h", "d", ""], *unit))
            }
            Value::List(texts) => {
                format!("{:?}", texts.iter().map(|text| sanitize(text)).collect::<Vec<_>>())
            }
            Value::Raw(text) => sanitize(text).replace('\n', " "),
        }
    }
}

impl Line {
    fn render(&self) -> String {
        match self {
            Line::Table(table) => format!("[{}]", pick(TABLES, *table)),
            Line::Key(key, value) => format!("{} = {}", pick(KEYS, *key), value.render()),
            Line::Secret(key, syntax) => {
                format!("{} = {}", pick(SECRET_KEYS, *key), syntax.render())
            }
            Line::Raw(text) => sanitize(text),
        }
    }
}

impl SecretSyntax {
    fn render(&self) -> String {
        match self {
            SecretSyntax::Text => format!("\"{SECRET}\""),
            SecretSyntax::List => format!("[\"{SECRET}\"]"),
            SecretSyntax::Unquoted => SECRET.to_owned(),
            SecretSyntax::Unterminated => format!("\"{SECRET}"),
            SecretSyntax::InTable => format!("{{ a = \"{SECRET}\" }}"),
            SecretSyntax::UrlQuery => format!("\"http://h/p?t={SECRET}\""),
            SecretSyntax::UrlUser => format!("\"http://me:{SECRET}@h/p\""),
            SecretSyntax::InvalidEscape => format!("\"{SECRET}\\q\""),
        }
    }
}

impl Variable {
    /// Returns the variable's name and value.
    fn render(&self) -> (String, String) {
        match self {
            Variable::Plain(key, value) => {
                let table = pick(TABLES, *key).replace('.', "_");
                (
                    format!("TACHOMETER_{}_{}", table, pick(KEYS, key.rotate_left(4)))
                        .to_uppercase(),
                    sanitize(value),
                )
            }
            Variable::Secret(key) => {
                let name = pick(
                    &[
                        "TARGETS_A_PASSWORD",
                        "TARGETS_A_HEADERS",
                        "TARGETS_A_HEADERS_X",
                        "LISTENER_USERS",
                        "TARGETS_B_URL",
                        "LISTENER_USERS_ANN",
                        "LISTENER_BEARER_TOKENS",
                        "LISTENER_USER",
                        "TARGETS_B_TOKEN",
                        "TARGETS_B",
                    ],
                    *key,
                );
                (format!("TACHOMETER_{name}"), SECRET.to_owned())
            }
            Variable::Raw(name, value) => {
                (format!("TACHOMETER_{}", sanitize(name)), sanitize(value))
            }
        }
    }
}

/// Asserts that `output` contains no secret.
fn assert_no_secret(output: &str) {
    assert!(!output.contains(SECRET), "{output}");
}

/// Returns whether a secret ended up as a label value.
fn has_secret_label(config: &Config) -> bool {
    let targets = config.targets.values();
    let target_labels = targets.flat_map(|target| target.grouping.iter().chain(&target.resource));
    config.engine.labels.iter().chain(target_labels).any(|(_, value)| value.contains(SECRET))
}

/// Runs one input.
pub fn run(plan: &Plan) {
    let text: String = plan.lines.iter().map(|line| line.render() + "\n").collect();
    match Config::parse(&text) {
        // Skip this input: label values are never redacted, even in a label named `password`.
        Ok(config) if has_secret_label(&config) => return,
        Ok(config) => {
            let serialized = toml::to_string(&config).expect("a parsed configuration serializes");
            for output in [&serialized, &config.description(), &format!("{config:?}")] {
                assert_no_secret(output);
            }
            let reparsed = Config::parse(&serialized).expect(&serialized);
            assert_eq!(
                toml::to_string(&reparsed).expect("a parsed configuration serializes"),
                serialized
            );
            // The output omits secrets, including a URL's query (`?`) and user information (`@`).
            // If the text has neither, the round trip must lose nothing.
            if !text.contains('?') && !text.contains('@') {
                assert_eq!(format!("{reparsed:?}"), format!("{config:?}"), "nothing was left out");
            }
        }
        Err(error) => {
            let lines = text.split('\n').count();
            assert!(error.place.is_none_or(|(line, _)| (1..=lines).contains(&line)), "{error}");
            assert!(!error.reason.is_empty());
            assert_no_secret(&format!("{error} {error:?}"));
        }
    }
    let variables =
        plan.variables.iter().map(Variable::render).filter(|(name, _)| !name.contains('\0'));
    match Config::parse_with(&text, variables) {
        Ok((config, _)) => assert_no_secret(&format!("{config:?}")),
        Err(error) => {
            assert!(error.place.is_some() || error.reason.contains("TACHOMETER_"), "{error}");
            assert_no_secret(&format!("{error} {error:?}"));
        }
    }
}
