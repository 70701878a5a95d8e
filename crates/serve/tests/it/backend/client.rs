//! A `Backend` is a client of another server's query API. Here that server is a tachometer
//! listener, which is reached with credentials, over TLS and over a Unix socket.

use crate::backend::Proxy;
use std::sync::Arc;
use std::time::Duration;
use tachometer::backend::BackendError;
use tachometer::query::{Answer, Settings};
use tachometer::{Backend, Engine, Listener, ListenerBuilder, ManualClock, Registry};
use test_support::http::tools;
use test_support::promql::memory::MemorySource;
use test_support::run_isolated;

/// The time of the engine's clock and of the last sample, in seconds since the Unix epoch.
const END: i64 = 1_700_000_600;

fn engine() -> Engine {
    let clock = ManualClock::at(Duration::from_secs(END as u64));
    Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap()
}

/// Returns a builder for a listener with one series, `a`, that rises from 0 to 600 at [`END`].
fn backend_listener() -> ListenerBuilder {
    let samples: Vec<_> = (0..=600).map(|i| ((END - 600 + i) * 1_000, i as f64)).collect();
    let memory = MemorySource::default().with(&[("__name__", "a"), ("x", "ü \"1\"")], &samples);
    Listener::builder().query(Arc::new(memory), Settings::default())
}

