//! Simulates network conditions from a seed: delay, loss, duplication, reordering and partitions.
//!
//! Nothing is sent here. A test's own transport calls [`Link::send`] for each message, and delivers
//! or drops the message according to the result. So the same seed gives the same network with any
//! transport and any clock.

use super::invalid;
use super::load::Values;
use super::random::Random;
use crate::limits::{MAX_NETWORK_NODES, MAX_NETWORK_PARTITIONS};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Error;

/// Simulated network conditions between nodes numbered 0 to n − 1. Clones share the conditions.
///
/// ```
/// use std::time::Duration;
/// use tachometer::testing::{Fate, Network, Partition, Values};
/// let (start, second) = (Duration::from_secs(10), Duration::from_secs(1));
/// let network = Network::builder(42, 3)
///     .latency_ns(Values::log_normal(1e6, 0.3)?)
///     .loss(0.01)
///     .partition(Partition { start, lasts: second, side: vec![0] })
///     .build()?;
/// let mut link = network.link(0, 1)?;
/// match link.send(Duration::ZERO) {
///     Fate::Delivered { at, .. } => assert!(at > Duration::ZERO), // deliver the message at that time
///     Fate::Lost | Fate::Partitioned => {}                        // drop the message
/// }
/// assert_eq!(link.send(start), Fate::Partitioned);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Network(Arc<Conditions>);

#[derive(Clone, Debug)]
struct Conditions {
    seed: u64,
    nodes: usize,
    latency_ns: Values,
    jitter_ns: Values,
    loss: f64,
    duplication: f64,
    reordering: f64,
    /// Sorted by start time.
    partitions: Vec<Partition>,
}

/// A period during which one set of nodes cannot communicate with the rest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The start time, on the transport's clock.
    pub start: Duration,
    /// The duration of the partition.
    pub lasts: Duration,
    /// The nodes on one side. All other nodes are on the other side.
    pub side: Vec<usize>,
}

impl Partition {
    /// Returns `true` if this partition separates nodes `a` and `b` at time `at`.
    pub fn separates(&self, a: usize, b: usize, at: Duration) -> bool {
        let end = self.start.saturating_add(self.lasts);
        (self.start..end).contains(&at) && self.side.contains(&a) != self.side.contains(&b)
    }
}

/// The outcome of sending a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The message is delivered.
    Delivered {
        /// The arrival time.
        at: Duration,
        /// The arrival time of a duplicate, if there is one.
        again: Option<Duration>,
    },
    /// The message is lost in transit.
    Lost,
    /// A partition separates sender and receiver.
    Partitioned,
}

/// A builder for a [`Network`]. By default, messages arrive immediately, in order and exactly once.
#[derive(Clone, Debug)]
#[must_use = "the network is not created until `build` is called"]
pub struct NetworkBuilder {
    conditions: Conditions,
    /// The settings of random partitions, if any were requested.
    random_partitions: Option<RandomPartitions>,
}

/// The arguments of [`NetworkBuilder::random_partitions`].
#[derive(Clone, Copy, Debug)]
struct RandomPartitions {
    every: Duration,
    lasts: Duration,
    until: Duration,
}

impl Network {
    /// Returns a builder for a network of `nodes` nodes whose random behaviour is determined by
    /// `seed`.
    pub fn builder(seed: u64, nodes: usize) -> NetworkBuilder {
        let conditions = Conditions {
            seed,
            nodes,
            latency_ns: Values::fixed(0),
            jitter_ns: Values::fixed(0),
            loss: 0.0,
            duplication: 0.0,
            reordering: 0.0,
            partitions: Vec::new(),
        };
        NetworkBuilder { conditions, random_partitions: None }
    }

