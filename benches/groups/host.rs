//! A process that is node 1 of three in many Raft groups, leads them all, and calls the public probe.

use super::Result;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{
    Groups, Node, PendingRequest, PendingWrite, Probe, Reply, Request, Requests, Role, Writes,
};
use tachometer::{ManualClock, Registry};
use test_support::random::Random;

pub const TURNS_PER_SECOND: u64 = 10;
const TURN: Duration = Duration::from_millis(1_000 / TURNS_PER_SECOND);
const CLIENT_TIMEOUT_TURNS: u64 = 5 * TURNS_PER_SECOND;
const MAX_ENTRIES_IN_FLIGHT: usize = 10;
/// More groups in a batch would make the appends of the busy ones slow.
const MAX_BATCH: usize = 2_500;
const PEERS: [u64; 2] = [2, 3];

/// What a group does after its first second, in which it is busy.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Load {
    /// One write in each turn.
    Busy,
    /// Only ticks and heartbeats.
    Ticking,
    Idle,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// One follower does not answer.
    Peer,
    /// Neither does.
    Quorum,
    /// Appends take half a second.
    Slow,
    /// Appends do not end.
    Hung,
}

/// How the groups are registered.
pub struct Setup {
    pub registry: Registry,
    /// Set if they share their series.
    pub rows: Option<Groups>,
    /// Whether they report the requests of their clients.
    pub has_requests: bool,
}

impl Setup {
    pub fn full_series(registry: &Registry) -> Setup {
        Setup { registry: registry.clone(), rows: None, has_requests: false }
    }
}

struct Entry {
    index: u64,
    turn: u64,
    client: Option<Client>,
}

/// A client that waits for its write. It has failed if it is dropped.
struct Client {
    request: Option<PendingRequest>,
    write: PendingWrite,
}

pub struct Group {
    pub scope: Registry,
    pub fault: Option<Fault>,
    load: Load,
    node: Node,
    writes: Writes,
    _probe: Probe,
    /// Set if the application reports how it answers its clients.
    handlers: Option<Requests>,
    last_index: u64,
    applied: u64,
    requests: [Option<Request>; 2],
    in_flight: VecDeque<Entry>,
}

impl Group {
    fn start(setup: &Setup, number: usize, load: Load) -> Result<Group> {
        let name = format!("orders/{number}");
        let scope = match &setup.rows {
            Some(rows) => rows.group(name),
            None => setup.registry.scope([("group", name)])?,
        };
        let probe = Probe::register(&scope)?.always_ticks();
        let (mut node, writes) = (probe.start(1), probe.writes());
        node.set_members(&[&[1, 2, 3]], &[]);
        // Its first tick comes only when all groups are registered.
        node.idle();
        let (fault, last_index, applied, requests, in_flight) = Default::default();
        Ok(Group {
            scope,
            fault,
            load,
            node,
            writes,
            handlers: setup.has_requests.then(|| probe.requests()),
            _probe: probe,
            last_index,
            applied,
            requests,
            in_flight,
        })
    }

    fn send(&mut self, turn: u64) {
        if self.last_index == 0 {
            self.node.set_role(1, Role::Leader);
            self.node.committed(0);
        }
        self.node.tick();
        self.requests = PEERS.map(|peer| Some(self.node.sent(peer, Rpc::AppendEntries, 100)));
        for entry in &mut self.in_flight {
            entry.client.take_if(|_| turn - entry.turn > CLIENT_TIMEOUT_TURNS);
        }
        if self.load == Load::Busy || turn < TURNS_PER_SECOND {
            let request = self.handlers.as_ref().map(Requests::start_write);
            let client = Some(Client { request, write: self.writes.start() });
            if self.in_flight.len() < MAX_ENTRIES_IN_FLIGHT {
                self.last_index += 1;
                let index = self.last_index;
                self.in_flight.push_back(Entry { index, turn, client });
                self.node.append_began(index..index + 1, 100);
                self.node.append_continues(index);
            }
        }
    }

