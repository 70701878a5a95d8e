//! Decides what to throttle when the CPU budget is exceeded. The plan depends only on current
//! costs, so throttling ends as soon as they fall.
//!
//! Two periodic tasks can be slowed down: evaluating rules, and storing a snapshot as a row of a
//! history. The plan gives each task a *step*, the minimum interval between two runs.

use crate::limits::LONGEST_STEP;
use std::time::Duration;

/// A periodic task.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Task {
    /// The CPU time of one run, in seconds.
    pub(super) cost: f64,
    /// The number of runs requested per second.
    pub(super) rate: f64,
}

impl Task {
    /// Returns the CPU fraction that the task uses if runs are at least `interval` apart.
    fn load(&self, interval: Duration) -> f64 {
        self.cost * self.rate.min(1.0 / interval.as_secs_f64())
    }

    /// Returns the interval that keeps the task within the CPU fraction `available`, up to
    /// [`LONGEST_STEP`]. Returns zero if the task needs no throttling.
    fn interval(&self, available: f64) -> Duration {
        if self.cost * self.rate <= available {
            return Duration::ZERO;
        }
        let interval = Duration::try_from_secs_f64(self.cost / available.max(f64::MIN_POSITIVE));
        interval.map_or(LONGEST_STEP, |interval| interval.min(LONGEST_STEP))
    }
}

/// The throttling to apply.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Plan {
    /// The minimum time between rule evaluations. Zero means unthrottled.
    pub(super) rules_step: Duration,
    /// The minimum time between history rows. Zero means unthrottled.
    pub(super) rows_step: Duration,
    /// The CPU fraction that queries may use.
    pub(super) query_share: f64,
}

impl Plan {
    /// The plan when there is no budget.
    pub(super) const UNTHROTTLED: Plan =
        Plan { rules_step: Duration::ZERO, rows_step: Duration::ZERO, query_share: f64::INFINITY };

    /// Plans within `budget`, given the `fixed_load` that cannot be throttled. Both are fractions
    /// of one CPU. Queries are delayed first, but always keep a quarter of the budget. Then rules
    /// are evaluated less often, and finally histories store fewer rows.
    pub(super) fn new(budget: f64, fixed_load: f64, rules: Task, rows: Task) -> Plan {
        let query_reserve = budget / 4.0;
        let available = budget - query_reserve - fixed_load;
        // Slow down rules first, assuming that rows are stored at their full rate. Rows then get
        // the CPU time that the throttled rules leave.
        let rules_step = rules.interval(available - rows.load(Duration::ZERO));
        let rows_step = rows.interval(available - rules.load(rules_step));
        let used = fixed_load + rules.load(rules_step) + rows.load(rows_step);
        Plan { rules_step, rows_step, query_share: (budget - used).max(query_reserve) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a task that runs with every snapshot at the default interval.
    fn each_second(cost: f64) -> Task {
        Task { cost, rate: 1.0 }
    }

    fn seconds(interval: Duration) -> f64 {
        interval.as_secs_f64()
    }

    #[test]
    fn nothing_is_throttled_within_the_budget() {
        let plan = Plan::new(0.1, 0.02, each_second(0.03), each_second(0.02));
        assert_eq!((plan.rules_step, plan.rows_step), (Duration::ZERO, Duration::ZERO));
        assert!((plan.query_share - 0.03).abs() < 1e-9, "queries get what is left: {plan:?}");
    }

    #[test]
    fn queries_are_throttled_first_then_rules_then_rows() {
        // The fixed load, rules and rows need exactly three quarters of the budget.
        let plan = Plan::new(0.1, 0.02, each_second(0.035), each_second(0.02));
        assert_eq!((plan.rules_step, plan.rows_step), (Duration::ZERO, Duration::ZERO));
        assert!((plan.query_share - 0.025).abs() < 1e-9);

        // Rules get 0.035: the three quarters, less the fixed load and the rows.
        let plan = Plan::new(0.1, 0.02, each_second(0.14), each_second(0.02));
        assert!((seconds(plan.rules_step) - 4.0).abs() < 1e-6, "0.14 s per run at 0.035 of a CPU");
        assert_eq!(plan.rows_step, Duration::ZERO);
        assert!((plan.query_share - 0.025).abs() < 1e-9);

        // Rows get 0.035: the three quarters, less the fixed load and the fully throttled rules.
        let plan = Plan::new(0.1, 0.02, each_second(0.3), each_second(0.07));
        assert_eq!(plan.rules_step, LONGEST_STEP, "rules still use 0.02 of a CPU");
        assert!((seconds(plan.rows_step) - 0.07 / 0.035).abs() < 1e-6);
    }

    #[test]
    fn an_impossible_budget_throttles_as_much_as_possible() {
        let plan = Plan::new(0.01, 0.5, each_second(0.3), each_second(0.07));
        assert_eq!([plan.rules_step, plan.rows_step], [LONGEST_STEP; 2]);
        assert!((plan.query_share - 0.0025).abs() < 1e-9, "queries always keep a quarter");
    }

    #[test]
    fn throttling_eases_as_costs_fall() {
        let mut previous_step = Duration::MAX;
        for cost in [0.3, 0.1, 0.05, 0.02, 0.01] {
            let plan = Plan::new(0.05, 0.001, each_second(cost), each_second(0.001));
            assert!(plan.rules_step <= previous_step);
            previous_step = plan.rules_step;
        }
        assert_eq!(previous_step, Duration::ZERO);
    }
}
