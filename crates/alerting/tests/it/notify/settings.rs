//! Invalid settings are rejected with advice, and without revealing secrets.
//!
//! `hunter2` stands for a secret throughout.

use super::node::node;
use std::time::Duration;
use tachometer::limits::MAX_NOTIFY_ENDPOINTS;
use tachometer::notify::{Alertmanager, Callback, Handler, Log, Webhook};

#[test]
fn invalid_settings_are_rejected() {
    let node = node();
    let assert_rejected = |handler: Handler, words: &[&str]| {
        let error = node.notifier().handler("pager", handler).start().unwrap_err().to_string();
        for word in words {
            assert!(error.contains(word), "{error}: {word}");
        }
        assert!(!error.contains("hunter2") && error.contains("handler \"pager\""), "{error}");
    };
    let url = "http://h/hunter2";
    assert_rejected(Webhook::new("hunter2").into(), &["scheme"]);
    assert_rejected(Webhook::new("http://user:hunter2@h/").into(), &["credentials"]);
    assert_rejected(Webhook::new(url).header("a b", "hunter2").into(), &["header", "name"]);
    assert_rejected(Webhook::new(url).header("a", "hunter2\n").into(), &["value of a"]);
    assert_rejected(Webhook::new(url).ca_file("/ca").into(), &["ca_file", "https"]);
    assert_rejected(Webhook::new(url).queue(0).into(), &["queue"]);
    assert_rejected(Webhook::new(url).time_limit(Duration::ZERO).into(), &["time_limit"]);
    assert_rejected(Log::new().retry(Duration::ZERO, Duration::MAX).into(), &["retry"]);
    let shrinking = Callback::new(|_| ()).retry(Duration::from_secs(2), Duration::from_secs(1));
    assert_rejected(shrinking.into(), &["longest"]);
    assert_rejected(Alertmanager::new(Vec::<String>::new()).into(), &["urls", "the list is empty"]);
    assert_rejected(Alertmanager::new(["http://h?key=hunter2"]).into(), &["query"]);
    assert_rejected(Alertmanager::new(["http://h/a", "http://h/b"]).into(), &["twice"]);
    let too_frequent = Alertmanager::new(["http://h"]).resend_delay(Duration::from_nanos(1));
    assert_rejected(too_frequent.into(), &["resend_delay"]);
    assert_rejected(
        Webhook::new("https://h/").ca_file("/no/such/ca.pem").into(),
        &["/no/such/ca.pem"],
    );

    let no_handlers = node.notifier().start().unwrap_err().to_string();
    assert!(no_handlers.contains("add one"), "{no_handlers}");
    let twice = node.notifier().handler("a", Log::new()).handler("a", Log::new());
    assert!(twice.start().unwrap_err().to_string().contains("twice"));
    let urls = (0..=MAX_NOTIFY_ENDPOINTS).map(|host| format!("http://h{host}"));
    let too_many = node.notifier().handler("am", Alertmanager::new(urls)).start().unwrap_err();
    assert!(too_many.to_string().contains("endpoints"), "{too_many}");
}

#[test]
fn debug_output_omits_secrets() {
    let hook = Webhook::new("http://h/hunter2?key=hunter2").basic_auth("user", "hunter2");
    let alertmanager_handler = Alertmanager::new(["http://h"]).bearer_token("hunter2");
    let output = format!("{hook:?} {alertmanager_handler:?}");
    let builder = node().notifier().handler("a", hook).handler("b", alertmanager_handler);
    let output = format!("{output} {builder:?}");
    let notifier = builder.start().unwrap();
    let output = format!("{output} {notifier:?} {:?}", notifier.status());
    assert!(!output.contains("hunter2"), "{output}");
    // `user:hunter2` in base 64.
    assert!(!output.contains("dXNlcjpodW50ZXIy"), "{output}");
}
