//! Starts the processes of the [nodes](crate::node), and talks to them.

use crate::plan::Fault;
use crate::{Result, node};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The process of a node, which is killed on drop.
pub struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
    /// Its ID, its election timeout, its number of groups and its configuration.
    arguments: [String; 4],
    /// Where it receives the messages of its peers.
    socket: SocketAddr,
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
    let mut nodes = Vec::new();
    for id in ["1", "2", "3"] {
        let arguments = [id, &election_ticks.to_string(), &groups.to_string(), settings];
        nodes.push(Process::start(arguments.map(str::to_owned), [ANY_PORT; 2], "[]")?);
    }
    let peers = peers(&nodes);
    for node in &mut nodes {
        node.tell(&peers)?;
    }
    Ok(nodes)
}

fn peers(nodes: &[Process]) -> String {
    Vec::from_iter(nodes.iter().map(|node| node.socket.to_string())).join(" ")
}

/// Waits until the node at `position`, which was told to reboot, has been gone for the time `away`. Then starts it
/// again, with its logs and its addresses.
pub fn bring_back(nodes: &mut [Process], position: usize, away: Duration) -> Result {
    let peers = peers(nodes);
    let node = &mut nodes[position];
    let mut logs = String::new();
    node.output.read_line(&mut logs)?;
    node.child.wait()?;

    // Keep other programs from taking the ports meanwhile. Each scrape fails at once.
    let ports = (UdpSocket::bind(node.socket)?, TcpListener::bind(node.listener)?);
    ports.1.set_nonblocking(true)?;
    let left_at = Instant::now();
    while left_at.elapsed() < away {
        while ports.1.accept().is_ok() {}
        std::thread::sleep(node::TICK);
    }
    drop(ports);

    *node = Process::start(node.arguments.clone(), [node.socket, node.listener], logs.trim())?;
    node.tell(&peers)
}

impl Process {
    fn start(arguments: [String; 4], addresses: [SocketAddr; 2], logs: &str) -> Result<Process> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("node").args(&arguments).args(addresses.map(|address| address.to_string()));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        writeln!(child.stdin.as_mut().ok_or("no input")?, "{logs}")?;
        let mut output = BufReader::new(child.stdout.take().ok_or("no output")?);
        let (socket, listener) = read_pair(&mut output)?;
        Ok(Process {
            child,
            output,
            arguments,
            socket: socket.parse()?,
            listener: listener.parse()?,
        })
    }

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
