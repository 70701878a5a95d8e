//! Keeps a fleet that is short of CPU from blaming its targets.
//!
//! Such a fleet starts its scrapes late, which no target can cause. While it does, old data and
//! timeouts say nothing about a target, so that target is *unjudged*. Other failures, such as a refused
//! connection, still count.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tachometer::Registry;
use tachometer::source::{SourceError, SourceStatus};
use tachometer_engine::diagnostics::{Condition, Level, Part, registry_condition};

use super::flags::Flags;

/// The fleet is overloaded while a scrape starts later than this.
const MAX_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Overload {
    /// The unjudged targets, each with its number of scrapes when the fleet was last overloaded.
    unjudged: BTreeMap<String, u64>,
    flags: Flags,
    condition: Condition,
}

impl Overload {
    pub(super) fn register(registry: &Registry) -> Result<Self, tachometer::Error> {
        let help = "1 for each target that has no recent data while the fleet's scrapes are late.";
        Ok(Self {
            unjudged: BTreeMap::new(),
            flags: Flags::register(registry, "fleet_target_unjudged", help)?,
            condition: registry_condition(registry, Part::Source, "the fleet has caught up"),
        })
    }

    pub(super) fn is_unjudged(&self, target: &str) -> bool {
        self.unjudged.contains_key(target)
    }

    /// Finds the unjudged `targets`. One that `was_stale` already stays at fault.
    pub(super) fn update(&mut self, targets: &[SourceStatus], was_stale: impl Fn(&str) -> bool) {
        let delay = targets.iter().map(|target| target.delay).max().unwrap_or_default();
        let previous = std::mem::take(&mut self.unjudged);
        for target in targets {
            // After the overload, a target is judged by its next scrape.
            let is_doubtful =
                delay > MAX_DELAY || previous.get(&target.name) == Some(&target.polls);
            if is_doubtful && is_silent(target) && !was_stale(&target.name) {
                self.unjudged.insert(target.name.clone(), target.polls);
            }
        }

        let names: BTreeSet<&str> = self.unjudged.keys().map(String::as_str).collect();
        self.flags.set(&names);
        if names.is_empty() {
            self.condition.clear();
        } else if delay > MAX_DELAY {
            let message = format!(
                "the fleet is short of CPU or was paused: scrapes start up to {delay:.1?} late, so {} \
                 targets cannot be judged; give it more CPU time, or raise --interval",
                names.len()
            );
            self.condition.raise(Level::Warn, message);
        }
    }
}

/// Whether all that is known against `target` is that no response has been read in time.
fn is_silent(target: &SourceStatus) -> bool {
    match &target.error {
        None => target.polls > 0 && target.stale,
        Some(SourceError::TimedOut { .. }) => true,
        Some(SourceError::Unreachable { reason }) => reason.ends_with("while connecting"),
        Some(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_counts_against_a_target_only_if_the_fleet_is_on_time() {
        let timeout = Some(SourceError::TimedOut { limit: Duration::from_secs(5) });
        let refusal = Some(SourceError::Unreachable { reason: "connection refused".to_owned() });
        let mut targets = [
            ("fresh", None),
            ("unscraped", None),
            ("slow", timeout.clone()),
            ("hung_before", timeout),
            ("dead", refusal),
        ]
        .map(|(name, error)| {
            let mut target = SourceStatus::default();
            (target.name, target.error) = (name.to_owned(), error);
            (target.polls, target.stale) = (1, name != "fresh");
            target
        });
        let mut overload = Overload::register(&Registry::new()).unwrap();
        let mut unjudged = |targets: &[SourceStatus]| {
            overload.update(targets, |name| name == "hung_before");
            Vec::from_iter(overload.unjudged.keys().cloned()).join(" ")
        };
        assert_eq!(unjudged(&targets), "");
        targets[1].delay = Duration::from_secs(20);
        assert_eq!(unjudged(&targets), "slow unscraped");
        (targets[1].delay, targets[1].stale, targets[1].polls) = (Duration::ZERO, false, 2);
        assert_eq!(unjudged(&targets), "slow");
        targets[2].polls = 2;
        assert_eq!(unjudged(&targets), "");
    }
}