    /// Creates a link from one node to another.
    ///
    /// The sender should keep the link and reuse it, because a second link between the same nodes
    /// repeats the same sequence of outcomes.
    ///
    /// # Errors
    /// Returns an error if either node does not exist.
    pub fn link(&self, from: usize, to: usize) -> Result<Link, Error> {
        let nodes = self.0.nodes;
        if from >= nodes || to >= nodes {
            let reason = format!("cannot link {from} to {to}: the nodes are 0 to {}", nodes - 1);
            return invalid("link", reason);
        }
        let link_number = (from * nodes + to) as u64;
        let random = Random::stream(self.0.seed, "link", link_number);
        let network = self.clone();
        Ok(Link { network, from, to, random, sent_count: 0, last_arrival: Duration::ZERO })
    }

    /// Returns `true` if a partition separates nodes `a` and `b` at time `at`.
    pub fn is_partitioned(&self, a: usize, b: usize, at: Duration) -> bool {
        self.0.partitions.iter().any(|partition| partition.separates(a, b, at))
    }

    /// Returns all partitions, ordered by start time.
    pub fn partitions(&self) -> &[Partition] {
        &self.0.partitions
    }
}

/// A one-way link between two nodes.
///
/// The outcome of the n-th message is determined by the seed, the two nodes and n. The send time
/// matters only for partitions and arrival order. Other links do not affect the outcome.
#[derive(Clone, Debug)]
pub struct Link {
    network: Network,
    from: usize,
    to: usize,
    random: Random,
    /// The number of messages sent so far.
    sent_count: u64,
    /// The arrival time of the latest message that was not reordered.
    last_arrival: Duration,
}

impl Link {
    /// Returns what happens to a message sent at time `at`.
    ///
    /// Messages arrive in the order in which they are sent, as on a TCP connection, except for
    /// those that [`NetworkBuilder::reordering`] delays. A message that is on its way when a
    /// partition begins still arrives.
    pub fn send(&mut self, at: Duration) -> Fate {
        let Conditions { latency_ns, jitter_ns, loss, duplication, reordering, .. } =
            &*self.network.0;
        // Each message gets its own generator, and always draws every value below in the same
        // order. Changing one setting therefore does not change the draws for the other settings.
        let mut random = Random::new(self.random.next_u64());
        let draw_delay = |random: &mut Random| {
            let ns = latency_ns.draw(random, self.sent_count);
            Duration::from_nanos(ns.saturating_add(jitter_ns.draw(random, self.sent_count)))
        };
        let is_lost = random.chance(*loss);
        let is_duplicated = random.chance(*duplication);
        let is_reordered = random.chance(*reordering);
        let (delay, extra_delay) = (draw_delay(&mut random), draw_delay(&mut random));
        self.sent_count += 1;

        if self.network.is_partitioned(self.from, self.to, at) {
            return Fate::Partitioned;
        }
        if is_lost {
            return Fate::Lost;
        }
        // A reordered message takes longer, and later messages do not wait for it.
        let arrival = if is_reordered {
            at.saturating_add(delay).saturating_add(delay).saturating_add(extra_delay)
        } else {
            self.last_arrival = self.last_arrival.max(at.saturating_add(delay));
            self.last_arrival
        };
        let again = is_duplicated.then(|| arrival.saturating_add(extra_delay));
        Fate::Delivered { at: arrival, again }
    }
}

impl NetworkBuilder {
    tachometer_engine::setters! {
        /// Sets the distribution of message latency, in nanoseconds.
        latency_ns(values: Values) => conditions.latency_ns;
        /// Sets the distribution of jitter that is added to the latency, in nanoseconds.
        jitter_ns(values: Values) => conditions.jitter_ns;
        /// Sets the fraction of messages that are lost, from 0 to 1.
        loss(share: f64) => conditions.loss;
        /// Sets the fraction of messages that arrive twice, from 0 to 1.
        duplication(share: f64) => conditions.duplication;
        /// Sets the fraction of messages that are delayed and may be overtaken, from 0 to 1. This
        /// has no effect without latency.
        reordering(share: f64) => conditions.reordering;
    }

    /// Adds a partition.
    pub fn partition(mut self, partition: Partition) -> Self {
        self.conditions.partitions.push(partition);
        self
    }

