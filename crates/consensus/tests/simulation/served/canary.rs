//! A canary beside the fleet. The real one has threads, so this is a client that keeps its pace, and whose
//! log is turned into the same series.

use super::clients::{LATE, Logged};
use super::plan::{Plan, SECONDS, Traffic};
use crate::environment::ms;
use std::time::Duration;

const INTERVAL: Duration = ms(500);

/// Returns the canary's writes, which are none if the plan has no canary.
pub fn traffic(plan: &Plan) -> Traffic {
    Traffic {
        clients: plan.has_canary.into(),
        per_minute: 120,
        read_percent: 0,
        is_closed_loop: true,
        is_irregular: false,
        ..plan.traffic
    }
}

/// Returns the value of `canary_requests_total` with this `result` in each second.
pub fn counts(log: &[Logged], result: &str) -> [f64; SECONDS] {
    let mut counts = [0.0; SECONDS];
    let mut count = |kind: &str, time: Duration| {
        if kind == result {
            counts.iter_mut().skip(time.as_secs() as usize + 1).for_each(|count| *count += 1.0);
        }
    };
    for request in log {
        let end = request.sent_at + request.took;
        let mut turn = request.sent_at + INTERVAL;
        while turn < end {
            count("hanging", turn);
            turn += INTERVAL;
        }
        if request.has_failed {
            count("error", end);
        } else {
            count(if request.took > LATE { "late" } else { "ok" }, end);
        }
    }
    counts
}
