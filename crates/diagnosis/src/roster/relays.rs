//! Tells apart the processes behind a target that relays their series, such as Prometheus's
//! `/federate` or a fleet. Their `instance` label is the relay's, and their own is `exported_instance`.

use crate::Samples;
use std::collections::HashSet;
use tachometer_query::Labels;

/// Finds the relays. Only a relay has these series about other processes, whereas any process may
/// give its series an `instance` label of its own.
pub(crate) const RELAYS: &str = "group by (instance) (up{exported_instance!=\"\"} \
                                 or fleet_target_age_seconds{exported_instance!=\"\"})";

/// The `instance` labels of the relays.
#[derive(Debug, Default)]
pub(crate) struct Relays(HashSet<String>);

impl Relays {
    /// Reads the result of [`RELAYS`].
    pub fn new(samples: &Samples) -> Relays {
        Relays(
            samples
                .iter()
                .map(|(labels, _)| labels.get("instance").unwrap_or_default().to_owned())
                .collect(),
        )
    }

    /// Returns the name of the process that a series or an alert comes from, if it has one.
    pub fn process<'a>(&self, labels: &'a Labels) -> Option<&'a str> {
        let instance = labels.get("instance")?;
        labels.get("exported_instance").filter(|_| self.0.contains(instance)).or(Some(instance))
    }
}
