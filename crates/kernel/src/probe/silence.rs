//! Measures how long a peer has left requests unanswered.

use super::Published;

/// The time since a peer's last response, without the time in which nothing was asked of it. The clock
/// runs while a request is open, between two failed requests, and for a *grace* after the last of either.
///
/// # Correctness
///
/// Any number of threads may report events. No two facts share a word, and the
/// silence begins at the later of `answered` and `counted_from`.
///
/// - **No request, failure or cancellation undoes a response**, because none of them writes `answered`.
///   Of two responses that overlap, either can stay.
/// - **Idle time is never counted.** `counted_from` is moved past it before `is_open` or `ended_at` lets
///   the clock run on. A reader gets those two first; see [`Published`].
/// - **A race cannot hide a later silence.** Whatever a writer has read, the `counted_from` that it stores
///   is not after its own time.
#[derive(Debug, Default)]
#[repr(C)]
pub struct SilenceClock {
    /// The time from which the silence is counted, unless a response is later.
    counted_from: Published,
    /// When a request last ended without a response.
    ended_at: Published,
    grace: u64,
    /// The time of the last response plus one, or 0 if there was none.
    answered: Published,
    /// Whether a request waits, and whether one has failed, since the last response.
    is_open: Published,
    has_failed: Published,
}

impl SilenceClock {
    /// Creates the clock of a peer that has not responded yet.
    pub fn new(now: u64, grace: u64) -> SilenceClock {
        let clock = SilenceClock { grace, ..SilenceClock::default() };
        clock.restart(now);
        clock
    }

    /// Forgets all requests and responses.
    pub fn restart(&self, now: u64) {
        self.counted_from.set(now);
        self.ended_at.set(now);
        for word in [&self.answered, &self.has_failed, &self.is_open] {
            word.set(0);
        }
    }

    /// Called when the peer responds.
    #[inline(always)]
    pub fn on_response(&self, now: u64) {
        self.answered.set(now.wrapping_add(1));
        self.has_failed.set(0);
        self.is_open.set(0);
    }

    /// Called when a request is sent that may remain open without ever failing.
    #[inline(always)]
    pub fn on_request(&self, now: u64) {
        if self.is_open.get() == 0 {
            if now >= self.answered.get().wrapping_add(self.grace) {
                self.skip_idle_time(now);
            }
            self.is_open.set(1);
        }
    }

    /// Called when a request fails.
    pub fn on_failure(&self, now: u64) {
        self.on_request(now);
        self.has_failed.set(1);
        self.on_cancelled(now);
    }

    /// Called when the open requests are cancelled.
    pub fn on_cancelled(&self, now: u64) {
        if self.is_open.get() != 0 {
            self.ended_at.set(now);
            self.is_open.set(0);
        }
    }

    #[cold]
    fn skip_idle_time(&self, now: u64) {
        let (from, idle_from) = self.bounds();
        if self.has_failed.get() == 0 && now > idle_from {
            self.counted_from.set(now - idle_from.saturating_sub(from).max(self.grace));
        }
    }

    /// Returns when the silence began, and when it stops growing unless a request is open.
    fn bounds(&self) -> (u64, u64) {
        let ended_at = self.ended_at.get();
        // `restart` clears `answered` after it has set `counted_from`.
        let answered_at = self.answered.get().saturating_sub(1);
        (
            self.counted_from.get().max(answered_at),
            ended_at.max(answered_at).saturating_add(self.grace),
        )
    }

    /// Returns `true` if the peer has responded since the clock was restarted.
    pub fn has_responded(&self) -> bool {
        self.answered.get() != 0
    }

    /// Returns the silence at `now`.
    pub fn read(&self, now: u64) -> u64 {
        let is_open = self.is_open.get() != 0;
        let (from, idle_from) = self.bounds();
        (if is_open { now } else { now.min(idle_from) }).saturating_sub(from)
    }
}
