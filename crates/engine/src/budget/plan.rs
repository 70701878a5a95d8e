//! What is done less often where the budget of processor time does not suffice: a function of what everything costs, so that all
//! comes back by itself as soon as it costs less.

use crate::limits::LONGEST_STEP;
use std::time::Duration;

/// A part that is wanted again and again.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Turns {
    /// Processor time of one turn, in seconds.
    pub(super) cost: f64,
    /// How many are wanted a second.
    pub(super) rate: f64,
}

impl Turns {
    /// The processors that it takes with a turn every `step`.
    fn load(&self, step: Duration) -> f64 {
        self.cost * self.rate.min(1.0 / step.as_secs_f64())
    }

    /// How far apart turns are if they take no more than `room`.
    fn step(&self, room: f64) -> Duration {
        if self.cost * self.rate <= room {
            return Duration::ZERO;
        }
        let step = Duration::try_from_secs_f64(self.cost / room.max(f64::MIN_POSITIVE));
        step.map_or(LONGEST_STEP, |step| step.min(LONGEST_STEP))
    }
}

/// What is done in the place of everything.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Plan {
    /// The shortest time between two evaluations of rules, and between two rows of a history; zero for each that is wanted.
    pub(super) rules: Duration,
    pub(super) rows: Duration,
    /// The processors that queries may take.
    pub(super) queries: f64,
}

impl Plan {
    /// Within `budget`, where `fixed` is what cannot be less. Queries have to wait first, but always have a quarter; then rules
    /// are evaluated less often, and at last histories get fewer rows.
    pub(super) fn new(budget: f64, fixed: f64, rules: Turns, rows: Turns) -> Plan {
        let least = budget / 4.0;
        let room = budget - least - fixed;
        let rules_step = rules.step(room - rows.load(Duration::ZERO));
        let rows_step = rows.step(room - rules.load(rules_step));
        let taken = fixed + rules.load(rules_step) + rows.load(rows_step);
        Plan { rules: rules_step, rows: rows_step, queries: (budget - taken).max(least) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What comes with each snapshot of an engine at its usual interval.
    fn each_second(cost: f64) -> Turns {
        Turns { cost, rate: 1.0 }
    }

    fn seconds(step: Duration) -> f64 {
        step.as_secs_f64()
    }

    #[test]
    fn nothing_is_left_out_within_the_budget() {
        let plan = Plan::new(0.1, 0.02, each_second(0.03), each_second(0.02));
        assert_eq!((plan.rules, plan.rows), (Duration::ZERO, Duration::ZERO));
        assert!((plan.queries - 0.03).abs() < 1e-9, "queries get what is left: {}", plan.queries);
    }

    #[test]
    fn queries_give_way_first_then_rules_then_rows() {
        // All but a quarter goes to what must not wait.
        let plan = Plan::new(0.1, 0.02, each_second(0.035), each_second(0.02));
        assert_eq!((plan.rules, plan.rows), (Duration::ZERO, Duration::ZERO));
        assert!((plan.queries - 0.025).abs() < 1e-9);

        let plan = Plan::new(0.1, 0.02, each_second(0.14), each_second(0.02));
        assert!((seconds(plan.rules) - 4.0).abs() < 1e-6, "0.14 s in 0.035 of a processor");
        assert_eq!(plan.rows, Duration::ZERO);
        assert!((plan.queries - 0.025).abs() < 1e-9);

        let plan = Plan::new(0.1, 0.02, each_second(0.3), each_second(0.07));
        assert_eq!(plan.rules, LONGEST_STEP, "0.02 a second");
        assert!((seconds(plan.rows) - 0.07 / 0.035).abs() < 1e-6);
    }

    #[test]
    fn a_budget_that_cannot_be_met_leaves_out_what_it_can() {
        let plan = Plan::new(0.01, 0.5, each_second(0.3), each_second(0.07));
        assert_eq!([plan.rules, plan.rows], [LONGEST_STEP; 2]);
        assert!((plan.queries - 0.0025).abs() < 1e-9, "queries have their quarter all the same");
    }

    #[test]
    fn steps_follow_what_turns_cost() {
        let mut before = Duration::MAX;
        for cost in [0.3, 0.1, 0.05, 0.02, 0.01] {
            let plan = Plan::new(0.05, 0.001, each_second(cost), each_second(0.001));
            assert!(plan.rules <= before);
            before = plan.rules;
        }
        assert_eq!(before, Duration::ZERO);
    }
}
