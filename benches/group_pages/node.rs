//! One of three processes, each with a replica of every group. Logs are in memory, and messages go over UDP.
//!
//! It reads a line with its [saved](crate::disk) logs, and prints its two addresses. Then it reads a line with those of
//! all nodes, and a line for each fault. For the line [`USAGE`], it prints what monitoring has taken so far.

use crate::plan::Fault;
use crate::{BUSY_GROUPS, FAULTY_GROUP, Result, disk, group_name};
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeType, Entry, EntryType, Message};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};
use std::collections::{BTreeMap, VecDeque};
use std::net::{SocketAddr, UdpSocket};
use std::ops::RangeInclusive;
use std::sync::mpsc::{self, TryRecvError};
use std::time::{Duration, Instant};
use tachometer::facade::consensus::{Groups, PendingRequest, Reply, Requests};
use tachometer::facade::raft::{Probe, ProbedNode};
use tachometer::{Monitor, Registry};
use test_support::process::{cpu_time, resident_bytes, thread_time};

pub const TICK: Duration = Duration::from_millis(200);
pub const ELECTION_TICKS: usize = 15;
/// TiKV's election timeout.
pub const SLOW_ELECTION_TICKS: usize = 50;
/// Asks for the bytes that have become resident since the `RawNode`s were made, and for the CPU seconds of all
/// threads but the Raft loop.
pub const USAGE: &str = "usage";
const HEARTBEAT_TICKS: usize = 5;
const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_DATAGRAM_BYTES: usize = 65_507;
/// While groups come and go, one of the last this many is replaced in each tick, the oldest first.
const PASSING_GROUPS: usize = 50;
/// With fewer groups, busy ones would come and go. With more, the numbers of new ones would outgrow a `u16`.
pub const GROUP_COUNTS: RangeInclusive<usize> = BUSY_GROUPS + PASSING_GROUPS..=60_000;

struct Write {
    index: u64,
    began: Instant,
    request: PendingRequest,
}

struct Replica {
    node: ProbedNode<MemStorage>,
    probe: Probe,
    requests: Requests,
    /// A write that is dropped has failed.
    waiting: VecDeque<Write>,
    is_cut_off: bool,
    is_apply_hung: bool,
    /// Whether it is removing node 3, which must not hear of that.
    is_removing: bool,
}

fn raw_node(
    id: u64,
    election_tick: usize,
    saved: Option<&disk::Saved>,
) -> Result<RawNode<MemStorage>> {
    let config = Config {
        election_tick,
        heartbeat_tick: HEARTBEAT_TICKS,
        check_quorum: true,
        pre_vote: true,
        ..Config::new(id)
    };
    let storage = MemStorage::new_with_conf_state((1..=3, []));
    if let Some(saved) = saved {
        disk::restore(&storage, saved)?;
    }
    Ok(RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!()))?)
}

impl Replica {
    fn start(groups: &Groups, group: usize, node: RawNode<MemStorage>) -> Result<Replica> {
        let id = node.raft.id;
        let probe = Probe::register(&groups.group(group_name(group)))?.always_ticks();
        let mut node = probe.follow(node);
        // Node 3 leads no busy group, so that cutting it off fails no write.
        let leaders = if group < BUSY_GROUPS { 2 } else { 3 };
        let is_new = node.raft.term == 0;
        if is_new && group as u64 % leaders + 1 == id {
            node.campaign()?;
        }
        let (requests, waiting) = (probe.requests(), VecDeque::new());
        Ok(Replica {
            node,
            probe,
            requests,
            waiting,
            is_cut_off: false,
            is_apply_hung: false,
            is_removing: false,
        })
    }

    /// Removes node 3 from the group, if this replica leads it.
    fn remove_third(&mut self) -> Result {
        if self.node.raft.state == StateRole::Leader {
            self.is_removing = true;
            let change_type = ConfChangeType::RemoveNode;
            let change = ConfChange { change_type, node_id: 3, ..ConfChange::default() };
            self.node.propose_conf_change(Vec::new(), change)?;
        }
        Ok(())
    }

