//! HTTPS delivery to a real Alertmanager that requires basic authentication.

use super::alertmanager::{alertmanager_with, step_to_now, wait_for_message};
use super::node::node;
use std::path::Path;
use std::time::Duration;
use tachometer::notify::Alertmanager;
use test_support::loopback::{WAIT_TIMEOUT, free_address, wait_until};
use test_support::push::authority::{Authority, CURRENTLY_VALID};
use test_support::push::fake::FakeServer;

const MS: Duration = Duration::from_millis(1);

#[test]
#[ignore = "needs Alertmanager and openssl"]
fn delivery_requires_a_trusted_certificate_and_valid_credentials() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let folder = folder.join(format!("notify-tls-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).unwrap();
    let authority = Authority::new(&folder, "ca");
    let other_authority = Authority::new(&folder, "other");
    let identity = authority.issue("server", "IP:127.0.0.1", CURRENTLY_VALID);
    let web_config = folder.join("web.yml");
    // The bcrypt hash of the password `hunter2`.
    let users = "{node: $2y$04$abcdefghijklmnopqrstuuV3duMsC0HpUex6N9qapiuOHHWkwRXVm}";
    let config = format!(
        "tls_server_config: {{cert_file: '{}', key_file: '{}'}}\nbasic_auth_users: {users}\n",
        identity.certificate.display(),
        identity.key.display()
    );
    std::fs::write(&web_config, config).unwrap();
    let (webhook, address) = (FakeServer::always_ok("127.0.0.1:0"), free_address());
    let web_argument = format!("--web.config.file={}", web_config.display());
    let _real = alertmanager_with("tls", address, &webhook, &[&web_argument], "");

    let handler_for = |scheme: &str, password: &str| {
        let url = format!("{scheme}://{address}/am");
        Alertmanager::new([url]).basic_auth("node", password).retry(10 * MS, 100 * MS)
    };
    let mut node = node();
    // Start one second in the past, so that the first `step_to_now` need not wait.
    node.now_ms -= 1_000;
    let notifier = node
        .notifier()
        .handler("right", handler_for("https", "hunter2").ca_file(&authority.certificate))
        .handler("wrong password", handler_for("https", "hunter3").ca_file(&authority.certificate))
        .handler(
            "wrong authority",
            handler_for("https", "hunter2").ca_file(&other_authority.certificate),
        )
        .handler("not encrypted", handler_for("http", "hunter2"))
        .start()
        .unwrap();
    step_to_now(&mut node, &notifier, &["a"]);
    wait_for_message(&webhook, "a", "firing");
    let status = |handler: &str| {
        notifier.status().into_iter().find(|status| status.handler == handler).unwrap()
    };
    wait_until("delivery", || status("right").sent == 1);
    for (handler, reason, word) in [
        ("wrong password", "refused", "401"),
        ("wrong authority", "tls", "UnknownIssuer"),
        ("not encrypted", "refused", "400"),
    ] {
        wait_until(handler, || status(handler).last_error.is_some());
        let error = status(handler).last_error.unwrap();
        assert!(error.contains(word) && !error.contains("hunter"), "{handler}: {error}");
        let failures = "tachometer_notify_failures_total";
        assert!(node.metric(failures, handler, Some(reason)) > 0.0, "{handler}");
        assert_eq!(status(handler).sent, 0);
    }
    step_to_now(&mut node, &notifier, &[]);
    wait_for_message(&webhook, "a", "resolved");
    // Undeliverable alerts delay the shutdown only until its timeout.
    assert!(!notifier.shutdown(100 * MS).is_complete());
    drop(notifier);
    let restarted = node.notifier();
    let restarted =
        restarted.handler("x", handler_for("https", "hunter2").ca_file(&authority.certificate));
    assert!(restarted.start().unwrap().shutdown(WAIT_TIMEOUT).is_complete(), "nothing was due");
}
