//! Starts the processes of the [nodes](crate::node), and talks to them.

use crate::{Fault, Result, node};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Command, Stdio};

/// The process of a node, which is killed on drop.
pub struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
    /// Where it serves its metrics.
    pub listener: SocketAddr,
}

/// What monitoring has taken in a node's process.
pub struct Usage {
    pub resident_bytes: f64,
    pub cpu_seconds: f64,
}

fn read_pair(output: &mut BufReader<ChildStdout>) -> Result<(String, String)> {
    let mut line = String::new();
    output.read_line(&mut line)?;
    let (first, second) = line.trim().split_once(' ').ok_or("a node has ended")?;
    Ok((first.to_owned(), second.to_owned()))
}

/// Starts three nodes with the configuration `settings`, and introduces them to each other.
pub fn start_three(election_ticks: usize, groups: usize, settings: &str) -> Result<Vec<Process>> {
    let (mut nodes, mut peers) = (Vec::new(), Vec::new());
    for id in ["1", "2", "3"] {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["node", id, &election_ticks.to_string(), &groups.to_string(), settings]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut output = BufReader::new(child.stdout.take().ok_or("no output")?);
        let (peer, listener) = read_pair(&mut output)?;
        peers.push(peer);
        nodes.push(Process { child, output, listener: listener.parse()? });
    }
    for node in &mut nodes {
        node.tell(&peers.join(" "))?;
    }
    Ok(nodes)
}

impl Process {
    fn tell(&mut self, line: &str) -> Result {
        Ok(writeln!(self.child.stdin.as_mut().ok_or("no input")?, "{line}")?)
    }

    pub fn begin(&mut self, fault: Fault) -> Result {
        self.tell(&(fault as usize).to_string())
    }

    pub fn usage(&mut self) -> Result<Usage> {
        self.tell(node::USAGE)?;
        let (bytes, seconds) = read_pair(&mut self.output)?;
        Ok(Usage { resident_bytes: bytes.parse()?, cpu_seconds: seconds.parse()? })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
