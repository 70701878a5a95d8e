//! What can be wrong with a validator or with its chain, and the sentence for each.

use super::cause::{ABSENT, BYZANTINE, DISK, DOWN, FaultCause, NETWORK, UNKNOWN};
use super::fault::Strength::{self, Gone, Slow, Unreachable};
use super::fault::{NodeFault, duration, percent};
use super::{Finding, Node};
use crate::evidence::Replica;
use tachometer_catalogue::hotstuff2::Conduct;

/// The most validators that a sentence names.
const MAX_NAMES: usize = 5;

/// Why a validator fails. Times are in seconds, and powers are shares of the total.
pub(crate) enum Reason {
    /// A cause that any node can have.
    OfNode(NodeFault),
    /// The validator's process runs, but its consensus has stopped.
    Stopped,
    /// The validator's storage is nearly full: this share is in use.
    FullStorage(f64),
    CutOff,
    HearsNobody,
    /// The validator hears from only this share of the power.
    HearsFew(f64),
    /// The validator hears the others, but they do not hear it.
    Unheard,
    SlowRoundTrips(f64),
    /// Another node reports that the validator misses its votes or proposals.
    Absent {
        conduct: Conduct,
        power: f64,
        spare_power: Option<f64>,
    },
    /// Another node has proof of this kind of misbehaviour.
    Byzantine(String),
    Unknown,
}

impl Reason {
    pub fn cause(&self) -> FaultCause {
        match self {
            Reason::OfNode(fault) => fault.cause(),
            Reason::Stopped => DOWN,
            Reason::FullStorage(_) => DISK,
            Reason::CutOff | Reason::HearsNobody | Reason::Unheard | Reason::SlowRoundTrips(_) => {
                NETWORK
            }
            Reason::Absent { .. } => ABSENT,
            Reason::Byzantine(_) => BYZANTINE,
            Reason::HearsFew(_) | Reason::Unknown => UNKNOWN,
        }
    }

    pub fn strength(&self) -> Strength {
        match self {
            Reason::OfNode(fault) => fault.strength(),
            Reason::Stopped => Gone,
            Reason::CutOff
            | Reason::HearsNobody
            | Reason::HearsFew(_)
            | Reason::Unheard
            | Reason::SlowRoundTrips(_) => Unreachable,
            Reason::FullStorage(_)
            | Reason::Absent { .. }
            | Reason::Byzantine(_)
            | Reason::Unknown => Slow,
        }
    }

    /// Returns the rest of a sentence that begins with the validator's name.
    fn predicate(&self) -> String {
        match self {
            Reason::OfNode(fault) => fault.to_string(),
            Reason::Stopped => "is down: its process is running, but its consensus is not".into(),
            Reason::FullStorage(used) => {
                format!("is running out of storage: {} is in use", percent(*used))
            }
            Reason::CutOff => "is cut off from the other validators".into(),
            Reason::HearsNobody => {
                "hears from no other validator, so it is cut off unless all are down".into()
            }
            Reason::HearsFew(power) => format!(
                "hears from {} of the power, and the evidence does not show whether it is cut off \
                 or the others are down",
                share(*power)
            ),
            Reason::Unheard => "votes, but the other validators do not hear it".into(),
            Reason::SlowRoundTrips(time) => {
                format!("has a slow network: its round trips take {} or more", duration(*time))
            }
            Reason::Absent { conduct, power, spare_power } => {
                let absent = format!("{}: it has {} of the power", conduct.text(), share(*power));
                match spare_power {
                    Some(spare) if *spare > 0.0 => {
                        format!("{absent}, and the chain has {} to spare", share(*spare))
                    }
                    _ => absent,
                }
            }
            Reason::Byzantine(kind) => format!("has violated the protocol: {kind}"),
            Reason::Unknown => "fails, and the evidence does not show why".into(),
        }
    }
}

/// How a visible validator fails.
pub(crate) enum Symptom {
    /// The validator has committed nothing for this many seconds.
    Stalled(f64),
    LostPower,
    /// The validator lacks this many blocks that `peer` has.
    Behind {
        blocks: f64,
        peer: String,
    },
    Misses(Conduct),
}

