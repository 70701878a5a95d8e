//! Says from the clients' own log when a page must fire, and when none may. The simulation and the drill
//! both use it.
//!
//! | | |
//! |---|---|
//! | Must page | All requests of an operation suffer for 30 s, or over a fifth in each of two consecutive minutes, with at least ten requests in each such window. The page comes by the end of that time and 15 s more. |
//! | Must not page | For five minutes no request suffers, but for one interruption of up to 5 s. The caller knows of lost quorums, lost data and safety, which may page. |
//! | Neither, or both | Either is right. |

use std::ops::Range;
use std::time::Duration;

const STEP: Duration = Duration::from_secs(1);
const HALF_MINUTE: Duration = Duration::from_secs(30);
const MINUTE: Duration = Duration::from_secs(60);
const FEWEST_REQUESTS: usize = 10;
const LONGEST_INTERRUPTION: Duration = Duration::from_secs(5);

/// How long after an outage its page may come.
pub const GRACE: Duration = Duration::from_secs(15);
/// How long suffering or a lost quorum allows a page.
pub const MEMORY: Duration = Duration::from_secs(300);

/// A request with all of its tries. Times count from the start of the run.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    pub sent: Duration,
    pub ended: Duration,
    /// Whether it failed, was late or hung.
    pub has_suffered: bool,
}

/// Returns the spans within `watched` in each of which a page must be firing at some time. They include the
/// [`GRACE`]. `log` has the requests of one operation, in the order in which they were sent.
pub fn must_page(log: &[Request], watched: Range<Duration>) -> Vec<Range<Duration>> {
    let mut spans = Vec::new();
    let mut start = watched.start;
    while start < watched.end {
        let is_bad_minute = |start| suffering_share(log, start..start + MINUTE) > 0.2;
        let mut length = None;
        if suffering_share(log, start..start + HALF_MINUTE) == 1.0 {
            length = Some(HALF_MINUTE);
        } else if is_bad_minute(start) && is_bad_minute(start + MINUTE) {
            length = Some(2 * MINUTE);
        }
        if let Some(length) = length {
            let deadline = start + length + GRACE;
            if deadline <= watched.end && may_page(log, start + length) {
                spans.push(start..deadline);
            }
        }
        start += STEP;
    }
    spans
}

/// Whether the requests allow a page to be firing at `time`. `log` has those of all clients and canaries, in
/// any order.
pub fn may_page(log: &[Request], time: Duration) -> bool {
    let (mut first, mut last) = (Duration::MAX, Duration::ZERO);
    for request in log {
        if request.has_suffered && request.sent <= time && time <= request.ended + MEMORY {
            first = first.min(request.sent);
            last = last.max(request.ended);
        }
    }
    last.saturating_sub(first) > LONGEST_INTERRUPTION
}

/// Returns the share of the requests sent in `window` that suffered, or 0 if there are too few.
fn suffering_share(log: &[Request], window: Range<Duration>) -> f64 {
    let position = |time| log.partition_point(|request| request.sent < time);
    let sent = &log[position(window.start)..position(window.end)];
    if sent.len() < FEWEST_REQUESTS {
        return 0.0;
    }
    sent.iter().filter(|request| request.has_suffered).count() as f64 / sent.len() as f64
}
