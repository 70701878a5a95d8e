//! The rules that page when a server's samples of a service are too late or too few to judge it. The
//! catalogue [declares](unheard) them.

use std::time::Duration;

use tachometer::declare::Bundle;
use tachometer::rules::RuleFile;
use tachometer_catalogue::unbundled::unheard;
use tachometer_support::late::LONGEST_INTERVAL;

use crate::terminal;

/// Returns `unheard.yml` for the services among `bundles`, which have a sample every `interval`.
pub(crate) fn rules(bundles: &[Bundle], interval: Duration) -> Option<RuleFile> {
    // As the rules of a bundle, they follow the roles of labels.
    let file = RuleFile::of_bundles("unheard.yml", [&unheard::rules(bundles)?]);
    Some(file.expect("the rules are valid").sampled_every(interval))
}

/// Tells the operator what the [`rules`] for `interval` cannot notice.
pub(crate) fn log_limits(interval: Duration) {
    terminal::log("note: no rule sees a service whose samples are always over five minutes late");
    if interval > LONGEST_INTERVAL {
        terminal::log(format_args!(
            "warning: at an interval of {interval:?}, a service that dies may not page; use at most \
             {LONGEST_INTERVAL:?} for scrapes, pushes and --interval"
        ));
    }
}
