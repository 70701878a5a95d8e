//! The settings of a listener.

use crate::access::Access;
use crate::assets::Asset;
use crate::auth::Auth;
use crate::dispatch::{CustomEndpoints, Endpoint};
use crate::events::EventLog;
use crate::formats::Formats;
use crate::health::HealthProvider;
use crate::limits::{
    HTTP_HEADER_TIMEOUT, HTTP_IDLE_TIMEOUT, MAX_HTTP_CONNECTIONS, MAX_HTTP_HEADER_BYTES,
    MAX_HTTP_PAGES, MAX_HTTP_RENDERS,
};
use crate::metrics::PathLabel;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Error;
#[cfg(feature = "sums")]
use tachometer_engine::columns::{Filter, SumOver};

/// The settings that determine how requests are answered.
#[derive(Clone, Debug, Default)]
pub(super) struct Config {
    /// The prefix of every path. Unless it is empty, it has a leading slash and no trailing one.
    pub(super) prefix: String,
    pub(super) formats: Formats,
    /// The labels over which series are summed before a scrape is encoded.
    #[cfg(feature = "sums")]
    pub(super) sum_over: SumOver,
    /// The series and labels that a scrape omits.
    #[cfg(feature = "sums")]
    pub(super) filter: Filter,
    pub(super) auth: Auth,
    pub(super) access: Access,
    pub(super) limits: Limits,
    pub(super) health: Option<Arc<dyn HealthProvider>>,
    pub(super) custom_endpoints: CustomEndpoints,
    /// Whether the query API is served.
    pub(super) serves_api: bool,
    /// The log of alert events. It is set if and only if local rules are served.
    pub(super) events: Option<Arc<EventLog>>,
    /// Whether queries are forwarded to a remote server (a backend), which may have its own rules.
    pub(super) has_backend: bool,
    pub(super) is_dashboard_disabled: bool,
}

impl Config {
    pub(super) fn serves_rules(&self) -> bool {
        self.events.is_some()
    }

    /// Whether the dashboard is served. Without queries or rules, it would have nothing to show.
    pub(super) fn has_dashboard(&self) -> bool {
        let has_content = self.serves_api || self.serves_rules();
        cfg!(feature = "page") && !self.is_dashboard_disabled && has_content
    }

    /// Returns the endpoint at `path`, if it is enabled.
    pub(super) fn endpoint(&self, path: &str) -> Option<Endpoint> {
        if self.custom_endpoints.contains(path) {
            return Some(Endpoint::Custom);
        }
        Endpoint::from_path(path).filter(|endpoint| match endpoint {
            Endpoint::Rules | Endpoint::Alerts => self.serves_rules() || self.has_backend,
            Endpoint::Bundles | Endpoint::Heatmap | Endpoint::Live | Endpoint::Roles => {
                self.has_dashboard()
            }
            // Clients request the build information before anything else, so it is served even if
            // the listener serves only rules.
            Endpoint::BuildInfo => self.serves_api || self.serves_rules(),
            _ => self.serves_api,
        })
    }

    /// Returns the label under which the listener's metrics count requests for `path`. The label is
    /// [`PathLabel::Other`] if nothing is served at `path`.
    pub(super) fn path_label(&self, path: &str) -> PathLabel {
        match (self.endpoint(path), path) {
            (Some(Endpoint::Aggregated), _) => PathLabel::Aggregated,
            (Some(Endpoint::Custom), _) => PathLabel::Custom,
            (Some(_), _) => PathLabel::Api,
            (None, "" | "/") => PathLabel::Root,
            (None, "/metrics") => PathLabel::Metrics,
            (None, "/health" | "/health/ready" | "/health/live") => PathLabel::Health,
            (None, "/stats") => PathLabel::Stats,
            (None, "/api/v1/events") if self.serves_rules() => PathLabel::Events,
            _ if self.has_dashboard() && Asset::from_path(path, "").is_some() => {
                PathLabel::Dashboard
            }
            _ => PathLabel::Other,
        }
    }
}

/// Whether `path` is absolute, has no empty segments and needs no percent-encoding.
pub(super) fn is_plain_path(path: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte);
    path.starts_with('/') && !path.contains("//") && path.bytes().all(is_plain)
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// The maximum number of open connections.
    pub(super) connections: usize,
    /// The maximum size of a request line and its headers.
    pub(super) header_bytes: usize,
    /// The timeout from a request's first byte to its last.
    pub(super) request_timeout: Duration,
    /// The maximum number of distinct scrape responses rendered in one iteration of the event loop.
    pub(super) renders: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            connections: MAX_HTTP_CONNECTIONS,
            header_bytes: MAX_HTTP_HEADER_BYTES,
            request_timeout: HTTP_HEADER_TIMEOUT,
            renders: MAX_HTTP_RENDERS,
        }
    }
}

impl Limits {
    pub(super) fn check(&self) -> Result<(), Error> {
        let request_timeouts = Duration::from_millis(10)..=HTTP_IDLE_TIMEOUT;
        check_range("connections", self.connections, &(1..=1 << 16))?;
        check_range("header_bytes", self.header_bytes, &(256..=1 << 20))?;
        check_range("request_time", self.request_timeout, &request_timeouts)?;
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
