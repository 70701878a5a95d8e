//! Tests of the `OTEL_*` variables that select a target's protocol and endpoint, or turn it off.

use crate::grpc_server::{Reply, Server};
use crate::node::{Node, start, with_short_delays};
use tachometer::{Pusher, Target};
use test_support::process::isolated_stderr;
use test_support::push::fake::{FakeServer, wait_until};

/// Calls `create` with the variables set, because a target reads them when it is created. The test
/// must run in its own process, for example inside `isolated_stderr`.
fn with_variables<T>(variables: &[(&str, &str)], create: impl FnOnce() -> T) -> T {
    for (name, value) in variables {
        // SAFETY: each test has its own process, whose other threads read variables only through
        // `std`.
        unsafe { std::env::set_var(name, value) };
    }
    let created = create();
    for (name, _) in variables {
        // SAFETY: as above.
        unsafe { std::env::remove_var(name) };
    }
    created
}

fn from_env(variables: &[(&str, &str)]) -> Target {
    with_short_delays(with_variables(variables, Target::otlp_from_env))
}

const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";
const PROTOCOL: &str = "OTEL_EXPORTER_OTLP_PROTOCOL";

#[test]
fn protocols_are_case_insensitive_and_grpc_needs_no_scheme() {
    isolated_stderr(|| {
        let (node, receiver) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
        let pusher =
            start(&node, from_env(&[(PROTOCOL, "HTTP/JSON"), (ENDPOINT, &receiver.url())]));
        node.step(&pusher);
        receiver.wait_for(1);
        assert_eq!(receiver.requests()[0].header("content-type"), Some("application/json"));

        let (node, server) = (Node::new(), Server::start(None, |_| Reply::Accepted(Vec::new())));
        let address = server.address.to_string();
        let insecure = ("OTEL_EXPORTER_OTLP_INSECURE", "True");
        let pusher = start(&node, from_env(&[(PROTOCOL, "gRPC"), (ENDPOINT, &address), insecure]));
        node.step(&pusher);
        wait_until("a call", || !server.calls().is_empty());
    });
}

#[test]
fn only_targets_whose_endpoint_comes_from_the_environment_are_disabled() {
    let Some(log) = isolated_stderr(|| {
        for disabling_variable in [("OTEL_SDK_DISABLED", "TRUE"), ("OTEL_METRICS_EXPORTER", "none")]
        {
            // The URL of `disabled` comes from a variable, and that of `explicit` from the code.
            let disabled = FakeServer::always_ok("127.0.0.1:0");
            let explicit = FakeServer::always_ok("127.0.0.1:0");
            let (node, url) = (Node::new(), disabled.url());
            let pusher = Pusher::builder(&node.engine)
                .target("otel", from_env(&[disabling_variable, (ENDPOINT, &url)]))
                .target(
                    "own",
                    with_short_delays(with_variables(&[disabling_variable], || {
                        Target::otlp(explicit.url())
                    })),
                )
                .start()
                .unwrap();
            node.step(&pusher);
            explicit.wait_for(1);
            assert_eq!(Vec::from_iter(pusher.stop().targets.iter().map(|it| &*it.name)), ["own"]);

            let without_targets = start(&node, from_env(&[disabling_variable, (ENDPOINT, &url)]));
            node.step(&without_targets);
            assert!(without_targets.stop().is_complete() && disabled.requests().is_empty());
        }
    }) else {
        return;
    };
    assert!(log.contains("push target \"otel\" is turned off by OTEL_SDK_DISABLED=true"), "{log}");
    assert!(log.contains("is turned off by OTEL_METRICS_EXPORTER=none"), "{log}");
}

#[test]
fn errors_and_warnings_name_the_variable() {
    let Some(log) = isolated_stderr(|| {
        let (node, receiver) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
        let address = receiver.address.to_string();
        let specific = "OTEL_EXPORTER_OTLP_METRICS_ENDPOINT";
        let certificate = "OTEL_EXPORTER_OTLP_CERTIFICATE";
        // Each case has the variables to set, and the variable that the error must name. `address`
        // is not a valid HTTP endpoint, because it has no scheme.
        let cases: [(&[(&str, &str)], &str); 3] = [
            (&[(ENDPOINT, &address)], ENDPOINT),
            (&[(ENDPOINT, &receiver.url()), (specific, &address)], specific),
            // The file is read because gRPC uses TLS by default.
            (
                &[(PROTOCOL, "grpc"), (ENDPOINT, &address), (certificate, "/missing/ca.pem")],
                certificate,
            ),
        ];
        for (variables, name) in cases {
            let builder = Pusher::builder(&node.engine).target("t", from_env(variables));
            let error = builder.start().unwrap_err().to_string();
            assert!(error.contains(&format!("the variable {name}: ")), "{error}");
        }
        let text = "[targets.t]\ntype = 'otlp'";
        let parse = || tachometer::config::Config::parse(text).unwrap_err().to_string();
        let error = with_variables(&[(ENDPOINT, &address)], parse);
        assert!(
            error.contains(&format!("`targets.t`: the variable {ENDPOINT}: bad URL")),
            "{error}"
        );

        let headers = ("OTEL_EXPORTER_OTLP_HEADERS", "not a name=hunter2");
        start(&node, from_env(&[(ENDPOINT, &receiver.url()), headers])).stop();
    }) else {
        return;
    };
    assert!(log.contains("OTEL_EXPORTER_OTLP_HEADERS has an invalid value"), "{log}");
    assert!(!log.contains("hunter2"), "{log}");
}