    fn receive(&mut self, turn: u64) {
        let (append_turns, answers) = match self.fault {
            None => (0, 2),
            Some(Fault::Peer) => (0, 1),
            Some(Fault::Quorum) => (0, 0),
            Some(Fault::Slow) => (TURNS_PER_SECOND / 2, 2),
            Some(Fault::Hung) => (u64::MAX, 2),
        };
        let durable = self.in_flight.iter().rfind(|entry| turn - entry.turn >= append_turns);
        if let Some(entry) = durable {
            self.node.appends_ended(entry.index);
        }
        for (peer, request) in PEERS.into_iter().zip(self.requests).take(answers) {
            self.node.accepted(peer, request, self.last_index);
        }
        if let Some(entry) = durable.filter(|_| answers > 0) {
            self.node.committed(entry.index);
            self.node.apply_began(self.applied + 1..entry.index + 1);
            self.applied = entry.index;
        }
    }

    fn answer(&mut self) {
        self.node.apply_ended(self.applied);
        let count = self.in_flight.partition_point(|entry| entry.index <= self.applied);
        for entry in self.in_flight.drain(..count) {
            let Some(client) = entry.client else { continue };
            client.write.succeeded(entry.index);
            if let Some(request) = client.request {
                request.reply(Reply::Served);
            }
        }
    }
}

pub struct Host {
    /// Sorted by their load.
    pub groups: Vec<Group>,
    setup: Setup,
    clock: Option<ManualClock>,
    /// The number of turns so far.
    pub turn: u64,
    random: Random,
}

/// Calls `run` with timers that follow `clock`, if there is one.
fn on_clock<T>(clock: Option<ManualClock>, run: impl FnOnce() -> T) -> T {
    match clock {
        Some(clock) => clock.drive_timers(run),
        None => run(),
    }
}

impl Host {
    pub fn start(
        setup: Setup,
        clock: Option<ManualClock>,
        loads: impl Iterator<Item = Load>,
    ) -> Result<Host> {
        let groups = loads.enumerate().map(|(number, load)| Group::start(&setup, number, load));
        let mut groups = on_clock(clock.clone(), || groups.collect::<Result<Vec<_>>>())?;
        groups.sort_by_key(|group| group.load);
        Ok(Host { groups, setup, clock, turn: 0, random: Random::new(1) })
    }

    /// Calls `run` with the timers of the groups, which a snapshot needs too.
    pub fn timed<T>(&self, run: impl FnOnce() -> T) -> T {
        on_clock(self.clock.clone(), run)
    }

    /// Replaces the oldest group, for the `nth` time.
    pub fn replace_group(&mut self, nth: usize) -> Result {
        let count = self.groups.len();
        let new = self.timed(|| Group::start(&self.setup, count + nth, Load::Busy))?;
        let old = std::mem::replace(&mut self.groups[nth % count], new);
        self.timed(move || old.scope.unregister());
        Ok(())
    }

    /// On the system's clock, a second has fewer turns if they overrun.
    pub fn run_one_second(&mut self) {
        let began = Instant::now();
        for _ in 0..TURNS_PER_SECOND {
            on_clock(self.clock.clone(), || self.run_turn());
            if self.clock.is_none() && began.elapsed() >= Duration::from_secs(1) {
                break;
            }
        }
    }

    /// Runs the groups in batches, each of which waits 0.2 to 0.8 ms for its disk and its peers.
    fn run_turn(&mut self) {
        let Host { groups, clock, turn, random, .. } = self;
        let count =
            groups.partition_point(|group| group.load != Load::Idle || *turn < TURNS_PER_SECOND);
        let (awake, idle) = groups.split_at_mut(count);
        if *turn == TURNS_PER_SECOND {
            idle.iter_mut().for_each(|group| group.node.idle());
        }
        let (began, mut simulated) = (Instant::now(), Duration::ZERO);
        let wait =
            |span| clock.as_ref().map_or_else(|| std::thread::sleep(span), |it| it.advance(span));
        for batch in awake.chunks_mut(count.div_ceil(4).clamp(250, MAX_BATCH)) {
            let latency = Duration::from_nanos(200_000 + random.below(600_000));
            batch.iter_mut().for_each(|group| group.send(*turn));
            wait(latency);
            batch.iter_mut().for_each(|group| group.receive(*turn));
            clock.iter().for_each(|clock| clock.advance(latency / 10));
            batch.iter_mut().for_each(Group::answer);
            simulated += latency + latency / 10;
        }
        wait(TURN.saturating_sub(if clock.is_some() { simulated } else { began.elapsed() }));
        *turn += 1;
    }
}
