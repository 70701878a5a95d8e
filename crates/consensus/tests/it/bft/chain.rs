//! A simulated chain that commits after two successful views in a row. Some of its nodes are visible.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tachometer::catalogue::hotstuff2::{
    HotStuffMetrics, Message, PeerMetrics, ValidatorMetrics, ViewChange, VotePhase,
};
use tachometer::facade::consensus::Validator;
use tachometer::notify::{Notifier, Webhook};
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{Engine, History, ManualClock, Registry};
use test_support::{loopback::WAIT_TIMEOUT, manual_engine_with_clock, random::Random};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    None,
    /// It is down, or cut off if it is visible.
    Gone,
    StuckLoop,
    NoVotes,
    /// It votes in an earlier phase only.
    NoFinalVote,
    NoProposals,
    /// It takes 700 ms to store each block, and is too late to vote.
    SlowDisk,
    /// It commits one old block in 4 s, and its own views time out meanwhile. It must be visible.
    CatchesUp,
}

#[derive(Clone, Debug)]
pub struct Setup {
    pub seed: u64,
    pub powers: Vec<u64>,
    pub block_ms: u64,
    pub timeout_ms: u64,
    pub votes_to_all: bool,
    /// Whether leaders are drawn by their power, rather than taking turns.
    pub draws_leaders: bool,
    /// The number of nodes with a `Validator`. With none, the first fills the bundles itself.
    pub visible: usize,
}

/// A firing alert.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seen {
    pub name: String,
    pub is_page: bool,
    /// The validators in its labels and texts.
    pub named: BTreeSet<usize>,
    pub cause: String,
    pub sentence: String,
}

pub struct Chain {
    pub setup: Setup,
    pub faults: Vec<Fault>,
    pub nodes: Vec<Validator>,
    plain: Option<(HotStuffMetrics, Vec<(PeerMetrics, ValidatorMetrics)>)>,
    pub engine: Engine,
    pub clock: ManualClock,
    rules: RuleManager,
    pub random: Random,
    pub now_ms: u64,
    pub committed_ms: u64,
    /// The alerts at each second.
    log: Vec<(u64, Seen)>,
    view: u64,
    /// The view in which each visible node is, and when that times out.
    timers: Vec<(u64, u64)>,
    leader: usize,
    has_succeeded: bool,
    is_stuck: bool,
}

impl Chain {
    /// Must be called in a process of its own, because it drives all timers.
    pub fn run(setup: Setup, test: impl FnOnce(&mut Chain)) {
        Chain::run_with_webhook(setup, None, test);
    }

