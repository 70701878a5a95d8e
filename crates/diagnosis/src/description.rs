//! Corrects the description of slow writes where the stage that it names contradicts the diagnosis.
//!
//! The correction edits the finished text, because the stage is available nowhere else. A
//! description is rendered from `declare::Alert::description`, a released template that must also
//! work in Prometheus. The template finds the stage with a query of its own, before the cause is
//! known, and yields only text. The stage cannot be passed in a label, which would restart the
//! alert whenever it changes, nor in an annotation, which would appear in rule files and
//! notifications.

use crate::finding::cause::{DISK, FaultCause, NETWORK, STATE_MACHINE};

/// Precedes the name of a stage at the end of the descriptions of slow writes.
const SLOWEST_STAGE: &str = " The slowest writes spent the most time in ";

/// Returns `description` changed to agree with `cause`, or `None` if it already does. The input may
/// have been changed for an earlier cause, because an alert keeps its description until its rule is
/// evaluated again.
pub(crate) fn reconciled(description: &str, cause: FaultCause) -> Option<String> {
    // `contains` is many times faster than `split_once`, and most descriptions name no stage.
    if !description.contains(SLOWEST_STAGE) {
        return None;
    }
    let (rest, stated) = description.split_once(SLOWEST_STAGE)?;
    let agreeing = match stated.split([',', '.']).next()? {
        // Many writes queue behind one that stalls, so their wait can outweigh the stall.
        "waiting" if cause == DISK => "waiting, behind a slow log_write.",
        "waiting" if cause == STATE_MACHINE => "waiting, behind a slow apply.",
        "waiting" if cause == NETWORK => "waiting, behind slow replication.",
        "waiting" => "waiting.",
        "log_write" if cause != DISK => return Some(rest.to_owned()),
        "apply" if cause != STATE_MACHINE => return Some(rest.to_owned()),
        "response" if [DISK, STATE_MACHINE, NETWORK].contains(&cause) => {
            return Some(rest.to_owned());
        }
        _ => return None,
    };
    (agreeing != stated).then(|| format!("{rest}{SLOWEST_STAGE}{agreeing}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::cause::UNKNOWN;
    use tachometer_catalogue::raft::RaftMetrics;

    #[test]
    fn the_bundle_has_the_words_that_precede_the_stage() {
        let bundle = RaftMetrics::declaration();
        assert!(bundle.alerts().any(|alert| alert.description.contains(SLOWEST_STAGE)));
    }

    #[test]
    fn the_stage_agrees_with_the_cause() {
        let naming = |stage: &str| format!("Slow.{SLOWEST_STAGE}{stage}.");
        for (stage, cause, expected) in [
            ("waiting", STATE_MACHINE, Some(naming("waiting, behind a slow apply"))),
            ("waiting", DISK, Some(naming("waiting, behind a slow log_write"))),
            ("waiting", UNKNOWN, None),
            ("waiting, behind a slow apply", STATE_MACHINE, None),
            ("waiting, behind a slow apply", UNKNOWN, Some(naming("waiting"))),
            ("apply", STATE_MACHINE, None),
            ("apply", DISK, Some("Slow.".to_owned())),
            ("response", NETWORK, Some("Slow.".to_owned())),
            ("replication", DISK, None),
        ] {
            assert_eq!(reconciled(&naming(stage), cause), expected, "{stage} {}", cause.name);
        }
    }
}
