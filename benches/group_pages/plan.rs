//! The scenarios: what happens to the nodes, what evaluates the rules, and for how long that is watched.

use crate::evaluator::Evaluator;
use crate::node;
use std::time::Duration;

const FAULTY_FOR: Duration = Duration::from_secs(150);
/// The times for which a rebooting node is away.
const ABSENCES: [Duration; 3] = [Duration::from_secs(30), Duration::from_secs(80), LONGEST_ABSENCE];
const LONGEST_ABSENCE: Duration = Duration::from_secs(600);
/// Promoted groups keep their series for a minute, and the rules look back for another.
pub const AFTER_RETURN: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Quorum,
    Apply,
    Death,
    CutOff,
    Moves,
    SlowElections,
    Churn,
    Reboot,
}

impl Fault {
    pub const ALL: [Fault; 8] = [
        Fault::Quorum,
        Fault::Apply,
        Fault::Death,
        Fault::CutOff,
        Fault::Moves,
        Fault::SlowElections,
        Fault::Churn,
        Fault::Reboot,
    ];

    fn title(self) -> &'static str {
        match self {
            Fault::Quorum => "one group loses its quorum",
            Fault::Apply => "one group's apply hangs on all nodes",
            Fault::Death => "two nodes die",
            Fault::CutOff => "one node is cut off from its peers",
            Fault::Moves => "replicas are removed from one node, which is not told",
            Fault::SlowElections => "one node dies, and elections begin after 10 to 20 s",
            Fault::Churn => "five groups come and go in each second",
            Fault::Reboot => "one node reboots",
        }
    }

    pub fn nodes(self) -> &'static [usize] {
        match self {
            Fault::Quorum | Fault::Apply | Fault::Churn => &[1, 2, 3],
            Fault::Death => &[2, 3],
            Fault::CutOff | Fault::SlowElections | Fault::Reboot => &[3],
            Fault::Moves => &[1, 2],
        }
    }

    pub fn election_ticks(self) -> usize {
        if self == Fault::SlowElections { node::SLOW_ELECTION_TICKS } else { node::ELECTION_TICKS }
    }

    pub fn is_routine(self) -> bool {
        matches!(self, Fault::Moves | Fault::SlowElections | Fault::Churn | Fault::Reboot)
    }
}

#[derive(Clone, Copy)]
pub struct Plan {
    pub fault: Fault,
    pub evaluator: Evaluator,
    /// The time until the node returns, if it reboots.
    pub away: Option<Duration>,
}

impl Plan {
    pub fn all() -> Vec<Plan> {
        let mut plans = Vec::new();
        for fault in Fault::ALL.into_iter().filter(|fault| *fault != Fault::Reboot) {
            plans.push(Plan { fault, evaluator: Evaluator::Prometheus, away: None });
        }
        for evaluator in [Evaluator::Prometheus, Evaluator::Fleet] {
            for away in ABSENCES {
                plans.push(Plan { fault: Fault::Reboot, evaluator, away: Some(away) });
            }
        }
        plans
    }

    pub fn title(self) -> String {
        let away = self.away.map(|away| format!(" in {} s", away.as_secs())).unwrap_or_default();
        format!("{:?}: {}{away}", self.evaluator, self.fault.title())
    }

    /// Returns for how long the alerts are watched after the fault begins, unless the node returns.
    pub fn span(self) -> Duration {
        if self.fault.is_routine() { LONGEST_ABSENCE + AFTER_RETURN } else { FAULTY_FOR }
    }
}
