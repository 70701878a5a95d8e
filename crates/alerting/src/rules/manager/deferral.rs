//! Gives up explanations before pages when the CPU budget is short.

/// Explanations stay rare for this long after the budget last delayed the rules. Giving them up ends the
/// delay, so it would otherwise return at once.
const LASTS_MS: u64 = 60_000;
/// How often they are brought up to date meanwhile.
const EVERY_MS: u64 = 15_000;

#[derive(Debug, Default)]
pub(super) struct Deferral {
    throttled_ms: Option<i64>,
    explained_ms: i64,
}

impl Deferral {
    /// Returns whether the evaluation at `now_ms` defers its explanations.
    pub(super) fn defers(&mut self, now_ms: i64, is_throttled: bool) -> bool {
        if is_throttled {
            self.throttled_ms = Some(now_ms);
        }
        let defers = self.throttled_ms.is_some_and(|ms| now_ms.abs_diff(ms) < LASTS_MS)
            && now_ms.abs_diff(self.explained_ms) < EVERY_MS;
        if !defers {
            self.explained_ms = now_ms;
        }
        defers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explanations_are_rare_until_a_minute_after_the_last_delay() {
        let mut deferral = Deferral::default();
        let explained =
            (0..72).filter(|second| !deferral.defers(second * 1_000, (2..=10).contains(second)));
        assert_eq!(Vec::from_iter(explained), [0, 1, 16, 31, 46, 61, 70, 71]);
    }
}
