//! Tests of sources defined in a configuration file.

use tachometer::config::Config;
use tachometer::{Engine, Registry};
use test_support::loopback::wait_until;
use test_support::push::fake::{FakeServer, send_text};

fn parse_error(text: &str) -> String {
    Config::parse(text).expect_err(text).to_string()
}

#[test]
fn configuration_errors_name_the_line_and_key() {
    let json = "[sources.a]\ntype = \"json\"\nurl = \"http://h/\"\n";
    for (text, expected) in [
        ("[sources.a]\nurl = \"http://h/\"", "`type`"),
        ("[sources.a]\ntype = \"hosts\"", "`host`"),
        ("[sources.a]\ntype = \"page\"", "no `url`"),
        ("[sources.a]\ntype = \"host\"\nurl = \"http://h/\"", "does not have this key"),
        ("[sources.a]\ntype = \"page\"\nurl = \"h\"", "scheme"),
        ("[sources.a]\ntype = \"page\"\nurl = \"http://h/\"\nuser = \"u\"", "`password`"),
        ("[sources.a]\ntype = \"command\"\ncommand = [\"echo\"]", "absolute"),
        ("[sources.a]\ntype = \"host\"\ninterval = \"0s\"", "below"),
        ("[sources.a]\ntype = \"host\"\nlabels = { \"a b\" = \"c\" }", "a b"),
        (json, "no `metrics`"),
        (&format!("{json}[sources.a.metrics.x]\npath = \"a[\""), "no matching ']'"),
        (&format!("{json}[sources.a.metrics.x]\npath = \"a\"\nscale = 0.0"), "scale"),
        (&format!("{json}[sources.a.metrics.x]\npaht = \"a\""), "unknown field `paht`"),
    ] {
        let message = parse_error(text);
        assert!(message.contains(expected), "{text}\n{message}");
        assert!(message.contains("line "), "{text}\n{message}");
    }
}

#[test]
fn configured_sources_are_polled() {
    let fake = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Length: 20\r\nConnection: close\r\n\r\n{\"x\": [{\"y\": \"25\"}]}",
        );
    });
    let text = format!(
        "[sources.machine]\ntype = \"host\"\nnode_id = \"n1\"\ninterval = \"100ms\"\n\
         [sources.api]\ntype = \"json\"\nurl = \"http://{}/status?key=hunter2\"\nbearer_token = \"hunter3\"\n\
         [sources.api.metrics.y_seconds]\npath = \"x[*].y\"\nscale = 0.001\nlabel_paths = {{ at = \"x[*]\" }}\n\
         [sources.api.labels]\nzone = \"b\"\n\
         [sources.printed]\ntype = \"command\"\ncommand = [\"/bin/echo\", \"printed 3\"]\nsource_label = false\n",
        fake.address
    );
    let config = Config::parse(&text).unwrap();
    let description = format!("{} {config:?}", config.description());
    // The two secrets, `hunter2` and `hunter3`, must not appear.
    assert!(!description.contains("hunter"), "{description}");
    assert!(
        description.contains("source machine: host, every 100ms")
            && description.contains("source printed: command /bin/echo")
    );
    let engine = Engine::builder().registry(&Registry::new()).start().unwrap();
    let sources = config.sources().unwrap().unwrap().start(&engine).unwrap();
    assert_eq!(sources.names(), ["api", "machine", "printed"]);
    let labels = [("at", "0"), ("source", "api"), ("zone", "b")];
    wait_until("series from all three sources", || {
        let now = engine.refresh();
        now.gauge_with("y_seconds", &labels) == Ok(0.025)
            && now.gauge_with("node_memory_usage", &[("node_id", "n1")]).is_ok()
            && now.gauge("printed") == Ok(3.0)
    });
    assert!(Config::parse("").unwrap().sources().unwrap().is_none());
}
