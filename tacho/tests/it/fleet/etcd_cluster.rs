//! Runs an unmodified etcd cluster, and a Prometheus that scrapes it.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;
use test_support::loopback::{free_addresses, wait_for};
use test_support::servers::{Server, ServerProcess, http_request};

/// The scrape interval, in seconds.
pub const INTERVAL: f64 = 2.0;

pub struct Member {
    pub name: String,
    pub client: SocketAddr,
    pub metrics: SocketAddr,
    pub process: Option<ServerProcess>,
    peer: SocketAddr,
    directory: PathBuf,
    /// The names and peer URLs of all members.
    cluster: String,
}

/// Starts three members, with their data in `folder`.
pub fn start_members(folder: &Path) -> [Member; 3] {
    let mut members = ["m1", "m2", "m3"].map(|name| {
        let [peer, client, metrics] = free_addresses(3)[..] else { panic!("three addresses") };
        let (directory, cluster) = (folder.join(name), String::new());
        Member { name: name.to_owned(), client, metrics, process: None, peer, directory, cluster }
    });
    let cluster = members.each_ref().map(|item| format!("{}=http://{}", item.name, item.peer));
    for member in &mut members {
        member.cluster = cluster.join(",");
        member.start();
    }
    members
}

impl Member {
    pub fn start(&mut self) {
        self.run(Command::new("etcd"));
    }

    /// Starts the member with each sync of its log delayed by 300 ms.
    pub fn start_with_slow_disk(&mut self) {
        // With `-D`, etcd is the child of this process, and strace ends when etcd does.
        let mut command = Command::new("strace");
        command.args(["-D", "-f", "--seccomp-bpf", "-qq", "-e", "trace=fdatasync"]);
        command.args(["-e", "inject=fdatasync:delay_enter=300000", "etcd"]);
        self.run(command);
    }

    fn run(&mut self, mut command: Command) {
        command
            .args(["--name", &self.name, "--initial-cluster", &self.cluster])
            .arg(format!("--data-dir={}", self.directory.display()))
            .arg(format!("--listen-peer-urls=http://{}", self.peer))
            .arg(format!("--initial-advertise-peer-urls=http://{}", self.peer))
            .arg(format!("--listen-client-urls=http://{}", self.client))
            .arg(format!("--advertise-client-urls=http://{}", self.client))
            .arg(format!("--listen-metrics-urls=http://{}", self.metrics))
            .args(["--heartbeat-interval=100", "--election-timeout=2000"])
            .arg("--quota-backend-bytes=2000000")
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        self.process =
            Some(ServerProcess::start(&mut command, &[self.peer], "").expect("etcd starts"));
    }

    /// Returns the member's metrics, or an empty page if it does not respond.
    pub fn page(&self) -> String {
        let response = http_request(self.metrics, "GET", "/metrics", "", b"");
        response.map(|(_, body)| body).unwrap_or_default()
    }

    /// Calls a method of etcd's API, and returns its response or its error.
    pub fn call(&self, method: &str, request: &Value) -> Value {
        let (path, body) = (format!("/v3/{method}"), request.to_string());
        let response = http_request(self.client, "POST", &path, "", body.as_bytes());
        serde_json::from_str(&response.expect("a response").1).expect("JSON")
    }

    /// Waits until the member has a leader, and returns the member's own ID.
    pub fn wait_until_joined(&self) -> String {
        wait_for("the member to join", || {
            let page = self.page();
            let (_, rest) = page.split_once("etcd_server_id{server_id=\"")?;
            let (id, _) = rest.split_once('"')?;
            page.contains("\netcd_server_has_leader 1").then(|| id.to_owned())
        })
    }
}

/// `rule_files` is a list of names in `folder`, which may be empty.
pub fn start_prometheus(folder: &Path, members: &[Member], rule_files: &str) -> Server {
    let mut config = format!(
        "global: {{scrape_interval: {INTERVAL}s, scrape_timeout: {INTERVAL}s, evaluation_interval: {INTERVAL}s}}\n\
         rule_files: [{rule_files}]\nscrape_configs:\n- job_name: etcd\n  static_configs:\n"
    );
    for Member { name, metrics, .. } in members {
        config += &format!("  - {{targets: ['{metrics}'], labels: {{instance: {name}}}}}\n");
    }
    fs::write(folder.join("prometheus.yml"), config).expect("the file is written");
    Server::start_with_ready_path("prometheus", 1, "/-/ready", |data_dir, ports| {
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", folder.join("prometheus.yml").display()))
            .arg(format!("--storage.tsdb.path={}", data_dir.join("data").display()))
            .arg(format!("--web.listen-address={}", ports[0]));
        command
    })
}