impl Symptom {
    fn predicate(&self) -> String {
        match self {
            Symptom::Stalled(age) => format!("has committed nothing for {}", duration(*age)),
            Symptom::LostPower => "has lost its seat among the validators".to_owned(),
            Symptom::Behind { blocks, peer } => {
                format!("is {blocks:.0} blocks behind validator {peer}")
            }
            Symptom::Misses(conduct) => conduct.text().to_owned(),
        }
    }
}

/// What is wrong with one validator.
pub(crate) struct Fault {
    pub node: Node,
    pub reason: Reason,
    pub symptom: Option<Symptom>,
}

impl Fault {
    /// Returns the fault's strength. It is at least `Slow` while a symptom lasts, even if the cause
    /// has passed.
    pub fn strength(&self) -> Strength {
        match self.symptom {
            Some(_) => self.reason.strength().max(Slow),
            None => self.reason.strength(),
        }
    }

    pub fn finding(&self) -> Finding {
        let predicate = match (&self.reason, &self.symptom) {
            (Reason::Unknown, Some(symptom)) => {
                format!("{}, and the evidence does not show why", symptom.predicate())
            }
            (reason, Some(symptom)) => {
                format!("{}; it {}", reason.predicate(), symptom.predicate())
            }
            (reason, None) => reason.predicate(),
        };
        self.node.clone().validator_finding(self.reason.cause(), self.strength(), &predicate)
    }
}

/// Why a chain commits nothing. A validator is given by its name and its power.
pub(crate) enum Halt<'a> {
    /// These validators do not vote.
    Silent(Vec<(&'a str, f64)>),
    /// The views that this validator leads fail, so too few views in a row succeed for a commit.
    Blocked(&'a str, f64),
    Partition,
    SlowRoundTrips(f64),
    Unknown,
}

impl Halt<'_> {
    /// Returns the finding about the halt of `replica`'s chain, whose last commit is `age` seconds
    /// old.
    pub fn finding(self, replica: &Replica, age: f64) -> Finding {
        let age = duration(age);
        let (cause, why) = match self {
            Halt::Silent(validators) => {
                let verb = if validators.len() == 1 { "does" } else { "do" };
                (ABSENT, format!("{} {verb} not vote", list(validators)))
            }
            Halt::Blocked(name, power) => {
                let leader = list(vec![(name, power)]);
                (
                    ABSENT,
                    format!("{leader} misses its proposals, so too few views in a row succeed"),
                )
            }
            Halt::Partition => {
                (NETWORK, "no visible validator hears from over a third of the power".to_owned())
            }
            Halt::SlowRoundTrips(time) => {
                (NETWORK, format!("round trips take {} or more", duration(time)))
            }
            Halt::Unknown => {
                let text = format!(
                    "No block has been committed for {age}, and the evidence does not show why."
                );
                return Finding::of_chain(replica, UNKNOWN, text);
            }
        };
        let text = format!("The chain has been halted for {age}: {why}.");
        Finding::of_chain(replica, cause, text).with_strength(Gone)
    }
}

/// Formats a share of the power. A small share is not rounded to 0 %.
fn share(power: f64) -> String {
    if power < 0.01 { "under 1 %".to_owned() } else { percent(power) }
}

/// Names validators, the most powerful first, as in "validators c and d, with 40 % of the power,".
fn list(mut validators: Vec<(&str, f64)>) -> String {
    validators.sort_by(|a, b| b.1.total_cmp(&a.1));
    let power = share(validators.iter().map(|(_, power)| power).sum());
    let names: Vec<_> = validators.iter().map(|(name, _)| *name).collect();
    let names = match &names[..] {
        [only] => format!("validator {only}"),
        [first @ .., last] if first.len() < MAX_NAMES => {
            format!("validators {} and {last}", first.join(", "))
        }
        all => {
            let (named, rest) = all.split_at(MAX_NAMES.min(all.len()));
            format!("validators {} and {} more", named.join(", "), rest.len())
        }
    };
    format!("{names}, with {power} of the power,")
}
