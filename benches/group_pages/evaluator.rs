//! Starts the server that scrapes the nodes and evaluates the rules.

use std::process::{Command, Stdio};
use std::time::Duration;
use test_support::servers::Server;

/// Of both scrapes and evaluations.
pub const PROMETHEUS_INTERVAL: Duration = Duration::from_secs(15);
pub const FLEET_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
pub enum Evaluator {
    /// Prometheus, with the files of `tacho generate prometheus`.
    Prometheus,
    /// `tacho fleet`.
    Fleet,
}

impl Evaluator {
    /// Returns the time in which the server learns of a change: one interval for the scrape, one for the
    /// evaluation, and one to spare.
    pub fn delay(self) -> Duration {
        match self {
            Evaluator::Prometheus => 3 * PROMETHEUS_INTERVAL,
            Evaluator::Fleet => 3 * FLEET_INTERVAL,
        }
    }

    /// `targets` are the `--target` arguments for `tacho`.
    pub fn start(self, tacho: &str, targets: &[String]) -> Server {
        match self {
            Evaluator::Prometheus => start_prometheus(tacho, targets),
            Evaluator::Fleet => start_fleet(tacho, targets),
        }
    }
}

fn start_prometheus(tacho: &str, targets: &[String]) -> Server {
    Server::start_with_ready_path("prometheus", 1, "/-/ready", |folder, ports| {
        let mut generate = Command::new(tacho);
        generate.args([
            "generate",
            "prometheus",
            "--bundle",
            "raft",
            &format!("--interval={PROMETHEUS_INTERVAL:?}"),
        ]);
        generate.args(targets).arg("--out").arg(folder).stdout(Stdio::null());
        let status = generate.status().unwrap_or_else(|error| panic!("{tacho}: {error}"));
        assert!(status.success(), "{generate:?} ended with {status}");
        let mut command = Command::new("prometheus");
        command.current_dir(folder).arg(format!("--web.listen-address={}", ports[0]));
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command
    })
}

fn start_fleet(tacho: &str, targets: &[String]) -> Server {
    Server::start_with_ready_path("fleet", 1, "/api/v1/alerts", |folder, ports| {
        let mut command = Command::new(tacho);
        command
            .current_dir(folder)
            .args(["fleet", &format!("--interval={FLEET_INTERVAL:?}")])
            .args(targets);
        command.arg(format!("--listen={}", ports[0]));
        command
    })
}