    /// Adds random partitions that start before `until`.
    ///
    /// Each partition has the duration `lasts`, and the mean gap between them is `every`. They do
    /// not overlap each other.
    pub fn random_partitions(mut self, every: Duration, lasts: Duration, until: Duration) -> Self {
        self.random_partitions = Some(RandomPartitions { every, lasts, until });
        self
    }

    /// Builds the network.
    ///
    /// # Errors
    /// Returns an error if:
    ///
    /// - a fraction is not between 0 and 1;
    /// - there are no nodes, or more than [`MAX_NETWORK_NODES`];
    /// - a partition has an unknown node or an empty side;
    /// - random partitions are requested with fewer than two nodes or a mean gap of zero;
    /// - there are more than [`MAX_NETWORK_PARTITIONS`] partitions.
    pub fn build(self) -> Result<Network, Error> {
        let NetworkBuilder { mut conditions, random_partitions } = self;
        if !(1..=MAX_NETWORK_NODES).contains(&conditions.nodes) {
            let reason = format!("{} is not between 1 and {MAX_NETWORK_NODES}", conditions.nodes);
            return invalid("nodes", reason);
        }
        let Conditions { loss, duplication, reordering, .. } = conditions;
        let shares = [("loss", loss), ("duplication", duplication), ("reordering", reordering)];
        for (setting, share) in shares {
            if !(0.0..=1.0).contains(&share) {
                return invalid(setting, format!("{share} is not between 0 and 1"));
            }
        }

        if let Some(settings) = random_partitions {
            add_random_partitions(&mut conditions, settings)?;
        }
        for partition in &mut conditions.partitions {
            partition.side.sort_unstable();
            partition.side.dedup();
            let (side, nodes) = (&partition.side, conditions.nodes);
            if side.is_empty() || side.len() == nodes || side.iter().any(|node| *node >= nodes) {
                let reason = format!(
                    "{side:?} must contain some, but not all, of the nodes 0 to {}",
                    nodes - 1
                );
                return invalid("partition", reason);
            }
        }
        check_partition_count(conditions.partitions.len())?;
        conditions.partitions.sort_by_key(|partition| partition.start);
        Ok(Network(Arc::new(conditions)))
    }
}

fn check_partition_count(partitions: usize) -> Result<(), Error> {
    if partitions <= MAX_NETWORK_PARTITIONS {
        return Ok(());
    }
    Err(Error::TooMany {
        what: "network partitions".to_owned(),
        limit: MAX_NETWORK_PARTITIONS,
        advice: "generate partitions over a shorter period, or less often",
    })
}

fn add_random_partitions(
    conditions: &mut Conditions,
    settings: RandomPartitions,
) -> Result<(), Error> {
    let RandomPartitions { every, lasts, until } = settings;
    let mut random = Random::stream(conditions.seed, "partitions", 0);
    if every.is_zero() || conditions.nodes < 2 {
        let reason = "partitions need at least two nodes and a nonzero interval".to_owned();
        return invalid("random_partitions", reason);
    }

    let mut earliest = Duration::ZERO;
    loop {
        let gap_ns = every.as_nanos() as f64 * random.exponential();
        let start = earliest.saturating_add(Duration::from_nanos(gap_ns as u64));
        if start >= until {
            return Ok(());
        }

        // Choose a random subset that contains some, but not all, of the nodes: shuffle the first
        // `size` positions (Fisher-Yates), and keep only those.
        let size = 1 + random.below(conditions.nodes as u64 - 1) as usize;
        let mut side: Vec<usize> = (0..conditions.nodes).collect();
        for index in 0..size {
            let chosen = index + random.below((conditions.nodes - index) as u64) as usize;
            side.swap(index, chosen);
        }
        side.truncate(size);
        check_partition_count(conditions.partitions.len() + 1)?;
        conditions.partitions.push(Partition { start, lasts, side });
        earliest = start.saturating_add(lasts);
    }
}
