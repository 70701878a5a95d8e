//! Sources, notifiers, push targets and the query backend have the same connection keys.

use tachometer::config::Config;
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
    let checked =
        Config::parse_all(text).and_then(|(config, shared)| config.check_for_startup(&shared));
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

        let (config, _) = Config::parse_all(&pair).unwrap();
        let serialized = toml::to_string(&config).unwrap();
        assert_eq!(Config::parse_all(&serialized).unwrap().0, config);
    }
    let history_section = SECTIONS[3].0;
    let both = "backend_user = 'u'\nbackend_password = 'p'\nbackend_token = 't'";
    let error = startup_error(&format!("{history_section}\n{both}"));
    let expected = "`history.backend_token`: the credentials conflict; expected one of `backend_user` with \
                    `backend_password`, `backend_token`, or an Authorization header";
    assert!(error.ends_with(expected), "{error}");
    // Unlike the other sections, the backend accepts a token together with an Authorization header.
    let token_and_header = "backend_token = 't'\nbackend_headers = { Authorization = 'Bearer t' }";
    let (config, _) = Config::parse_all(&format!("{history_section}\n{token_and_header}")).unwrap();
    assert!(config.history.backend().unwrap().is_some());
    let error = startup_error("[sources.s]\ntype = 'host'\nproxy = 'proxy:3128'");
    assert!(error.contains("no `url`"), "{error}");
}

#[test]
fn a_source_uses_its_proxy_and_rereads_its_token() {
    let token = test_support::http::tools::folder("config-token").join("token");
    std::fs::write(&token, "one").unwrap();
    let proxy = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 4\r\n\r\nx 1\n",
        );
    });
    let text = format!(
        "[sources.s]\ntype = 'page'\nurl = 'http://a.invalid/metrics'\nproxy = '{}'\nbearer_token.file = {token:?}",
        proxy.address
    );
    let (mut source, _) = Config::parse_all(&text).unwrap().0.sources["s"].source("s").unwrap();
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
