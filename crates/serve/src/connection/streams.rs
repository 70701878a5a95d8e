//! Connections that stay open for server-sent events: alert changes, and dashboard updates
//! (*ticks*).

use super::{Connection, Progress, State, Stream};
use crate::calls::Call;
use crate::events::ReadOutcome;
use crate::live::Pace;
use crate::metrics::{Limit, ListenerMetrics};
use std::io::ErrorKind;
use std::sync::{Arc, Weak};
use std::time::Instant;
use tachometer_support::limits::{HTTP_EVENT_HEARTBEAT, HTTP_WRITE_TIMEOUT};

impl<S: Stream> Connection<S> {
    /// Sends events until there are no more or the stream blocks. Input is not read, so a
    /// disconnect is detected by the next write.
    pub(super) fn send_events(&mut self, now: Instant, metrics: &ListenerMetrics) -> Progress {
        let State::Streaming { events, out } = &mut self.state else { return Progress::Again };
        loop {
            match out.send(&mut self.stream) {
                Ok(()) => {}
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Progress::Ended,
                Err(_) if events.is_lagging() => break,
                Err(_) => return Progress::Waiting,
            }
            match events.read_batch(out.text()) {
                // Each new batch gets the full write timeout.
                ReadOutcome::Events => self.deadline = now + HTTP_WRITE_TIMEOUT,
                ReadOutcome::Empty => {
                    self.deadline = now + HTTP_EVENT_HEARTBEAT;
                    return Progress::Waiting;
                }
                ReadOutcome::Lagged => break,
            }
        }
        metrics.record_closed(Limit::Slow);
        Progress::Ended
    }

    /// Whether the connection streams alert events.
    pub(crate) fn is_streaming(&self) -> bool {
        matches!(self.state, State::Streaming { .. })
    }

    /// Sends pending dashboard data and checks for a disconnect. A dashboard opens a new stream
    /// whenever it is scrolled, so a disconnect must be noticed immediately. Otherwise the previous
    /// stream would still count towards the limit on viewers.
    pub(super) fn send_live(&mut self) -> Progress {
        let State::Live(live) = &mut self.state else { return Progress::Again };
        match live.out.send(&mut self.stream) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Progress::Ended,
            // `tick` sets the deadline.
            _ => self.drain(),
        }
    }

    /// Whether the connection streams dashboard ticks, or is waiting for its first one.
    pub(crate) fn is_live(&self) -> bool {
        match &self.state {
            State::Live(_) => true,
            State::Evaluating { request, .. } => request.wants_live_stream(),
            _ => false,
        }
    }

    /// Whether the waiting request is for a dashboard stream.
    pub(crate) fn wants_live_stream(&self) -> bool {
        matches!(&self.state, State::RequestReady { request, .. } if request.wants_live_stream())
    }

    /// If the next tick is due, returns its call, which the pool must handle by `deadline`. The
    /// returned reference can be upgraded only while the client is waiting.
    pub(crate) fn tick(
        &mut self,
        now: Instant,
        deadline: Instant,
        generation: Option<u64>,
        pace: Pace,
    ) -> Option<(Call, Weak<()>)> {
        let State::Live(live) = &mut self.state else { return None };
        if live.in_flight.is_some() || !live.out.is_empty() {
            return None;
        }
        let (last_tick, last_generation) = live.last_tick;
        let due_at =
            last_tick + if generation == last_generation { pace.max_gap } else { pace.min_gap };
        if now < due_at {
            self.deadline = due_at;
            return None;
        }
        self.deadline = deadline;
        live.last_tick = (now, generation);
        let requester = live.in_flight.insert(Arc::new(()));
        Some((live.call.clone(), Arc::downgrade(requester)))
    }
}