    /// Also sends the alerts to `url`, and returns when they are delivered.
    pub fn run_with_webhook(setup: Setup, url: Option<String>, test: impl FnOnce(&mut Chain)) {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1 << 30)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().start(&engine).unwrap();
        let notifier = url.map(|url| {
            let webhook = Webhook::new(url).time_limit(WAIT_TIMEOUT);
            Arc::new(Notifier::builder(&engine).handler("hook", webhook).start().unwrap())
        });
        clock.drive_timers(|| {
            let names = (0..setup.powers.len()).map(|id| format!("v{id}"));
            let nodes = names.clone().take(setup.visible).map(|name| {
                let scope = registry.scope([("replica", &*name)]).unwrap();
                let mut node = Validator::register(&scope, name).unwrap();
                node.set_validators(names.clone().zip(setup.powers.clone()));
                node
            });
            let nodes = nodes.collect();
            let plain = (setup.visible == 0).then(|| {
                let metrics = HotStuffMetrics::register(&registry).unwrap();
                let peers = names.skip(1).map(|it| (metrics.peer(&it), metrics.validator(&it)));
                (metrics.clone(), peers.collect())
            });
            let bundles = registry.bundles();
            let bundles = Vec::from_iter(
                bundles.iter().map(|it| tachometer::declare::Bundle::clone(it).where_present()),
            );
            let file = RuleFile::of_bundles("all.yml", &bundles).unwrap();
            let mut rules = RuleManager::builder().file(file);
            if let Some(notifier) = &notifier {
                rules = rules.observer(notifier.clone());
            }
            test(&mut Chain {
                faults: vec![Fault::None; setup.powers.len()],
                nodes,
                plain,
                rules: rules.start(&engine, &history).unwrap(),
                engine,
                clock: clock.clone(),
                random: Random::new(setup.seed),
                now_ms: 0,
                committed_ms: 0,
                log: Vec::new(),
                view: 1,
                timers: vec![(0, 0); setup.visible],
                leader: 0,
                has_succeeded: false,
                is_stuck: false,
                setup,
            });
        });
        assert!(notifier.is_none_or(|notifier| notifier.shutdown(WAIT_TIMEOUT).is_complete()));
    }

    /// Runs whole views for at least `ms`, and returns the alerts of each second.
    pub fn run_for(&mut self, ms: u64) -> Vec<(u64, Seen)> {
        let end = self.now_ms + ms;
        while self.now_ms < end {
            self.run_view();
        }
        std::mem::take(&mut self.log)
    }

    pub fn firing(&self) -> Vec<Seen> {
        self.rules.read(|rules| {
            let firing = rules.alerts().filter(|it| it.2.state == AlertState::Firing);
            Vec::from_iter(firing.map(|(_, name, alert)| {
                let text = |key| alert.annotations.get(key).unwrap_or_default();
                assert!(
                    !["<error", "Inf", "diagnosis failed"]
                        .iter()
                        .any(|it| text("description").contains(it)),
                    "{alert:?}"
                );
                let words =
                    ["summary", "diagnosis"].into_iter().flat_map(|it| text(it).split([' ', ',']));
                Seen {
                    name: name.to_owned(),
                    is_page: alert.labels.get("severity") != Some("warning"),
                    named: words.filter_map(|it| it.strip_prefix('v')?.parse().ok()).collect(),
                    cause: text("diagnosis_cause").to_owned(),
                    sentence: text("diagnosis").to_owned(),
                }
            }))
        })
    }

    pub fn wait(&mut self, ms: u64) {
        let end = self.now_ms + ms;
        while self.now_ms < end {
            let next = (self.now_ms + 1).next_multiple_of(500).min(end);
            self.clock.advance(Duration::from_millis(next - self.now_ms));
            self.now_ms = next;
            for (id, node) in self.nodes.iter_mut().enumerate() {
                let (view, due_ms) = &mut self.timers[id];
                if self.faults[id] == Fault::Gone && next >= *due_ms {
                    node.view_failed(*view);
                    node.voted_to_skip(*view, id);
                    *due_ms += self.setup.timeout_ms;
                }
                if self.faults[id] == Fault::CatchesUp && next.is_multiple_of(4_000) {
                    node.view_failed(*view);
                    node.voted_to_skip(*view, id);
                    node.committed(*view);
                    *view += 1;
                    node.view_began(*view, 1, Duration::from_millis(self.setup.timeout_ms));
                }
                if self.faults[id] != Fault::StuckLoop && next.is_multiple_of(500) {
                    node.tick();
                }
            }
            if next.is_multiple_of(1_000) {
                self.engine.refresh();
                self.log.extend(self.firing().into_iter().map(|seen| (next, seen)));
            }
        }
    }

    fn is_up(&self, id: usize) -> bool {
        !matches!(self.faults[id], Fault::Gone | Fault::StuckLoop | Fault::CatchesUp)
    }

    pub fn is_quorum(&self, ids: &[usize]) -> bool {
        let powers = &self.setup.powers;
        3 * ids.iter().map(|id| powers[*id]).sum::<u64>() > 2 * powers.iter().sum::<u64>()
    }

    fn tell(&mut self, call: impl Fn(usize, &mut Validator)) {
        for id in 0..self.nodes.len() {
            if self.is_up(id) {
                call(id, &mut self.nodes[id]);
            }
        }
    }

    fn receive(&self, kind: Message, senders: &[usize]) {
        let Some((_, peers)) = &self.plain else { return };
        for (peer, validator) in senders.iter().filter_map(|id| peers.get(id.checked_sub(1)?)) {
            peer.received(kind).inc();
            validator.votes(VotePhase::Generic).add(u8::from(kind == Message::Vote));
        }
    }

    fn next_leader(&mut self) -> usize {
        let powers = &self.setup.powers;
        if !self.setup.draws_leaders {
            return (self.leader + 1) % powers.len();
        }
        let (drawn, mut sum) = (self.random.below(powers.iter().sum()), 0);
        let reaches = |power: &u64| {
            sum += power;
            sum > drawn
        };
        powers.iter().position(reaches).unwrap()
    }

    fn enter(&mut self) {
        let (view, leader, timeout_ms) = (self.view, self.leader, self.setup.timeout_ms);
        self.tell(|_, node| node.view_began(view, leader, Duration::from_millis(timeout_ms)));
        for id in 0..self.nodes.len() {
            if self.is_up(id) {
                self.timers[id] = (view, self.now_ms + timeout_ms);
            }
        }
    }

    fn run_view(&mut self) {
        let (view, next, began_ms) = (self.view, self.next_leader(), self.now_ms);
        self.enter();
        let has_proposal =
            self.is_up(self.leader) && self.faults[self.leader] != Fault::NoProposals;
        self.has_succeeded = has_proposal && !self.is_stuck && self.vote(next);
        if self.has_succeeded {
            return;
        }
        self.wait((began_ms + self.setup.timeout_ms).saturating_sub(self.now_ms));
        let up = Vec::from_iter((0..self.faults.len()).filter(|id| self.is_up(*id)));
        self.tell(|_, node| {
            node.view_failed(view);
            up.iter().for_each(|id| node.voted_to_skip(view, *id));
        });
        self.receive(Message::Timeout, &up);
        self.is_stuck = !self.is_quorum(&up);
        if let Some((metrics, _)) = &self.plain {
            metrics.consensus.liveness_timeouts.inc();
            metrics.consensus.view_changes.at(ViewChange::Timeout).add(u8::from(!self.is_stuck));
        }
        if !self.is_stuck {
            (self.view, self.leader) = (view + 1, next);
        }
    }

    /// Votes on a proposal, and enters the next view if it is certified. The same validators are always
    /// the slowest, so they are in no certificate, and their votes arrive in the next view.
    fn vote(&mut self, next: usize) -> bool {
        let (view, Setup { block_ms, votes_to_all, .. }) = (self.view, &self.setup.clone());
        self.tell(|_, node| node.proposed(view));
        self.receive(Message::Proposal, &[self.leader]);
        if let Some(voter) = self.faults.iter().position(|it| *it == Fault::NoFinalVote) {
            self.tell(|id, node| {
                if *votes_to_all || id == next || id == voter {
                    node.prevoted(view, voter);
                }
            });
        }
        let mut ms = block_ms * (80 + self.random.below(41)) / 100;
        if let Some(id) = self.faults.iter().position(|it| *it == Fault::SlowDisk) {
            self.nodes[id].append_began();
            self.wait(700);
            self.nodes[id].append_ended();
            ms = ms.saturating_sub(700);
        }
        self.wait(ms);
        let votes = |id: &usize| matches!(self.faults[*id], Fault::None | Fault::NoProposals);
        let voters = Vec::from_iter((0..self.faults.len()).rev().filter(votes));
        let needed = (1..=voters.len()).find(|count| self.is_quorum(&voters[..*count]));
        let needed = needed.filter(|_| *votes_to_all || self.is_up(next));
        let (early, late) = voters.split_at(needed.unwrap_or(voters.len()));
        let deliver = |chain: &mut Chain, voters: &[usize]| {
            chain.tell(|id, node| {
                let seen = voters.iter().filter(|it| *votes_to_all || id == next || id == **it);
                seen.for_each(|voter| node.voted(view, *voter));
            });
            chain.receive(Message::Vote, if *votes_to_all || next == 0 { voters } else { &[] });
        };
        deliver(self, early);
        if needed.is_none() {
            return false;
        }
        self.tell(|_, node| node.certified(view, early.iter().copied()));
        if self.has_succeeded {
            self.committed_ms = self.now_ms;
            self.tell(|_, node| node.committed(view));
        }
        if let Some((metrics, _)) = &self.plain {
            metrics.consensus.votes_sent.at(VotePhase::Generic).add(u8::from(voters.contains(&0)));
            metrics.consensus.blocks_committed.add(u8::from(self.has_succeeded));
        }
        (self.view, self.leader) = (view + 1, next);
        self.enter();
        deliver(self, late);
        true
    }
}
