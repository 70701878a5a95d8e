//! Gives a target that is added to a running fleet some time to start before it is stale.
//!
//! The fleet's first targets get none, because they may have died before the fleet started.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tachometer::source::SourceStatus;

/// How long a new target may take to answer its first scrape.
const START_TIME: Duration = Duration::from_secs(5 * 60);

/// The targets that are listed or lately were. One that is removed and added again is not new.
#[derive(Debug, Default)]
pub(super) struct Arrivals(BTreeMap<String, Listing>);

#[derive(Debug)]
struct Listing {
    awaited_until: Duration,
    last_listed_at: Duration,
}

impl Arrivals {
    /// Notes the `targets` at `now`, and returns those that may still be starting.
    pub(super) fn awaited<'a>(
        &mut self,
        targets: &'a [SourceStatus],
        now: Duration,
    ) -> BTreeSet<&'a str> {
        let awaited_until = if self.0.is_empty() { Duration::ZERO } else { now + START_TIME };
        // A fleet that sees no target at all must page.
        let sees_any = targets.iter().any(|target| target.up);
        let mut awaited = BTreeSet::new();
        for target in targets {
            let new = Listing { awaited_until, last_listed_at: now };
            let listing = self.0.entry(target.name.clone()).or_insert(new);
            listing.last_listed_at = now;
            if target.last_good.is_some() {
                listing.awaited_until = Duration::ZERO;
            }
            if sees_any && now < listing.awaited_until {
                awaited.insert(target.name.as_str());
            }
        }
        self.0.retain(|_, listing| now < listing.last_listed_at + START_TIME);
        awaited
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_target_that_has_never_answered_is_awaited() {
        let mut arrivals = Arrivals::default();
        for (second, up, down, expected) in [
            (0, "a", "dead", ""),
            (10, "a", "dead b c", "b c"),
            (20, "a b", "c", "c"),
            (30, "a", "dead b c", "c"),
            (40, "", "a c", ""),
            (309, "a", "c", "c"),
            (310, "a", "c", ""),
        ] {
            let mut targets = Vec::new();
            for (names, is_up) in [(up, true), (down, false)] {
                for name in names.split_whitespace() {
                    let mut target = SourceStatus::default();
                    (target.name, target.up) = (name.to_owned(), is_up);
                    target.last_good = is_up.then_some(Duration::ZERO);
                    targets.push(target);
                }
            }
            let awaited = arrivals.awaited(&targets, Duration::from_secs(second));
            assert_eq!(Vec::from_iter(awaited).join(" "), expected, "at {second} s");
        }
    }
}
