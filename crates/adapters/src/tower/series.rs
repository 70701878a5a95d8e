//! The series that a layer records in.

use super::placement::Placement;
use foldhash::fast::RandomState;
use std::sync::Arc;
use tachometer_catalogue::event_store::RouteMetrics;
use tachometer_catalogue::http::HttpMetrics;
use tachometer_engine::adapter::{
    attached, configured_family_limit, giving_way, keep_in_overflow, origin_of,
};
use tachometer_engine::limits::DEFAULT_FAMILY_LIMIT;
use tachometer_engine::{
    Counter, Error, FamilyOf, Histogram, MetricBuilder, Registry, UpDownCounter, WeakRegistry,
};

/// What a request has meant for its client.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Outcome {
    Served,
    Failed,
    Late,
    /// The client has given up early.
    Cancelled,
    /// The route has answered a mistake of the client.
    Mistake,
    /// A mistake that middleware can answer, so it does not show that the route works.
    Refused,
    /// The request says nothing about the clients of its route.
    Unjudged,
}

/// The label `result` of the first outcomes. The others are not counted.
const RESULTS: [&str; 5] = ["ok", "error", "late", "cancelled", "ignored"];

impl Outcome {
    /// Returns the outcome of a request that was in time, from its label `status`.
    #[inline]
    pub(super) fn of_status(status: &str) -> Outcome {
        match status.as_bytes() {
            [b'5', ..] | b"error" | b"panicked" => Outcome::Failed,
            // A timeout layer answers with this, so it is seldom the client's mistake.
            b"408" => Outcome::Late,
            b"499" | b"cancelled" => Outcome::Cancelled,
            b"401" | b"403" | b"405" | b"429" => Outcome::Refused,
            [b'4', ..] => Outcome::Mistake,
            _ => Outcome::Served,
        }
    }

    #[inline]
    pub(super) fn is_fault_of_client(self) -> bool {
        matches!(self, Outcome::Mistake | Outcome::Refused)
    }
}

#[derive(Clone)]
pub(super) struct Series {
    /// Labelled by method, route and status.
    pub(super) requests: FamilyOf<Counter, [String; 3]>,
    pub(super) durations: Durations,
    pub(super) in_flight: Option<UpDownCounter>,
    /// Labelled by method, route and the reason for the drop.
    pub(super) dropped: FamilyOf<Counter, [String; 3]>,
    /// Labelled by route and gRPC status code.
    pub(super) grpc: Option<FamilyOf<Counter, [String; 2]>>,
    pub(super) judged: Option<JudgedSeries>,
    pub(super) identity: Arc<Identity>,
    /// The registry's limit on the series of a family.
    pub(super) family_limit: usize,
}

/// All layers that count their requests in one family share this, so its address tells them from others.
#[derive(Default)]
pub(super) struct Identity {
    /// They hash their routes with this.
    pub(super) hasher: RandomState,
    pub(super) placement: Placement,
}

/// The duration histograms. Both variants have the method and the route as labels, and `ByStatus`
/// also has the status.
#[derive(Clone)]
pub(super) enum Durations {
    ByStatus(FamilyOf<Histogram, [String; 3]>),
    ByRoute(FamilyOf<Histogram, [String; 2]>),
}

impl Series {
    /// Returns series that count dropped requests among `requests`, and have nothing optional.
    pub(super) fn new(requests: FamilyOf<Counter, [String; 3]>, durations: Durations) -> Series {
        let (identity, family_limit) = match origin_of(&requests) {
            Some((registry, name)) => {
                (attached(&registry, name, Identity::default), configured_family_limit(&registry))
            }
            None => (Arc::default(), DEFAULT_FAMILY_LIMIT),
        };
        let dropped = requests.clone();
        let (in_flight, grpc, judged) = (None, None, None);
        Series { requests, durations, in_flight, dropped, grpc, judged, identity, family_limit }
    }

    /// Makes the overflow series lose only the route, so that alerts still see the failures.
    pub(super) fn keep_bounded_labels(&self) {
        keep_in_overflow(&self.requests, &[0, 2]);
        keep_in_overflow(&self.dropped, &[0, 2]);
        match &self.durations {
            Durations::ByStatus(durations) => keep_in_overflow(durations, &[0, 2]),
            Durations::ByRoute(durations) => keep_in_overflow(durations, &[0]),
        }
        if let Some(grpc) = &self.grpc {
            keep_in_overflow(grpc, &[1]);
        }
        if let Some(judged) = &self.judged {
            keep_in_overflow(&judged.outcomes, &[0, 2]);
            keep_in_overflow(&judged.overdue, &[0]);
            keep_in_overflow(&judged.streams, &[0, 2]);
        }
    }
}

/// The series that alerts read.
#[derive(Clone)]
pub(super) struct JudgedSeries {
    pub(super) registry: WeakRegistry,
    pub(super) outcomes: FamilyOf<Counter, [String; 3]>,
    pub(super) overdue: FamilyOf<UpDownCounter, [String; 2]>,
    pub(super) streams: FamilyOf<Counter, [String; 3]>,
}

impl JudgedSeries {
    pub(super) fn of_service(registry: &Registry) -> Result<JudgedSeries, Error> {
        let HttpMetrics { outcomes, overdue, streams, .. } =
            HttpMetrics::register_as(&giving_way(registry), "http_", raise_limit(registry))?;
        Ok(JudgedSeries { registry: registry.downgrade(), outcomes, overdue, streams })
    }

    pub(super) fn of_event_store(registry: &Registry, prefix: &str) -> Result<JudgedSeries, Error> {
        let RouteMetrics { outcomes, overdue, streams, .. } =
            RouteMetrics::register_as(&giving_way(registry), prefix, raise_limit(registry))?;
        Ok(JudgedSeries { registry: registry.downgrade(), outcomes, overdue, streams })
    }

    pub(super) fn of_control_plane(
        registry: &Registry,
        prefix: &str,
    ) -> Result<JudgedSeries, Error> {
        let RouteMetrics {
            control_plane_outcomes: outcomes,
            control_plane_overdue: overdue,
            control_plane_streams: streams,
            ..
        } = RouteMetrics::register_as(&giving_way(registry), prefix, raise_limit(registry))?;
        Ok(JudgedSeries { registry: registry.downgrade(), outcomes, overdue, streams })
    }

    /// Gives a route its series, because a rule cannot see the increase that creates one.
    #[cold]
    pub(super) fn create(&self, method: &str, route: &str) {
        for result in &RESULTS[..Outcome::Mistake as usize] {
            self.outcomes.at([method, route, result]).add(0);
        }
    }

    /// Adds the series for mistakes, which few routes need.
    #[cold]
    pub(super) fn create_ignored(&self, method: &str, route: &str) {
        self.outcomes.at([method, route, RESULTS[Outcome::Mistake as usize]]).add(0);
    }

    pub(super) fn count(&self, method: &str, route: &str, outcome: Outcome) {
        if let Some(result) = RESULTS.get(outcome as usize) {
            self.outcomes.at([method, route, result]).inc();
        }
    }
}

/// The bundles have room for the default number of routes. This makes room for the configured one.
fn raise_limit(registry: &Registry) -> impl for<'a> Fn(MetricBuilder<'a>) -> MetricBuilder<'a> {
    let routes = configured_family_limit(registry);
    move |metric| {
        if routes > DEFAULT_FAMILY_LIMIT {
            metric.limit(routes.saturating_mul(RESULTS.len()))
        } else {
            metric
        }
    }
}
