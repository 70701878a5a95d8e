//! Finds out whether so many targets are stale that they should share one page.

use std::time::Duration;

/// The number of stale targets from which they are one outage.
const MIN_TARGETS: usize = 10;
/// How long an outage lasts with fewer targets, so that the last ones to recover do not page anew.
const RECOVERY_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Outage {
    /// When enough targets were last stale.
    confirmed_at: Option<Duration>,
}

impl Outage {
    /// Notes the number of targets that are stale at `now`, and returns whether they are an outage.
    pub(super) fn update(&mut self, stale_targets: usize, now: Duration) -> bool {
        if stale_targets >= MIN_TARGETS {
            self.confirmed_at = Some(now);
        } else if stale_targets == 0 {
            self.confirmed_at = None;
        }
        self.confirmed_at.is_some_and(|time| now.saturating_sub(time) < RECOVERY_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_outlasts_its_recovery_but_hides_no_target_that_stays_dead() {
        let mut outage = Outage::default();
        for (second, stale_targets, expected) in [
            (0, 9, false),
            (10, 100, true),
            (69, 1, true),
            (70, 1, false),
            (80, 10, true),
            (81, 0, false),
            (82, 1, false),
        ] {
            let is_outage = outage.update(stale_targets, Duration::from_secs(second));
            assert_eq!(is_outage, expected, "at {second} s");
        }
    }
}
