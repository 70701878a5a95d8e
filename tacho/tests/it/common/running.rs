//! Runs `tacho raft` with periodic leader kills and a rule that fires at each election.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

/// A rule that fires for a few seconds after each election.
pub const RULES: &str = "groups: [{name: test, rules: [{alert: ElectionHeld, \
                     expr: 'max(raft_current_term) > max(raft_current_term offset 4s)', \
                     labels: {severity: warning, component: consensus}, \
                     annotations: {summary: An election was held, description: 'Term {{ $value }} began.', \
                     action: Look who lost the leader.}}]}]";

/// The path of the built-in Raft rules.
pub const BUILT_IN_RULES: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/rules/src/raft.yml");

/// Writes [`RULES`] to `folder`, and returns the flags that load them and the built-in rules.
pub fn rules(folder: &Path) -> Vec<String> {
    let rules = folder.join("rules.yml");
    std::fs::write(&rules, RULES).expect("the file is written");
    ["--rules", BUILT_IN_RULES, "--rules", &rules.display().to_string()].map(str::to_owned).into()
}

/// A `tacho` process with a dashboard, which receives SIGKILL on drop.
pub struct Cluster {
    child: Child,
    pub address: SocketAddr,
    log: Arc<Mutex<Vec<String>>>,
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
        let spawned = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
        let mut child = spawned.expect("the command runs");
        let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
        let mut log = Vec::new();
        let address = lines.find_map(|line| {
            let line = line.expect("text");
            log.push(line.clone());
            line.split_once(" http://")?.1.strip_suffix('/')?.parse().ok()
        });
        let address =
            address.unwrap_or_else(|| panic!("no dashboard address was printed: {log:?}"));
        let log = Arc::new(Mutex::new(log));
        let shared = Arc::clone(&log);
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                shared.lock().expect("no panic").push(line);
            }
        });
        Self { child, address, log }
    }

    /// The lines that the process has written to standard error so far.
    pub fn log(&self) -> Vec<String> {
        self.log.lock().expect("no panic").clone()
    }

    pub fn dashboard_url(&self) -> String {
        format!("http://{}/", self.address)
    }

    /// Sends a signal, such as `libc::SIGSTOP`.
    pub fn signal(&self, signal: libc::c_int) {
        test_support::process::signal(&self.child, signal);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