    fn apply_changes(&mut self, entries: &[Entry]) -> Result {
        for entry in entries.iter().filter(|it| it.entry_type == EntryType::EntryConfChange) {
            self.node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data)?)?;
        }
        Ok(())
    }

    /// Takes a write if it leads.
    fn write(&mut self) -> Result {
        self.waiting.retain(|write| write.began.elapsed() < CLIENT_TIMEOUT);
        if self.node.raft.state != StateRole::Leader {
            self.waiting.clear();
            return Ok(());
        }
        let request = self.requests.start_write();
        self.node.propose(Vec::new(), vec![1])?;
        let index = self.node.raft.raft_log.last_index();
        self.waiting.push_back(Write { index, began: Instant::now(), request });
        Ok(())
    }

    /// Returns the messages to send.
    fn handle_ready(&mut self) -> Result<Vec<Message>> {
        let mut messages = Vec::new();
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            messages.extend(ready.take_messages());
            self.node.store().wl().append(ready.entries())?;
            messages.extend(ready.take_persisted_messages());
            self.apply_changes(ready.committed_entries())?;
            let mut rest = self.node.advance_append(ready);
            messages.extend(rest.take_messages());
            self.apply_changes(rest.committed_entries())?;
            if !self.is_apply_hung {
                self.node.advance_apply();
            }
        }
        let applied = self.node.raft.raft_log.applied;
        let served = self.waiting.partition_point(|write| write.index <= applied);
        for write in self.waiting.drain(..served) {
            write.request.reply(Reply::Served);
        }
        if self.is_cut_off {
            messages.clear();
        } else if self.is_removing {
            messages.retain(|message| message.to != 3);
        }
        Ok(messages)
    }
}

struct Host {
    id: u64,
    election_ticks: usize,
    groups: Groups,
    /// The number of groups at the start.
    first_groups: usize,
    /// By the number of their group.
    replicas: BTreeMap<usize, Replica>,
    /// Since when groups come and go, and how many have.
    churn: Option<(Instant, usize)>,
    socket: UdpSocket,
    peers: Vec<SocketAddr>,
    /// The next datagram for each node. Each message follows its group and its length, as `u16`s.
    outgoing: [Vec<u8>; 3],
}

impl Host {
    fn start_group(&mut self, group: usize, node: RawNode<MemStorage>) -> Result {
        let replica = Replica::start(&self.groups, group, node)?;
        self.replicas.insert(group, replica);
        Ok(())
    }

    fn replica(&mut self, group: usize) -> Result<&mut Replica> {
        Ok(self.replicas.get_mut(&group).ok_or("there is no such group")?)
    }

    /// This goes by the clock, so that the nodes agree although their ticks drift apart.
    fn replace_groups(&mut self) -> Result {
        while let Some((began, replaced)) = self.churn
            && began.elapsed() > TICK * u32::try_from(replaced)?
        {
            let new = self.first_groups + replaced;
            if let Some(Replica { node, probe, .. }) = self.replicas.remove(&(new - PASSING_GROUPS))
            {
                drop(node);
                probe.unregister();
            }
            self.start_group(new, raw_node(self.id, self.election_ticks, None)?)?;
            self.churn = Some((began, replaced + 1));
        }
        Ok(())
    }

    fn queue_messages(&mut self, group: usize) -> Result {
        for message in self.replica(group)?.handle_ready()? {
            let bytes = message.write_to_bytes()?;
            let datagram = &mut self.outgoing[message.to as usize - 1];
            datagram.extend(u16::try_from(group)?.to_le_bytes());
            datagram.extend(u16::try_from(bytes.len())?.to_le_bytes());
            datagram.extend(bytes);
            if datagram.len() > MAX_DATAGRAM_BYTES / 2 {
                self.send()?;
            }
        }
        Ok(())
    }

    fn send(&mut self) -> Result {
        for (datagram, peer) in self.outgoing.iter_mut().zip(&self.peers) {
            if !datagram.is_empty() {
                self.socket.send_to(datagram, peer)?;
                datagram.clear();
            }
        }
        Ok(())
    }

    fn tick(&mut self) -> Result {
        self.replace_groups()?;
        for group in Vec::from_iter(self.replicas.keys().copied()) {
            let replica = self.replica(group)?;
            replica.node.tick();
            if group < BUSY_GROUPS {
                replica.write()?;
            }
            self.queue_messages(group)?;
        }
        self.send()
    }

