//! Runs `tacho raft` with periodic leader kills and a rule that fires at each election.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use tachometer::catalogue::raft::RaftMetrics;
use tachometer::rules::RuleFile;

use super::process::Process;

/// Returns a rule file whose alert fires for `window`, such as `4s`, after each election.
pub fn election_rule(window: &str) -> String {
    format!(
        "
groups:
- name: test
  rules:
  - alert: ElectionHeld
    expr: max(raft_current_term) > max(raft_current_term offset {window})
    labels:
      severity: warning
      component: consensus
    annotations:
      summary: An election was held
      description: Term {{{{ $value }}}} began.
      action: Look who lost the leader.
"
    )
}

/// Returns a rule file with the rules of `RaftMetrics`.
pub fn raft_rules() -> String {
    RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).expect("rules").to_yaml()
}

/// Writes [`raft_rules`] and [`election_rule`] to `folder`, and returns the flags that load only them.
pub fn rules(folder: &Path, window: &str) -> Vec<String> {
    let [raft, rules, config] =
        ["raft.yml", "rules.yml", "only-files.toml"].map(|name| folder.join(name));
    std::fs::write(&raft, raft_rules()).expect("the file is written");
    std::fs::write(&rules, election_rule(window)).expect("the file is written");
    std::fs::write(&config, "rules.keep_built_in = false").expect("the file is written");
    let [raft, rules, config] = [raft, rules, config].map(|path| path.display().to_string());
    ["--rules", &raft, "--rules", &rules, "--config", &config].map(str::to_owned).into()
}

/// A `tacho` process that serves a dashboard at `address`. The process receives SIGKILL on drop.
pub struct Cluster {
    pub process: Process,
    pub address: SocketAddr,
}

impl Cluster {
    /// Starts a run that listens at `address` and kills the leader every `kill_interval`.
    pub fn start(address: &str, kill_interval: &str, arguments: &[String]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
        // Use few clients, to leave CPU time for the browser.
        command.args(["raft", "--log", "memory", "--clients", "2", "--listen", address]);
        command.args(["--kill-leader-every", kill_interval]).args(arguments);
        Self::spawn(&mut command)
    }

    /// Runs `tacho raft` or `tacho open`, and waits until it prints the address of its dashboard.
    pub fn spawn(command: &mut Command) -> Self {
        let mut process = Process::spawn(command);
        let address = process.wait_for_address();
        Self { process, address }
    }

    pub fn dashboard_url(&self) -> String {
        format!("http://{}/", self.address)
    }
}
