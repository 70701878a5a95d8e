//! A real `tacho raft` of which leaders are killed, with a rule that fires at each election.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// An election is an alert, for a few seconds.
pub const RULES: &str = "groups: [{name: test, rules: [{alert: ElectionHeld, \
                     expr: 'max(raft_current_term) > max(raft_current_term offset 4s)', \
                     labels: {severity: warning, component: consensus}, \
                     annotations: {summary: An election was held, description: 'Term {{ $value }} began.', \
                     action: Look who lost the leader.}}]}]";

/// What ships with tachometer.
pub const SHIPPED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/rules/src/raft.yml");

/// Arguments for [`RULES`], written to `folder`, beside what ships.
pub fn rules(folder: &Path) -> Vec<String> {
    let rules = folder.join("rules.yml");
    std::fs::write(&rules, RULES).expect("the file is written");
    ["--rules", SHIPPED, "--rules", &rules.display().to_string()].map(str::to_owned).into()
}

/// A run; killed with the value.
pub struct Cluster {
    child: Child,
    pub address: SocketAddr,
}

impl Cluster {
    /// Starts a run that serves at `address`; leaders are killed as `kills` says.
    pub fn start(address: &str, kills: &str, arguments: &[String]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
        // Few clients: the machine is to have time for the browser.
        command.args(["raft", "--log", "memory", "--clients", "2", "--listen", address]);
        command.args(["--kill-leader-every", kills]).args(arguments);
        let spawned = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
        let mut child = spawned.expect("the command runs");
        let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
        let mut said = Vec::new();
        let address = lines.find_map(|line| {
            let line = line.expect("text");
            said.push(line.clone());
            let address = line.strip_prefix("dashboard at http://")?.strip_suffix('/')?;
            Some(address.parse().expect("an address"))
        });
        std::thread::spawn(move || lines.for_each(drop));
        Self {
            child,
            address: address.unwrap_or_else(|| panic!("it says where its page is: {said:?}")),
        }
    }

    pub fn page(&self) -> String {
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
