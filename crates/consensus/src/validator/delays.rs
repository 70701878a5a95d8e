//! Decides whether this node's own writes or executions hold it up. The other validators' messages
//! may then be waiting in its queue, so it must not count them as missing.

use std::time::Duration;
use tachometer_catalogue::hotstuff2::limits;

/// After a slow write or execution, the node does not accuse other validators for this many view
/// timeouts plus [`TIME_TO_CATCH_UP`]. Two are needed, because a view is judged only once the next
/// has ended.
const VIEWS_TO_JUDGE: u32 = 2;
const TIME_TO_CATCH_UP: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub(super) enum Operation {
    Write,
    Execution,
}

pub(super) struct Delays {
    /// The shortest timeout of a view since the last commit. Timeouts grow during a halt, and using
    /// those would excuse the slow operation that causes it.
    timeout: Duration,
    has_view_since_commit: bool,
    /// When the oldest unfinished [`Operation`] of each kind began.
    began_at: [Option<Duration>; 2],
    /// The time after which each kind of [`Operation`] is overdue.
    limits: [Duration; 2],
    held_up_until: Duration,
}

/// Returns the limit of each [`Operation`].
fn limits_for(timeout: Duration) -> [Duration; 2] {
    let seconds = [limits::write(timeout.as_secs_f64()), limits::execution(timeout.as_secs_f64())];
    seconds.map(|limit| Duration::try_from_secs_f64(limit).unwrap_or(Duration::MAX))
}

impl Default for Delays {
    fn default() -> Delays {
        Delays {
            timeout: Duration::ZERO,
            has_view_since_commit: false,
            began_at: [None; 2],
            limits: limits_for(Duration::ZERO),
            held_up_until: Duration::ZERO,
        }
    }
}

impl Delays {
    /// Called when a view with this `timeout` begins. Returns the timeout from which the limits for
    /// slow writes and executions are now derived.
    pub fn on_view(&mut self, timeout: Duration) -> Duration {
        // Only the first view after a commit may raise the timeout.
        let is_raised = timeout > self.timeout && !self.has_view_since_commit;
        if timeout < self.timeout || is_raised {
            self.timeout = timeout;
            self.limits = limits_for(timeout);
        }
        self.has_view_since_commit = true;
        self.timeout
    }

    pub fn on_commit(&mut self) {
        self.has_view_since_commit = false;
    }

    pub fn begin(&mut self, operation: Operation, now: Duration) {
        self.began_at[operation as usize].get_or_insert(now);
    }

    #[inline]
    pub fn end(&mut self, operation: Operation, now: Duration) {
        if self.is_overdue(operation, now) {
            let views = self.timeout.saturating_mul(VIEWS_TO_JUDGE);
            self.held_up_until = now.saturating_add(views).saturating_add(TIME_TO_CATCH_UP);
        }
        self.began_at[operation as usize] = None;
    }

    pub fn is_held_up(&self, now: Duration) -> bool {
        now < self.held_up_until
            || self.is_overdue(Operation::Write, now)
            || self.is_overdue(Operation::Execution, now)
    }

    #[inline]
    fn is_overdue(&self, operation: Operation, now: Duration) -> bool {
        let Some(began_at) = self.began_at[operation as usize] else { return false };
        now.saturating_sub(began_at) > self.limits[operation as usize]
    }
}
