//! Sources, notifiers, push targets and the query backend have the same connection keys.

use tachometer::config::{Config, TargetUrl};
use tachometer::source::PollLimits;
use test_support::push::fake::{FakeServer, send_text};

/// For each kind of section: its first lines, which set an `https://` URL, and the prefix of its
/// connection keys.
const SECTIONS: [(&str, &str); 4] = [
    ("[sources.s]\ntype = 'page'\nurl = 'https://a.invalid/'", ""),
    ("[notify.n]\ntype = 'webhook'\nurls = ['https://a.invalid/']", ""),
    ("[targets.t]\ntype = 'otlp'\nurl = 'https://a.invalid/'", ""),
    ("[history]\nbackend = 'https://a.invalid/'", "backend_"),
];

fn startup_error(text: &str) -> String {
    let checked = Config::parse(text).and_then(|config| config.check_for_startup());
    checked.unwrap_err().to_string()
}

#[test]
#[ignore = "slow"]
fn every_section_applies_its_credentials_certificate_and_proxy() {
    for (section, prefix) in SECTIONS {
        let section_with = |keys: &[&str]| {
            keys.iter().fold(section.to_owned(), |text, key| format!("{text}\n{prefix}{key}"))
        };
        let pair =
            section_with(&["client_certificate = '/missing.crt'", "client_key = '/missing.key'"]);
        assert!(startup_error(&pair).contains("/missing.crt"), "{section}");
        let key_only = section_with(&["client_key = '/missing.key'"]);
        assert!(startup_error(&key_only).contains("or neither"), "{section}");
        assert!(startup_error(&section_with(&["user = 'u'"])).contains("or neither"), "{section}");
        let basic = section_with(&["user = 'u'", "password.file = '/missing.password'"]);
        assert!(startup_error(&basic).contains("/missing.password"), "{section}");
        let error = startup_error(&section_with(&["proxy = 'socks5://u:hunter2@proxy:1080'"]));
        assert!(error.contains("only http:// proxies") && !error.contains("hunter2"), "{error}");

        let config = Config::parse(&pair).unwrap();
        let serialized = toml::to_string(&config).unwrap();
        assert_eq!(Config::parse(&serialized).unwrap(), config);
    }
    let history_section = SECTIONS[3].0;
    let both = "backend_user = 'u'\nbackend_password = 'p'\nbackend_token = 't'";
    let error = startup_error(&format!("{history_section}\n{both}"));
    let expected = "`history.backend_token`: the credentials conflict; expected one of `backend_user` with \
                    `backend_password`, `backend_token`, or an Authorization header";
    assert!(error.ends_with(expected), "{error}");
}

#[test]
fn a_backend_with_a_token_and_an_authorization_header_is_refused() {
    let keys = "backend_token = 't'\nbackend_headers = { Authorization = 'Bearer t' }";
    let error = Config::parse(&format!("{}\n{keys}", SECTIONS[3].0)).unwrap_err().to_string();
    assert!(error.contains("`history.backend_token`: the credentials conflict"), "{error}");
}

#[test]
fn a_proxy_is_refused_where_nothing_would_use_it() {
    for (text, expected) in [
        ("[sources.s]\ntype = 'host'\nproxy", "`sources.s.proxy`: a source of type \"host\" does"),
        ("[notify.n]\ntype = 'log'\nproxy", "`notify.n.proxy`: a handler of type \"log\" does"),
        ("[targets.t]\ntype = 'statsd'\nproxy", "`targets.t.proxy`: statsd targets do not"),
        ("[history]\n\nbackend_proxy", "`history.backend_proxy`: this key requires `backend`"),
    ] {
        let error = Config::parse(&format!("{text} = 'proxy:3128'")).unwrap_err().to_string();
        assert!(error.contains("line 3") && error.contains(expected), "{error}");
    }
    // This target takes its URL from the environment.
    Config::parse("[targets.t]\ntype = 'otlp'\nproxy = 'proxy:3128'").unwrap();
}

#[test]
fn a_source_keeps_its_proxy_with_a_new_url_and_rereads_its_token() {
    let token = test_support::http::tools::folder("config-token").join("token");
    std::fs::write(&token, "one").unwrap();
    let proxy = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 4\r\n\r\nx 1\n",
        );
    });
    let text = format!(
        "[sources.s]\ntype = 'page'\nurl = 'http://old.invalid/metrics'\nproxy = '{}'\nbearer_token.file = {token:?}",
        proxy.address
    );
    let mut section = Config::parse(&text).unwrap().sources.remove("s").unwrap();
    section.url = Some(TargetUrl::new("http://a.invalid/metrics"));
    let (mut source, _) = section.source("s").unwrap();
    let mut limits = PollLimits::default();
    limits.time = test_support::loopback::WAIT_TIMEOUT;
    for (index, secret) in ["one", "two"].into_iter().enumerate() {
        std::fs::write(&token, secret).unwrap();
        assert_eq!(source.poll(&limits).unwrap().len(), 1);
        let request = &proxy.requests()[index];
        assert!(request.head.starts_with("GET http://a.invalid/metrics "), "{}", request.head);
        assert_eq!(request.header("authorization"), Some(&*format!("Bearer {secret}")));
    }
}