    fn receive(&mut self, mut datagram: &[u8]) -> Result {
        while let Some((head, rest)) = datagram.split_first_chunk::<4>() {
            let group = usize::from(u16::from_le_bytes([head[0], head[1]]));
            let (bytes, rest) = rest.split_at(u16::from_le_bytes([head[2], head[3]]).into());
            datagram = rest;
            if let Some(replica) = self.replicas.get_mut(&group).filter(|it| !it.is_cut_off) {
                match replica.node.step(Message::parse_from_bytes(bytes)?) {
                    // A response can come from a node that has been removed since.
                    Ok(()) | Err(raft::Error::StepPeerNotFound) => {}
                    Err(error) => return Err(error.into()),
                }
                self.queue_messages(group)?;
            }
        }
        self.send()
    }

    fn begin(&mut self, fault: Fault) -> Result {
        match fault {
            Fault::Quorum => self.replica(FAULTY_GROUP)?.is_cut_off = true,
            Fault::Apply => self.replica(FAULTY_GROUP)?.is_apply_hung = true,
            Fault::CutOff => self.replicas.values_mut().for_each(|it| it.is_cut_off = true),
            Fault::Death | Fault::SlowElections => std::process::exit(1),
            Fault::Moves => self.replicas.values_mut().try_for_each(Replica::remove_third)?,
            Fault::Churn => self.churn = Some((Instant::now(), 0)),
            Fault::Reboot => {
                let mut logs = Vec::new();
                for replica in self.replicas.values() {
                    logs.push(disk::save(&replica.node.raft)?);
                }
                println!("{}", serde_json::to_string(&logs)?);
                std::process::exit(1);
            }
        }
        Ok(())
    }
}

/// Runs with the configuration `settings` until its input ends. `addresses` are those for its peers and for scrapes.
pub fn run(
    id: u64,
    election_ticks: usize,
    groups: usize,
    settings: &str,
    addresses: [&str; 2],
) -> Result {
    let mut line = String::new();
    std::io::stdin().read_line(&mut line)?;
    let logs: Vec<disk::Saved> = serde_json::from_str(&line)?;
    let mut nodes = Vec::new();
    for group in 0..groups {
        nodes.push(raw_node(id, election_ticks, logs.get(group))?);
    }
    let resident_before = resident_bytes();
    let config = tachometer::config::Config::parse(settings)?;
    let monitor = Monitor::builder().config(config).listen(addresses[1]).start()?;
    let socket = UdpSocket::bind(addresses[0])?;
    let listener = monitor.listener().ok_or("there is no listener")?;
    println!("{} {}", socket.local_addr()?, listener.local_addr());
    let (sender, lines) = mpsc::channel();
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|line| sender.send(line)));

    let mut host = Host {
        id,
        election_ticks,
        groups: Groups::register(Registry::global())?,
        first_groups: groups,
        replicas: BTreeMap::new(),
        churn: None,
        socket,
        peers: Vec::new(),
        outgoing: Default::default(),
    };
    for address in lines.recv()??.split(' ') {
        host.peers.push(address.parse()?);
    }
    for (group, node) in nodes.into_iter().enumerate() {
        host.start_group(group, node)?;
    }
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    loop {
        match lines.try_recv() {
            Ok(Ok(line)) if line == USAGE => {
                let loop_time = thread_time();
                let seconds = (cpu_time() - loop_time).as_secs_f64();
                println!("{} {seconds}", resident_bytes().saturating_sub(resident_before));
            }
            Ok(line) => host.begin(Fault::ALL[line?.parse::<usize>()?])?,
            Err(TryRecvError::Empty) => {}
            Err(TryRecvError::Disconnected) => return Ok(()),
        }
        host.tick()?;
        let ticked = Instant::now();
        while let Some(left) = TICK.checked_sub(ticked.elapsed()).filter(|left| !left.is_zero()) {
            host.socket.set_read_timeout(Some(left))?;
            if let Ok(len) = host.socket.recv(&mut buffer) {
                host.receive(&buffer[..len])?;
            }
        }
    }
}
