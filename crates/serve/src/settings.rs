//! The configurable limits of a listener.

use super::json::Json;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_support::limits::{
    HTTP_HEADER_TIMEOUT, HTTP_IDLE_TIMEOUT, HTTP_WRITE_TIMEOUT, MAX_HTTP_CONNECTIONS,
    MAX_HTTP_HEADER_BYTES, MAX_HTTP_PAGES, MAX_HTTP_RENDERS,
};

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) connections: usize,
    pub(super) header_bytes: usize,
    /// The timeout from a request's first byte to its last.
    pub(super) request_time: Duration,
    /// The maximum number of distinct scrape responses rendered in one turn of the event loop.
    pub(super) renders: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            connections: MAX_HTTP_CONNECTIONS,
            header_bytes: MAX_HTTP_HEADER_BYTES,
            request_time: HTTP_HEADER_TIMEOUT,
            renders: MAX_HTTP_RENDERS,
        }
    }
}

impl Limits {
    /// Writes the limits for `/stats`.
    pub(super) fn write<'a>(&self, out: &'a mut Json) -> &'a mut Json {
        out.field("connections", self.connections)
            .field("header_bytes", self.header_bytes)
            .field("request_seconds", self.request_time)
            .field("idle_seconds", HTTP_IDLE_TIMEOUT)
            .field("write_seconds", HTTP_WRITE_TIMEOUT)
            .field("renders", self.renders)
            .field("pages", MAX_HTTP_PAGES)
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        let request_times = Duration::from_millis(10)..=HTTP_IDLE_TIMEOUT;
        check_range("connections", self.connections, &(1..=1 << 16))?;
        check_range("header_bytes", self.header_bytes, &(256..=1 << 20))?;
        check_range("request_time", self.request_time, &request_times)?;
        check_range("concurrent_renders", self.renders, &(1..=MAX_HTTP_PAGES))
    }
}

fn check_range<T: PartialOrd + fmt::Debug>(
    setting: &'static str,
    value: T,
    range: &RangeInclusive<T>,
) -> Result<(), Error> {
    if range.contains(&value) {
        return Ok(());
    }
    let (min, max) = (range.start(), range.end());
    let reason = format!("{value:?} is not between {min:?} and {max:?}");
    Err(Error::InvalidSetting { setting, reason })
}