/// Returns the value of `sum(a)` at [`END`].
fn query_sum(backend: &Backend) -> Result<f64, BackendError> {
    match backend.instant("sum(a)", Some(END * 1_000))? {
        Answer::Vector(samples) => Ok(samples[0].value.as_float().unwrap()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn connects_with_a_prefix_and_credentials() {
    let engine = engine();
    let builder =
        backend_listener().prefix("/in").basic_auth("node", "pass:word").bearer_token("token");
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let client_builder = || Backend::builder(format!("http://{}/in/", listener.local_addr()));
    assert_eq!(
        query_sum(&client_builder().basic_auth("node", "pass:word").build().unwrap()),
        Ok(600.0)
    );
    let backend = client_builder().bearer_token("token");
    assert_eq!(query_sum(&backend.clone().build().unwrap()), Ok(600.0));
    let denied = query_sum(&client_builder().bearer_token("other").build().unwrap()).unwrap_err();
    assert!(matches!(&denied, BackendError::Denied { status: 401, .. }), "{denied}");
    assert!(!format!("{backend:?}{denied}").contains("token\""));
    let wrong_path = Backend::builder(format!("http://{}/in/out", listener.local_addr()));
    let wrong_path =
        query_sum(&wrong_path.bearer_token("token").build().unwrap()).unwrap_err().to_string();
    assert!(wrong_path.contains("404") && wrong_path.contains("/api/v1"), "{wrong_path}");
    // Results and errors pass through a second listener.
    let proxy = Proxy::new(backend);
    let query = format!("/api/v1/query?query=a&time={END}");
    assert!(proxy.get(&query).1.contains(r#"{"metric":{"__name__":"a","x":"ü \"1\""}"#));
    let (status, body) = proxy.get("/api/v1/query?query=sum(");
    assert!(status == 400 && body.contains("bad_data"), "{body}");
    listener.stop();
    let (status, body) = proxy.get(&query);
    assert!(status == 503 && body.contains("unavailable") && body.contains("127.0.0.1"), "{body}");
    assert_eq!(proxy.get("/metrics").0, 200);
    assert_eq!((proxy.call_count("unreachable"), proxy.call_count("answered")), (1, 1));
}

#[test]
fn reconnects_after_the_backend_closes_the_connection() {
    // Run in a separate process: a child that another test spawns would inherit the listener's
    // socket, and keep it open until the child calls `exec`.
    run_isolated(|| {
        let engine = engine();
        let listener = backend_listener().bind(&engine, "127.0.0.1:0").unwrap();
        let address = listener.local_addr();
        let backend = Backend::new(format!("http://{address}")).unwrap();
        for _ in 0..3 {
            assert_eq!(query_sum(&backend), Ok(600.0));
        }
        listener.stop();
        assert!(matches!(query_sum(&backend), Err(BackendError::Unreachable { .. })));
        let _restarted = backend_listener().bind(&engine, address).unwrap();
        assert_eq!(query_sum(&backend), Ok(600.0));
    });
}

#[test]
fn connects_over_a_unix_socket() {
    let engine = engine();
    let folder = tools::folder("backend-socket");
    let path = folder.join("a.sock");
    let listener = backend_listener().bind_unix(&engine, &path).unwrap();
    let url = format!("unix:{}", path.display());
    let backend = Backend::new(&url).unwrap();
    assert_eq!((query_sum(&backend), query_sum(&backend)), (Ok(600.0), Ok(600.0)));
    listener.stop();
    let error = query_sum(&backend).unwrap_err().to_string();
    assert!(error.contains(&url), "{error}");
    // A server that accepts connections but never responds.
    let _silent = std::os::unix::net::UnixListener::bind(&path).unwrap();
    let limit = Duration::from_millis(200);
    let short_timeout = Backend::builder(&url).time_limit(limit).build().unwrap();
    let error = query_sum(&short_timeout).unwrap_err();
    assert!(matches!(error, BackendError::TimedOut { .. }), "{error}");
    std::fs::remove_dir_all(&folder).unwrap();
}

#[test]
#[ignore = "needs openssl"]
fn verifies_the_tls_certificate() {
    let engine = engine();
    let folder = tools::folder("backend-tls");
    let (certificate, key) = tools::certificate(&folder, "server");
    let builder = backend_listener().tls_pem_files(&certificate, &key);
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let client_builder = || Backend::builder(format!("https://{}", listener.local_addr()));
    let backend = client_builder().ca_file(&certificate);
    assert_eq!(query_sum(&backend.clone().build().unwrap()), Ok(600.0));
    let (other, _) = tools::certificate(&folder, "other");
    let error = query_sum(&client_builder().ca_file(&other).build().unwrap()).unwrap_err();
    assert!(matches!(&error, BackendError::Unreachable { .. }), "{error}");
    assert!(error.to_string().contains("certificate"), "{error}");
    let missing =
        client_builder().ca_file(folder.join("none.pem")).build().unwrap_err().to_string();
    assert!(missing.contains("none.pem"), "{missing}");
    let plain = Backend::new(format!("http://{}", listener.local_addr())).unwrap();
    assert!(query_sum(&plain).is_err());
    std::fs::remove_dir_all(&folder).unwrap();
}

#[test]
fn urls_are_normalized_or_rejected_with_a_reason() {
    for (url, base) in [
        ("http://a:9090", "http://a:9090"),
        ("http://a:9090/", "http://a:9090"),
        ("http://a", "http://a"),
        ("http://[::1]:9090/prometheus/", "http://[::1]:9090/prometheus"),
        ("unix:/run/a b.sock", "unix:/run/a b.sock"),
    ] {
        assert_eq!(Backend::new(url).unwrap().address(), base, "{url}");
    }
    for (url, message_part) in [
        ("", "write unix:PATH"),
        ("a:9090", "http://"),
        ("ftp://a", "scheme"),
        ("http://", "host"),
        ("/path", "write unix:PATH"),
        ("http://user:secret@a", "basic_auth"),
        ("http://a?dedup=true", "parameter"),
        ("http://a/#x", "fragment"),
        ("http://a/api/v1/", "/api/v1"),
        ("unix:", "socket"),
    ] {
        let error = Backend::new(url).unwrap_err().to_string();
        assert!(error.contains(message_part) && !error.contains("secret"), "{url}: {error}");
    }
}

#[test]
fn rejects_invalid_settings() {
    let new = || Backend::builder("http://a");
    for (builder, message_part) in [
        (new().time_limit(Duration::ZERO), "time_limit"),
        (new().max_bytes(0), "max_bytes"),
        (new().header("a b", "c"), "a b"),
        (new().header("a", "c\nd"), "one line"),
        (new().bearer_token("c\r\nd"), "one line"),
        (new().header("Host", "c"), "sets this header itself"),
    ] {
        let error = builder.build().unwrap_err().to_string();
        assert!(error.contains(message_part), "{message_part}: {error}");
    }
}
