//! Runs Prometheus on loopback and queries it.

use crate::loopback::wait;
use crate::servers::{self, Server, percent_encoded};
use std::net::SocketAddr;
use std::process::Command;

/// Returns the value of a query with a single series, or `None` if the result is empty.
pub fn query(address: SocketAddr, query: &str) -> Option<f64> {
    let path = format!("/api/v1/query?query={}", percent_encoded(query));
    let (status, body) = servers::http_request(address, "GET", &path, "", b"").unwrap();
    assert_eq!(status, 200, "{query}: {body}");
    let mut values = body.split("\"value\":[").skip(1);
    // Each piece starts like `1700000000.123,"42"]}`, with the value in quotes.
    let value = values.next()?.split('"').nth(1).unwrap().parse().unwrap();
    assert!(values.next().is_none(), "{query} gives several: {body}");
    Some(value)
}

/// A running Prometheus, which is killed on drop.
pub struct Prometheus(Server);

impl Prometheus {
    /// Starts a server that scrapes `target` five times a second.
    pub fn scraping(target: SocketAddr) -> Prometheus {
        Prometheus::scraping_with(target, "")
    }

    /// Like [`Prometheus::scraping`], with extra scrape settings. They are appended to a YAML
    /// flow mapping, so they start with a comma, as in `, scheme: https`.
    pub fn scraping_with(target: SocketAddr, settings: &str) -> Prometheus {
        Prometheus::start(Some((target, settings)), None, &[])
    }

    /// Like [`Prometheus::scraping_with`], with a rule file. Rules run five times a second by
    /// default.
    pub fn with_rules(target: SocketAddr, settings: &str, rules: &str) -> Prometheus {
        Prometheus::start(Some((target, settings)), Some(rules), &[])
    }

    /// Starts a server that evaluates `rules`, accepts remote write and scrapes nothing.
    pub fn receiving(rules: &str) -> Prometheus {
        Prometheus::start(None, Some(rules), &["--web.enable-remote-write-receiver"])
    }

    /// Returns the path of the rule file, as Prometheus reports it.
    pub fn rule_file(&self) -> String {
        self.0.folder.join("rules.yml").display().to_string()
    }

    /// Starts a server with extra arguments, which scrapes `target` if given.
    pub fn with_arguments(target: Option<SocketAddr>, arguments: &[&str]) -> Prometheus {
        Prometheus::start(target.map(|target| (target, "")), None, arguments)
    }

    /// Like [`Prometheus::scraping_with`], with extra arguments.
    pub fn scraping_with_arguments(
        target: SocketAddr,
        settings: &str,
        arguments: &[&str],
    ) -> Prometheus {
        Prometheus::start(Some((target, settings)), None, arguments)
    }

    /// Returns the major and minor version of the first `prometheus` in `PATH`.
    pub fn version() -> (u32, u32) {
        let output = Command::new("prometheus").arg("--version").output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let mut numbers = text.split_once("version ").expect(&text).1.split('.');
        let mut next = || numbers.next().and_then(|number| number.parse().ok()).expect(&text);
        (next(), next())
    }

    /// Starts a server. `target` is the address to scrape with its extra scrape settings, and
    /// `rules` is the text of a rule file.
    fn start(
        target: Option<(SocketAddr, &str)>,
        rules: Option<&str>,
        arguments: &[&str],
    ) -> Prometheus {
        let mut config = "global: {scrape_interval: 200ms, scrape_timeout: 200ms".to_owned();
        // Set `evaluation_interval` only if there are rules, because it also changes the default
        // step of subqueries.
        config += match rules {
            Some(_) => ", evaluation_interval: 200ms}\nrule_files: [rules.yml]\n",
            None => "}\n",
        };
        if let Some((target, settings)) = target {
            config += &format!(
                "scrape_configs:\n\
                 - {{job_name: tachometer, static_configs: [{{targets: ['{target}']}}]{settings}}}\n"
            );
        }
        Prometheus(Server::start_with_ready_path("prometheus", 1, "/-/ready", |folder, ports| {
            let file = folder.join("prometheus.yml");
            std::fs::write(&file, &config).unwrap();
            if let Some(rules) = rules {
                std::fs::write(folder.join("rules.yml"), rules).unwrap();
            }
            let mut command = Command::new("prometheus");
            command
                .arg(format!("--config.file={}", file.display()))
                .arg(format!("--storage.tsdb.path={}", folder.join("data").display()))
                .arg(format!("--web.listen-address={}", ports[0]))
                .arg("--enable-feature=exemplar-storage")
                .args(arguments);
            command
        }))
    }

    /// Returns the address that the server listens on.
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// See [`query`].
    pub fn query(&self, expression: &str) -> Option<f64> {
        query(self.address(), expression)
    }

    /// Panics if the server has counted an exemplar as out of order, or has logged a warning or an
    /// error about exemplars.
    pub fn assert_rejected_no_exemplar(&self) {
        let (_, metrics) = self.0.http_request("GET", "/metrics", "", b"");
        for stage in
            ["tsdb_exemplar_out_of_order_exemplars", "target_scrapes_exemplar_out_of_order"]
        {
            let name = format!("prometheus_{stage}_total ");
            let count = metrics.lines().find_map(|line| line.strip_prefix(&name));
            assert_eq!(count, Some("0"), "{name}");
        }
        let log = std::fs::read_to_string(self.0.folder.join("errors")).unwrap().to_lowercase();
        for line in log.lines().filter(|line| line.contains("exemplar")) {
            assert!(line.contains("level=info"), "{line}");
        }
    }

    /// Waits until a query returns `expected`.
    pub fn wait_for(&self, query: &str, expected: f64) {
        wait(|| match self.query(query) {
            value if value == Some(expected) => Ok(()),
            value => Err(format!("{query} is {value:?}, not {expected}")),
        });
    }
}
