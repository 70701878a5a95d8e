//! Connections that stay open for server-sent events: alert changes and dashboard updates.

use super::{Connection, Progress, State};
use crate::dashboard::{DashboardStream, UpdateSchedule};
use crate::dispatch::ApiCall;
use crate::events::ReadOutcome;
use crate::limits::{HTTP_EVENT_HEARTBEAT, HTTP_WRITE_TIMEOUT};
use crate::metrics::CloseReason;
use crate::outbox::Outbox;
use crate::reply::Reply;
use crate::transport::Stream;
use std::io::ErrorKind;
use std::time::Instant;

impl<S: Stream + ?Sized> Connection<S> {
    /// Responds to the pending request with a stream of the alert events after `last_id`.
    pub(crate) fn open_events(&mut self, last_id: Option<&str>, now: Instant) -> Progress {
        match self.service.open_events(last_id) {
            Ok(events) => {
                self.outbox = Outbox::event_stream();
                self.state = State::EventStream(events);
                self.deadline = now + HTTP_WRITE_TIMEOUT;
                self.send_events(now)
            }
            Err(reply) => self.respond(reply, now),
        }
    }

    /// Sends events until there are no more or the stream blocks. Input is not read, so a
    /// disconnect is detected by the next write.
    pub(super) fn send_events(&mut self, now: Instant) -> Progress {
        let State::EventStream(events) = &mut self.state else { return Progress::Again };
        loop {
            match self.outbox.send(&mut self.stream) {
                Ok(()) => {}
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Progress::Ended,
                Err(_) if events.is_lagging() => break,
                Err(_) => return Progress::Waiting,
            }
            match events.read_batch(&mut self.outbox.buffer) {
                // Each new batch gets the full write timeout.
                ReadOutcome::Events => self.deadline = now + HTTP_WRITE_TIMEOUT,
                ReadOutcome::Empty => {
                    self.deadline = now + HTTP_EVENT_HEARTBEAT;
                    return Progress::Waiting;
                }
                ReadOutcome::Lagged => break,
            }
        }
        self.service.metrics.record_closed(CloseReason::Slow);
        Progress::Ended
    }

    /// Whether the connection streams alert events.
    pub(crate) fn is_event_stream(&self) -> bool {
        matches!(self.state, State::EventStream(_))
    }

    /// Sends the result of an update, or an error in its place. The first update starts the stream.
    pub(super) fn send_update(&mut self, call: ApiCall, update: Reply, now: Instant) -> Progress {
        if let State::DashboardStream(dashboard) = &mut self.state {
            // Keep the call, so that it can be repeated for the next update.
            dashboard.next_call = Some(call);
        } else {
            self.service.metrics.record_response(self.request_info.path_label, update.code);
            self.outbox = Outbox::event_stream();
            self.state = State::DashboardStream(DashboardStream {
                next_call: Some(call),
                last_update_at: now,
                _guard: self.service.config.events.as_ref().map(|events| events.dashboard_guard()),
                generation: self.service.generation(),
            });
        }

        self.has_query = false;
        // One `data:` line holds all of the JSON, because newlines in strings are escaped.
        self.outbox.buffer.extend_from_slice(b"event: tick\ndata: ");
        self.outbox.buffer.extend_from_slice(&update.body.into_bytes());
        self.outbox.buffer.extend_from_slice(b"\n\n");
        self.deadline = now + HTTP_WRITE_TIMEOUT;
        self.flush_updates()
    }

    /// Sends pending dashboard data and checks for a disconnect. A dashboard opens a new stream
    /// whenever it is scrolled, so a disconnect must be noticed immediately. Otherwise the previous
    /// stream would still count towards the limit on open dashboards.
    pub(super) fn flush_updates(&mut self) -> Progress {
        match self.outbox.send(&mut self.stream) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Progress::Ended,
            _ => self.discard_input(),
        }
    }

    /// Whether the connection streams dashboard updates, or is waiting for its first one.
    pub(crate) fn is_dashboard_stream(&self) -> bool {
        matches!(
            self.state,
            State::DashboardStream(_) | State::Evaluating { opens_dashboard: true }
        )
    }

    /// Returns the call for the next update if it is due. Otherwise, if the stream is idle, sets
    /// the deadline to the time at which the update will be due.
    ///
    /// `generation` is the sequence number of the engine's latest snapshot. An update is due sooner
    /// if there has been a new snapshot since the last update.
    pub(crate) fn take_due_update(
        &mut self,
        now: Instant,
        generation: Option<u64>,
        schedule: UpdateSchedule,
    ) -> Option<ApiCall> {
        let State::DashboardStream(dashboard) = &mut self.state else { return None };
        // Wait until the previous update has been evaluated and sent.
        if dashboard.next_call.is_none() || !self.outbox.buffer.is_empty() {
            return None;
        }
        let gap =
            if generation == dashboard.generation { schedule.max_gap } else { schedule.min_gap };
        self.deadline = dashboard.last_update_at + gap;
        if now < self.deadline {
            return None;
        }
        dashboard.last_update_at = now;
        dashboard.generation = generation;
        dashboard.next_call.take()
    }
}
